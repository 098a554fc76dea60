/**
 * Finds a bad host by comparing it with the others, whatever is wrong with it
 * (docs/design/scheduling.md#comparing-hosts).
 *
 * A host is *suspect* for one owner once several of their tasks have failed there in a row. Their
 * other tasks then avoid it for a while. That is a guess, and costs only time. When others of
 * theirs have succeeded elsewhere meanwhile, the host is *named* in `status`, and is avoided until
 * one of their tasks succeeds there, or an operator clears it.
 */
import { z } from 'zod';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { assert } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { type JobRun, SUSPECT_REASON, type SuspectHosts } from '../../client/system/launch-host.ts';
import { RecordStore, ROOT } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Clock } from '../../ports/actor.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import type { AgentRegistry, LaunchProblem } from '../state/agent-registry.ts';

/** So many failures in a row make a host suspect. */
const FAILURES_MIN = 3;
/** So many successes elsewhere name a suspect host. */
const SUCCESSES_MIN = 2;
/** A job that is submitted later than this after the last failure may be a corrected one. */
const UNCORRECTED_MS = 10_000;
/** A suspect host is avoided for 30 s. Each time that it fails again, that doubles, up to 16 min. */
const FIRST_PAUSE_MS = 30_000;
const PAUSE_MAX_MS = 960_000;
const TICK_INTERVAL_MS = 1_000;
const OWNERS_MAX = 10_000;
/** A host fails three jobs and those that it runs at once, so few hosts can reach this. */
const FAILURES_MAX = 500;
/** With the most failures and the longest names, this many still fit in a znode. */
const PROBLEMS_STORED_MAX = 100;
/** Joins the parts of a key. No name has a line feed. */
const SEPARATOR = '\n';

const storedSuspicion = z.object({
  owner: z.string(),
  hostname: z.string(),
  /** The wall time at which the first of the failed attempts was launched. */
  sinceMs: z.number(),
  /** The number of the first task that has failed. */
  example: z.string(),
  /** The numbers of the tasks that their failure here has ended. */
  failedTasks: z.array(z.string()).default([]),
});

/** The failures of one owner's tasks on one host, since the last success there. */
interface Suspicion extends z.output<typeof storedSuspicion> {
  /** The numbers of the tasks that have failed here, and on no other host. */
  readonly failures: Map<string, true>;
  /** Undefined only for a named host that an earlier leader has found. */
  lastFailure?: { readonly run: JobRun; readonly atMs: number };
  /** The earliest submitted jobs that have succeeded elsewhere: `SUCCESSES_MIN` at most, in order. */
  successes: readonly JobRun[];
  /** Since its last failure, a job that was submitted later has succeeded on another suspect host. */
  isDoubted: boolean;
  isNamed: boolean;
  pauseMs: number;
  /**
   * The end of the current pause, in monotonic time. It implies `lastFailure`, and at least
   * `FAILURES_MIN` failures. A named host may have neither, because they are not stored.
   */
  pausedUntilMs: number | undefined;
}

export class SuspectHostTracker implements SuspectHosts {
  private readonly clock: Clock;
  private readonly agents: AgentRegistry;
  /** By owner and hostname. No inner map is empty. */
  private readonly suspicions = new BoundedMap<string, Map<string, Suspicion>>(OWNERS_MAX);
  /**
   * By owner: the key in `agents.avoided` of the agents that their tasks avoid now. Its parts are the
   * owner and the hosts.
   */
  private avoidedKeys = new Map<string, string>();
  /** What we have entered in `agents.avoided`. */
  private published = new Map<string, readonly [AgentId, key: string]>();
  private readonly znode = new RecordStore(treePaths.suspectHosts);
  private storedJson = '[]';
  private tickDueMs = 0;

  constructor({ clock, agents }: { readonly clock: Clock; readonly agents: AgentRegistry }) {
    this.clock = clock;
    this.agents = agents;
  }

