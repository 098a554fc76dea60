/**
 * Finds the agents that share a task's working directory. The submitter creates a temporary marker
 * file there, and agents probe for it before the task is accepted. The result is stored in the
 * task's znode, so it survives a failover. Agents that join later are compared with the agents
 * known to have the directory.
 *
 * A directory or account that the request merely names (a *written* one) is proved here too, so that
 * a typing error is refused. Nothing of that is stored: the task may go to any agent, and waits if
 * all of them lack it later.
 */

import type {
  DirectoryFound,
  DirectoryResult,
  DirectorySearch,
} from '#actors/client/system/bundled-framework.ts';
import type { LaunchHost } from '#actors/client/system/launch-host.ts';
import type { CommitSlicer, WeightedSteps } from '#actors/core/commit-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { Prerequisite } from '#protocol/agents/prerequisites.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatList } from '#protocol/core/format.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { listRequestPrerequisites } from '../lifecycle/prerequisites.ts';
import { toResourceRequest } from '../lifecycle/translation.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';

export interface DirectoriesDeps {
  readonly slicer: CommitSlicer;
  readonly clock: Clock;
  readonly search: DirectorySearch;
  readonly launches: LaunchHost;
  /**
   * Returns the account under which agents probe an owner's directory; undefined means the agent's
   * own account.
   */
  readonly getAccount: (owner: string) => string | undefined;
  /** Called when more agents turn out to have a waiting task's directory. */
  readonly onMoreAgents: (task: Task) => void;
}

/** How long a probe result is cached. Many tasks may be submitted with the same marker file. */
const CACHE_TTL_MS = 60_000;
/**
 * For this long, a written prerequisite that some host may have is not probed again. It is short,
 * because a task that is accepted for a directory that was deleted meanwhile waits.
 */
const WRITTEN_TTL_MS = 2_000;
/** The interval between probes of newly joined agents. */
const PROBE_INTERVAL_MS = 5_000;
/** The number of directories probed per interval; the others get their turn later. */
const DIRECTORIES_PER_PROBE = 16;

const HOSTS_LISTED = 5;
const REMEDY =
  'send it with --source . or single files with --include FILE, choose a directory of the host with --cwd DIR, or use --no-cwd';

type Submitted = Pick<Task, 'request' | 'owner'>;
type Answered = (isMissing: boolean) => void;

interface CachedProbe {
  readonly result: DirectoryResult;
  usedMs: number;
}

export class TaskDirectories {
  private readonly deps: DirectoriesDeps;
  private readonly known = new Map<string, CachedProbe>();
  private readonly probes = new Map<string, DirectoryFound[]>();
  /** The written prerequisites that were recently accepted. */
  private readonly accepted = new Set<string>();
  /** For each running probe of a written prerequisite, the submissions that have come since. */
  private readonly latecomers = new Map<string, Answered[]>();
  /**
   * The tasks whose marker file no agent has seen, for example because their host was down. We
   * probe for them even while they are blocked or held, because the file may be gone by the time
   * they are queued.
   */
  private readonly unproved = new Set<Task>();
  private probedAtMs = 0;
  /** The position of the directory with which the next interval begins. */
  private nextDirectory = 0;

  constructor(deps: DirectoriesDeps) {
    this.deps = deps;
  }

  /**
   * Calls `found` without a result if any agent will do. Calls `refuse` with an error that `found`
   * throws, or if every host lacks the written directory or account. A task that `startsLater` gets
   * only a warning for that, because its predecessor or its user may still create the directory.
   */
  findAgents(
    submission: Submitted,
    found: (result?: DirectoryResult, warning?: string) => void,
    refuse: (error: MesozooError) => void,
    startsLater = isDeferred(submission.request),
  ): void {
    const hasMarker = submission.request.cwdMarker !== undefined;
    const written = listRequestPrerequisites(this.deps.launches, submission, hasMarker).filter(
      ({ kind, isWritten }) => isWritten && kind !== 'fileSystem',
    );
    this.findMissing(written, (missing) => {
      if (missing && !startsLater) return refuse(missing);
      this.findUsableMarker(submission, (result) => {
        try {
          found(result, missing && `${missing.message}; the task will wait for it`);
        } catch (error) {
          if (!(error instanceof MesozooError)) throw error;
          refuse(error);
        }
      });
    });
  }

  private findMissing(written: Prerequisite[], done: (error?: MesozooError) => void): void {
    const first = written.find((one) => !this.accepted.has(JSON.stringify(one)));
    if (first === undefined) {
      done();
      return;
    }
    const key = JSON.stringify(first);
    const answered: Answered = (isMissing) =>
      isMissing
        ? done(toMissingError(first))
        : this.findMissing(written.slice(written.indexOf(first) + 1), done);
    if (this.latecomers.has(key)) this.latecomers.get(key)!.push(answered);
    else this.probeWritten(key, first, [answered]);
  }

  private probeWritten(key: string, prerequisite: Prerequisite, waiting: Answered[]): void {
    const late: Answered[] = [];
    this.latecomers.set(key, late);
    this.deps.search.isMissingEverywhere(prerequisite, (isMissing) => {
      this.latecomers.delete(key);
      if (!isMissing) {
        this.accepted.add(key);
        this.deps.clock.after(WRITTEN_TTL_MS, () => this.accepted.delete(key));
      }
      // The user may have created the directory after this probe began, and then submitted again.
      // Only a probe that began after a submission may refuse it.
      else if (late.length > 0) this.probeWritten(key, prerequisite, late.splice(0));
      for (const each of [...waiting, ...late]) each(isMissing);
    });
  }

  /** Only a new answer may refuse a task: the user may have mounted the directory meanwhile. */
  private findUsableMarker(submission: Submitted, found: (result?: DirectoryResult) => void): void {
    const { launches, search, getAccount } = this.deps;
    const { request, owner } = submission;
    this.findMarker(submission, (result) => {
      const isCached = result !== undefined && result.lacking === undefined;
      if (!isCached || listHostsWithout(launches, submission, result).length === 0) found(result);
      else
        search.findAll(
          { path: request.cwd!, account: getAccount(owner) },
          request.cwdMarker!,
          found,
        );
    });
  }

  private findMarker(
    { request: { cwd, cwdMarker }, owner }: Submitted,
    found: (result?: DirectoryResult) => void,
  ): void {
    if (cwd === undefined || cwdMarker === undefined) {
      found();
      return;
    }
    const nowMs = this.deps.clock.monotonicMs();
    const key = `${owner} ${cwdMarker} ${cwd}`;
    const before = this.known.get(key);
    if (before !== undefined) {
      before.usedMs = nowMs;
      found(before.result);
      return;
    }
    const waiting = this.probes.get(key);
    if (waiting !== undefined) {
      waiting.push(found);
      return;
    }
    const all = [found];
    this.probes.set(key, all);
    const directory = { path: cwd, account: this.deps.getAccount(owner) };
    this.deps.search.find(directory, cwdMarker, (result) => {
      this.probes.delete(key);
      // No agent may have found the marker because its host is down or has not answered. We do not
      // cache that, so the next submission probes again.
      if (result.agents.length > 0)
        this.known.set(key, { result: { ...result, lacking: undefined }, usedMs: nowMs });
      for (const each of all) each(result);
    });
  }

  onTaskChanged(task: Task): void {
    if (task.directoryAgents?.length === 0 && !task.chart.isFinal) this.unproved.add(task);
    else this.unproved.delete(task);
  }