  /** Only named hosts are stored. */
  recover(reader: RecordReader): void {
    this.znode.recover(reader, ROOT, (stored) => {
      this.storedJson = JSON.stringify(stored);
      for (const one of z.array(storedSuspicion).parse(stored)) this.add(one).isNamed = true;
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.znode.takeChanges(acl);
  }

  isAvoided(owner: string, agentId: AgentId): boolean {
    const key = this.avoidedKeys.get(owner);
    return key !== undefined && this.agents.avoided.get(agentId)?.has(key) === true;
  }

  findConstraint(owner: string): Constraint | undefined {
    const equals = this.avoidedKeys.get(owner);
    if (equals === undefined) return undefined;
    return {
      attribute: 'prerequisite',
      equals,
      requirement: 'prerequisite',
      because: SUSPECT_REASON,
    };
  }

  listAvoided(owner: string): readonly string[] {
    return this.avoidedKeys.get(owner)?.split(SEPARATOR).slice(1) ?? [];
  }

  recordFailure(run: JobRun, hostname: string): number {
    const { owner, task, stagedAtMs } = run;
    const suspicion =
      this.find(owner, hostname) ??
      this.add(storedSuspicion.parse({ owner, hostname, sinceMs: stagedAtMs, example: task }));
    const { failures } = suspicion;
    failures.set(task, true);
    suspicion.isDoubted = false;
    suspicion.lastFailure = { run, atMs: this.clock.wallMs() };
    // Tasks that were sent there before the pause began must not lengthen it.
    if (failures.size >= FAILURES_MIN && suspicion.pausedUntilMs === undefined) {
      suspicion.pausedUntilMs = this.clock.monotonicMs() + suspicion.pauseMs;
      suspicion.pauseMs = Math.min(2 * suspicion.pauseMs, PAUSE_MAX_MS);
      this.publish();
    }
    return failures.size;
  }

  recordFinalFailure({ owner, task }: JobRun, hostname: string): void {
    const suspicion = this.find(owner, hostname);
    if (!suspicion?.failures.has(task)) return;
    suspicion.failedTasks = [...new Set([...suspicion.failedTasks, task])].slice(-FAILURES_MAX);
  }

  withdrawFailure({ owner, task }: JobRun, hostname: string): void {
    const suspicion = this.find(owner, hostname);
    if (!suspicion?.failures.delete(task) || suspicion.failures.size !== FAILURES_MIN - 1) return;
    suspicion.isNamed = false;
    suspicion.pausedUntilMs = undefined;
    suspicion.pauseMs = FIRST_PAUSE_MS;
    this.publish();
  }

  recordSuccess(run: JobRun): void {
    const suspicions = [...(this.suspicions.get(run.owner)?.values() ?? [])];
    // The failures there were the jobs' own, and so may be those on the other hosts.
    const refutes = suspicions.some(
      ({ hostname, failures }) => run.hostnames.includes(hostname) && failures.size >= FAILURES_MIN,
    );
    for (const suspicion of suspicions) {
      const mayBeCorrected = run.submittedAtMs > (suspicion.lastFailure?.run.submittedAtMs ?? 0);
      suspicion.isDoubted ||= refutes && mayBeCorrected;
      if (!run.hostnames.includes(suspicion.hostname))
        suspicion.successes = [...suspicion.successes.filter(({ task }) => task !== run.task), run]
          .sort((one, other) => one.submittedAtMs - other.submittedAtMs)
          .slice(0, SUCCESSES_MIN);
      // An earlier task may have loaded all that it needs before the host broke.
      else if (run.stagedAtMs >= suspicion.sinceMs) this.remove(suspicion);
    }
  }

  /** An operator has repaired the host, or does not believe that it is bad. */
  clear(hostname: string): void {
    for (const suspicion of this.list())
      if (suspicion.hostname === hostname) this.remove(suspicion);
  }

  /**
   * The host's health check passes again, so its fault explains the failures. A named host stays so,
   * because its problem has the tasks to retry.
   */
  onRepaired(hostname: string): void {
    for (const suspicion of this.list())
      if (suspicion.hostname === hostname && !suspicion.isNamed) this.remove(suspicion);
  }

  /** Names hosts, ends the pauses that are over, and covers the agents that have registered since. */
  tick(listRunningBeside: (run: JobRun) => Iterable<JobRun>): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs < this.tickDueMs || this.suspicions.size === 0) return;
    this.tickDueMs = nowMs + TICK_INTERVAL_MS;
    for (const suspicion of this.list()) {
      const { hostname, lastFailure, pausedUntilMs, successes, isNamed } = suspicion;
      if (isNamed || pausedUntilMs === undefined) continue;
      assert(lastFailure && suspicion.failures.size >= FAILURES_MIN, 'a pause has no cause');
      const { run, atMs } = lastFailure;
      const hasEvidence =
        !suspicion.isDoubted &&
        successes.length === SUCCESSES_MIN &&
        successes.at(-1)!.submittedAtMs <= atMs + UNCORRECTED_MS;
      if (!hasEvidence && nowMs < pausedUntilMs) continue;
      const running = [...listRunningBeside(run)];
      const isHere = ({ hostnames }: JobRun) => hostnames.includes(hostname);
      // A job has started here after the last failure, as happens when all hosts are suspect. We
      // wait for its result, because the first jobs of a queue may be the only faulty ones.
      suspicion.isNamed =
        hasEvidence && !running.some((one) => isHere(one) && one.stagedAtMs >= atMs);
      if (nowMs < pausedUntilMs) continue;
      // Long jobs take hours to show that they succeed elsewhere, and each pause that ends meanwhile
      // would cost further jobs.
      suspicion.pausedUntilMs = running.every(isHere) ? undefined : nowMs + FIRST_PAUSE_MS;
    }
    this.publish();
  }