  /** Probes new agents for the directories of the queued and the unproved tasks. */
  tick(queued: Iterable<Task>): void {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs - this.probedAtMs < PROBE_INTERVAL_MS) return;
    this.probedAtMs = nowMs;
    for (const [key, { usedMs }] of this.known)
      if (nowMs - usedMs > CACHE_TTL_MS) this.known.delete(key);
    this.deps.slicer.runIfIdle(this, this.probeFor(concat(queued, this.unproved)));
  }

  private *probeFor(waiting: Iterable<Task>): WeightedSteps {
    const directories = new Map<string, Task[]>();
    // Tasks share their list of agents, which may be long, so each list is serialized once.
    const [numbersByList, numbersByText] = [new Map<object, number>(), new Map<string, number>()];
    for (const task of waiting) {
      const { directoryAgents, directoryMarker } = getSubmittedTask(task);
      // This task can run on any agent.
      if (directoryAgents === undefined) continue;
      if (!numbersByList.has(directoryAgents)) {
        const text = directoryAgents.join();
        if (!numbersByText.has(text)) numbersByText.set(text, numbersByText.size);
        numbersByList.set(directoryAgents, numbersByText.get(text)!);
      }
      const key = `${numbersByList.get(directoryAgents)} ${directoryMarker} ${task.owner} ${task.request.cwd}`;
      const same = directories.get(key);
      if (same !== undefined) same.push(task);
      else directories.set(key, [task]);
      yield 0;
    }
    const first = this.nextDirectory < directories.size ? this.nextDirectory : 0;
    this.nextDirectory = first + DIRECTORIES_PER_PROBE;
    for (const tasks of directories.values().drop(first).take(DIRECTORIES_PER_PROBE))
      this.probeNewAgents(tasks);
  }

  private probeNewAgents(tasks: readonly Task[]): void {
    const { owner, request, directoryAgents = [], directoryMarker } = getSubmittedTask(tasks[0]!);
    const directory = { path: request.cwd!, account: this.deps.getAccount(owner) };
    const agents = new Set(directoryAgents);
    this.deps.search.findMore(directory, directoryAgents, directoryMarker, (more) => {
      for (const agentId of more) agents.add(agentId);
      if (more.length > 0) this.deps.slicer.run(tasks, this.setAgents(tasks, [...agents]));
    });
  }

  private *setAgents(tasks: readonly Task[], agents: readonly AgentId[]): WeightedSteps {
    for (const task of tasks) {
      getSubmittedTask(task).directoryAgents = agents;
      this.unproved.delete(task);
      this.deps.onMoreAgents(task);
      yield;
    }
  }
}

function* concat(...lists: Iterable<Task>[]): Iterable<Task> {
  for (const list of lists) yield* list;
}

function isDeferred({ held, beginAtMs, dependsOn, singleton }: Task['request']): boolean {
  return Boolean(held || beginAtMs || singleton || dependsOn.length);
}

function toMissingError({ kind, account, path }: Prerequisite): MesozooError {
  return kind === 'account'
    ? new MesozooError(
        'BAD_REQUEST',
        `no host has the account ${account}: create it, or correct the name`,
      )
    : new MesozooError(
        'NO_DIRECTORY',
        `the directory ${path} is missing or not accessible on every host: create it, or correct the path`,
      );
}

/** Throws NO_DIRECTORY if every host that could run the task has answered that it lacks the directory. */
export function requireDirectoryFound(
  launches: LaunchHost,
  submission: Submitted,
  result: DirectoryResult | undefined,
): void {
  if (result === undefined) return;
  const { agents, isComplete, lacking, error } = result;
  const path = submission.request.cwd;
  if (agents.length === 0 && isComplete)
    throw new MesozooError(
      'NO_DIRECTORY',
      error === undefined
        ? `no agent has the directory ${path}: ${REMEDY}`
        : `no agent can enter the directory ${path} for you: ${error}; send it with --source .`,
    );
  const hosts = listHostsWithout(launches, submission, result);
  if (hosts.length === 0 || !hosts.every(({ agentId }) => lacking?.has(agentId))) return;
  const names = formatList([...new Set(hosts.map(({ hostname }) => hostname))], HOSTS_LISTED);
  throw new MesozooError(
    'NO_DIRECTORY',
    `the task can run only on ${names}, where the directory ${path} is missing: ${REMEDY}`,
  );
}

/** Lists the agents that could run the task, if none of them is known to have its directory. */
function listHostsWithout(
  launches: LaunchHost,
  submission: Submitted,
  { agents }: DirectoryResult,
) {
  const request = toResourceRequest(submission);
  return launches.couldFit(request, agents) ? [] : (launches.listFitting(request) ?? []);
}