  private find(owner: string, hostname: string): Suspicion | undefined {
    return this.suspicions.get(owner)?.get(hostname);
  }

  private list(): Suspicion[] {
    return [...this.suspicions.values().flatMap((byHost) => byHost.values())];
  }

  private add(stored: z.output<typeof storedSuspicion>): Suspicion {
    const suspicion: Suspicion = {
      ...stored,
      failures: new BoundedMap(FAILURES_MAX),
      successes: [],
      isDoubted: false,
      isNamed: false,
      pauseMs: FIRST_PAUSE_MS,
      pausedUntilMs: undefined,
    };
    const byHost = this.suspicions.get(stored.owner) ?? new Map<string, Suspicion>();
    this.suspicions.set(stored.owner, byHost.set(stored.hostname, suspicion));
    return suspicion;
  }

  private remove(suspicion: Suspicion): void {
    const { owner, hostname } = suspicion;
    const byHost = this.suspicions.get(owner)!;
    byHost.delete(hostname);
    if (byHost.size === 0) this.suspicions.delete(owner);
    if (isAvoided(suspicion)) this.publish();
  }

  /** Brings the allocator, `status` and the znode up to date with the suspicions. */
  private publish(): void {
    const { agents } = this;
    const avoided = this.list().filter(isAvoided);
    const problems = avoided.filter(({ isNamed }) => isNamed);
    // A request avoids suspect hosts only if another host can run it. When a further host becomes
    // suspect, that may no longer hold, and the request would fit nowhere. So the key lists the
    // hosts: a constraint with an earlier key excludes no agent, and its task is judged again when
    // it is placed on a suspect one.
    this.avoidedKeys = new Map();
    for (const { owner, hostname } of avoided)
      this.avoidedKeys.set(owner, toKey(this.avoidedKeys.get(owner) ?? owner, hostname));
    const before = this.published;
    this.published = new Map();
    const byHost = Map.groupBy(agents.all(), ({ info }) => info?.hostname);
    const enter = (hostname: string, key: string, named?: Suspicion) => {
      const onHost = byHost.get(hostname) ?? [];
      for (const { id } of onHost) {
        // The agents of a host get the same text, so that `status` shows it once.
        agents.avoid(id, key, named && describeProblem(named, onHost[0]!.id));
        this.published.set(toKey(id, key), [id, key]);
      }
    };
    for (const { owner, hostname } of avoided) enter(hostname, this.avoidedKeys.get(owner)!);
    for (const one of problems) enter(one.hostname, one.owner, one);
    for (const [name, entry] of before) if (!this.published.has(name)) agents.allow(...entry);
    const stored = problems.slice(0, PROBLEMS_STORED_MAX).map((one) => storedSuspicion.parse(one));
    if (JSON.stringify(stored) !== this.storedJson) this.znode.put(ROOT, stored);
    this.storedJson = JSON.stringify(stored);
  }
}

function toKey(first: string, second: string): string {
  return `${first}${SEPARATOR}${second}`;
}

function isAvoided({ isNamed, pausedUntilMs }: Suspicion): boolean {
  return isNamed || pausedUntilMs !== undefined;
}

/** Every user may read this, so it has no message of a task, which could name a private path. */
function describeProblem(
  { owner, example, failedTasks }: Suspicion,
  agentId: AgentId,
): LaunchProblem {
  const retry =
    failedTasks.length > 0
      ? `. To run the tasks again that have failed there: "mesozoo retry ${failedTasks.join(' ')}"`
      : '';
  const message = `tasks of ${owner} have failed there in a row, while others succeeded on other hosts. See "mesozoo explain ${example}", repair the host, and run "mesozoo agent undrain ${getAgentName(agentId)}"${retry}`;
  return { message, owner, failedTasks };
}
