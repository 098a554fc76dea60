/**
 * A *prerequisite* is something that a task needs of a host before it can start, such as its
 * account or working directory. An *obstacle* is the reason why a host lacks one. This file keeps
 * what each agent has last answered, in a probe or by rejecting a launch. Tasks avoid an agent that
 * lacks one of theirs until a probe succeeds there
 * (docs/design/scheduling.md#prerequisites-of-a-launch).
 *
 * No answer ends a task: a typing error is refused at the submission (../relay/directories.ts), and
 * whatever is missing afterwards may return.
 */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { AgentMessages, StatusUpdate } from '#protocol/agents/messages.ts';
import type { Obstacle, Prerequisite, ProbeAnswer } from '#protocol/agents/prerequisites.ts';
import { decodeAccount } from '#protocol/auth/accounts.ts';
import type { AgentId, Epoch } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import type { LaunchObstacles } from '../../client/system/launch-host.ts';
import type { Clock } from '../../ports/actor.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import type { Launch } from '../model/launch.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import { Constraints } from '../scheduling/placement/constraints.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry, LaunchProblem } from '../state/agent-registry.ts';
import type { HostList } from '../state/host-list.ts';

export interface ObstacleTrackerDeps {
  readonly clock: Clock;
  readonly epoch: Epoch;
  readonly agents: AgentRegistry;
  readonly hosts: HostList;
  readonly allocator: Allocator;
  readonly messenger: AgentMessenger;
}

const PROBE_INTERVAL_MS = 5_000;
/** Lengthens the interval of a probe that goes to more than 500 agents. */
const INTERVAL_PER_AGENT_MS = 10;
const PROBES_PER_TICK = 4;
/** How often a listed host is asked for the directories of its tasks, and for how many of them. */
const IN_USE_INTERVAL_MS = 15_000;
const IN_USE_PER_AGENT = 4;
/** The number of other agents that are asked whether they have what one agent misses. */
const WITNESSES = 3;
const HOSTS_LISTED = 5;
/** Also the time for which a late reply is accepted. */
const EXPIRY_INTERVAL_MS = 60_000;
/** A prerequisite that no task has needed for this long is forgotten, with its obstacles. */
const UNUSED_TTL_MS = 1_800_000;
const ENTRIES_MAX = 10_000;

interface Answer {
  /** When the agent was asked. All times are monotonic. */
  readonly atMs: number;
  readonly obstacle: Obstacle | undefined;
  /** When the agent began to lack the prerequisite. */
  readonly sinceMs: number;
  /** The agent has had the prerequisite, or was or may be given a task that needs it. */
  readonly isExpected: boolean;
  /** The agent has had it, or the task that it rejected did not merely name it. */
  readonly isKnownThere: boolean;
  /** From the last probe that found the directory. */
  readonly fingerprint: string | undefined;
  /** The wall time of the last answer that the prerequisite hangs or is broken. */
  readonly failedAtMs: number | undefined;
}

/** `needed` is set if the agent has rejected a task, and is that task's prerequisite. */
type Result = ProbeAnswer & { readonly needed?: Prerequisite };

interface Entry {
  readonly key: string;
  readonly prerequisite: Prerequisite;
  readonly answers: Map<AgentId, Answer>;
  usedAtMs: number;
  /** An agent has rejected a task that names it, and that task may go to any other agent next. */
  isSought?: boolean;
}

export class ObstacleTracker implements LaunchObstacles {
  private readonly deps: ObstacleTrackerDeps;
  private readonly entries = new Map<string, Entry>();
  /** The entries that have an obstacle, with the time of their next probe. */
  private readonly watched = new Map<Entry, number>();
  private readonly requests = new Map<string, { entry: Entry; atMs: number }>();
  /** The directory that each agent of a listed host has last proved, by the agent's name. */
  private readonly lastProved = new BoundedMap<string, Prerequisite>(limits.agentsInMaintenance);
  private lastId = 0;
  private expiredAtMs = 0;
  private inUseRound = 0;

  constructor(deps: ObstacleTrackerDeps) {
    this.deps = deps;
  }

  get isEmpty(): boolean {
    return this.watched.size === 0;
  }

  isAvoided(prerequisites: readonly Prerequisite[], agentId: AgentId): boolean {
    const avoided = this.deps.agents.avoided.get(agentId);
    return avoided !== undefined && prerequisites.some((one) => avoided.has(toKey(one)));
  }

  listConstraints(prerequisites: readonly Prerequisite[]): Constraint[] {
    const because = 'it cannot prepare the launch';
    return prerequisites
      .map(toKey)
      .filter((key) => this.watched.has(this.entries.get(key)!))
      .map((key) => ({
        attribute: 'prerequisite',
        equals: key,
        requirement: 'prerequisite',
        because,
      }));
  }

  listFaults(prerequisites: readonly Prerequisite[], constraints: readonly Constraint[]) {
    const rules = new Constraints(constraints);
    const reasons = new Map<string, string>();
    for (const one of prerequisites)
      for (const [agentId, { obstacle }] of this.entries.get(toKey(one))?.answers ?? []) {
        const info = obstacle && this.deps.agents.get(agentId)?.info;
        if (info && reasons.size < HOSTS_LISTED && rules.allow({ ...info, agentId }))
          reasons.set(info.hostname, obstacle.message);
      }
    return Array.from(reasons, ([hostname, reason]) => ({ hostname, reason }));
  }

  /**
   * A new leader has lost the answers, but a waiting task's record shows that this agent has
   * rejected it. We avoid the agent until it answers a probe, so that the task is not sent there
   * again.
   */
  suspect(prerequisites: readonly Prerequisite[], agentId: AgentId): void {
    const message = 'it has rejected the task, and has not answered a probe since';
    for (const one of prerequisites) {
      const entry = this.use(one);
      if (entry.answers.has(agentId)) continue;
      this.record(entry, agentId, { obstacle: { kind: one.kind, message }, needed: one });
      // That is no problem of the host until it says so.
      this.deps.agents.avoid(agentId, entry.key, undefined);
    }
  }

  hasFailed(prerequisites: readonly Prerequisite[], agentId: AgentId, sinceMs: number): boolean {
    const getAnswer = (one: Prerequisite) => this.entries.get(toKey(one))?.answers.get(agentId);
    return prerequisites.some((one) => (getAnswer(one)?.failedAtMs ?? -Infinity) > sinceMs);
  }

  /** Finds a host that has booted without its homes or accounts, before a task needs them. */
  onAgentActive(agentId: AgentId): void {
    const prerequisite = this.lastProved.get(getAgentName(agentId));
    if (prerequisite !== undefined) this.query(this.createProbe(prerequisite), agentId);
  }

  getFingerprint(prerequisite: Prerequisite, agentId: AgentId): string | undefined {
    return this.entries.get(toKey(prerequisite))?.answers.get(agentId)?.fingerprint;
  }

  /** Returns the id of a new probe, for `query`. */
  createProbe(prerequisite: Prerequisite, entry = this.use(prerequisite)): string {
    const id = `${this.deps.epoch}-${++this.lastId}`;
    this.requests.set(id, { entry, atMs: this.deps.clock.monotonicMs() });
    return id;
  }

  query(requestId: string, agentId: AgentId, markerFile?: string): void {
    const request = this.requests.get(requestId);
    // The probe is so old that `expire` has dropped it, and we would not accept its reply.
    if (request === undefined) return;
    // The message requires a path, even for a prerequisite that has none, such as an account.
    const { kind, account, isUid, path = '' } = request.entry.prerequisite;
    const probe = { requestId, kind, account, isUid, path, markerFile };
    this.deps.messenger.send(agentId, { type: 'probeDirectory', ...probe });
  }

  onReply(reply: AgentMessages['directoryProbed']): void {
    const { agentId, requestId, obstacle, fingerprint, error } = reply;
    const { entry, atMs } = this.requests.get(requestId) ?? {};
    // The reply answers an earlier leader, or its probe or prerequisite has expired since.
    if (entry === undefined || this.entries.get(entry.key) !== entry) return;
    this.record(entry, agentId, { obstacle, fingerprint }, atMs);
    if (fingerprint && this.deps.hosts.findAgent(agentId))
      this.lastProved.set(getAgentName(agentId), entry.prerequisite);
    // Every probe also tells about its account.
    const { kind, account, isUid } = entry.prerequisite;
    if (kind !== 'directory' || account === undefined || (error && !obstacle)) return;
    const answer = obstacle?.kind === 'account' ? { obstacle } : {};
    this.record(this.use({ kind: 'account', account, isUid }), agentId, answer, atMs);
  }

  /** Records the rejection of a launch. */
  onUpdate(launch: Launch, { obstacle }: StatusUpdate): void {
    if (obstacle === undefined) return;
    const lacking = launch.framework.launchOwner
      .listPrerequisites?.(launch)
      .find(({ kind, path }) => kind === obstacle.kind && path === obstacle.path);
    // The launch names no such prerequisite. Those of external frameworks name none at all.
    if (lacking === undefined) return;
    const entry = this.use(lacking);
    this.record(entry, launch.agentId, { obstacle, needed: lacking });
    // Few hosts may have a written directory. If the task tried one after the other, its delay would
    // grow with each rejection, and it would be held at the limit. So we ask all agents, once.
    if (!lacking.isWritten || !obstacle.isMissing || entry.isSought) return;
    entry.isSought = true;
    const id = this.createProbe(lacking, entry);
    for (const agentId of this.listActive()) this.query(id, agentId);
  }

  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs - this.expiredAtMs >= EXPIRY_INTERVAL_MS) this.expire(nowMs);
    this.probeDirectoriesInUse(Math.floor(nowMs / IN_USE_INTERVAL_MS));
    const due = this.watched.entries().filter(([, dueMs]) => dueMs <= nowMs);
    for (const [entry] of due.take(PROBES_PER_TICK).toArray()) {
      this.watched.delete(entry);
      if (entry.answers.values().some(isBlocking)) this.probeAgain(entry, nowMs);
    }
  }

  /**
   * When a mount hangs, the tasks on it hang too and keep their host full, so no new launch would
   * reveal the fault. We therefore probe the directories of running tasks, a few in each round.
   */
  private probeDirectoriesInUse(round: number): void {
    if (round === this.inUseRound) return;
    this.inUseRound = round;
    const { agents, hosts } = this.deps;
    for (const { id, attempts } of agents.all()) {
      if (attempts.size === 0 || !agents.isActive(id) || !hosts.findAgent(id)) continue;
      const directories = attempts
        .values()
        .flatMap((launch) => launch.framework.launchOwner.listPrerequisites?.(launch) ?? [])
        .filter(({ path }) => path !== undefined);
      const distinct = [...new Map(directories.map((one) => [toKey(one), one])).values()];
      const first = (round % Math.ceil(distinct.length / IN_USE_PER_AGENT)) * IN_USE_PER_AGENT;
      for (const one of distinct.slice(first, first + IN_USE_PER_AGENT))
        this.query(this.createProbe(one), id);
    }
  }

  private probeAgain(entry: Entry, nowMs: number): void {
    const { answers, prerequisite } = entry;
    const active = this.listActive();
    const lacking = active.filter((id) => isBlocking(answers.get(id)));
    const isMissing = lacking.some((id) => answers.get(id)!.obstacle!.isMissing);
    const witnesses = active.filter((id) => isMissing && !answers.get(id)?.obstacle);
    const id = this.createProbe(prerequisite, entry);
    const asked = [...lacking, ...witnesses.slice(0, WITNESSES)];
    for (const agentId of asked) this.query(id, agentId);
    const intervalMs = Math.max(PROBE_INTERVAL_MS, asked.length * INTERVAL_PER_AGENT_MS);
    this.watched.set(entry, nowMs + intervalMs);
  }

  /** Without `askedAtMs`, the answer is the rejection of a launch. */
  private record(entry: Entry, agentId: AgentId, result: Result, askedAtMs?: number): void {
    const { agents, clock } = this.deps;
    const { obstacle, fingerprint, needed } = result;
    const before = entry.answers.get(agentId);
    const atMs = askedAtMs ?? clock.monotonicMs();
    // A slow probe, for example of a hanging mount, must not replace the answer to a later one.
    if (before !== undefined && atMs < before.atMs) return;
    const answer: Answer = {
      atMs,
      // Without the path, with which an untrusted agent could fill the memory.
      obstacle: obstacle && {
        kind: obstacle.kind,
        message: obstacle.message,
        isMissing: obstacle.isMissing,
        isUnmounted: obstacle.isUnmounted,
      },
      sinceMs: before?.obstacle ? before.sinceMs : clock.monotonicMs(),
      isExpected: before?.isExpected || entry.isSought || askedAtMs === undefined || !obstacle,
      isKnownThere: before?.isKnownThere || (needed ? !needed.isWritten : obstacle === undefined),
      fingerprint: fingerprint ?? before?.fingerprint,
      failedAtMs: obstacle && !obstacle.isMissing ? clock.wallMs() : before?.failedAtMs,
    };
    entry.answers.set(agentId, answer);
    if (isBlocking(answer) && !this.watched.has(entry)) this.watched.set(entry, atMs);
    if (isBlocking(answer)) agents.avoid(agentId, entry.key, describeProblem(entry, answer));
    else agents.allow(agentId, entry.key);
  }

  private use(prerequisite: Prerequisite): Entry {
    const key = toKey(prerequisite);
    const entry = this.entries.get(key) ?? { key, prerequisite, answers: new Map(), usedAtMs: 0 };
    entry.usedAtMs = this.deps.clock.monotonicMs();
    this.entries.set(key, entry);
    return entry;
  }

  private expire(nowMs: number): void {
    for (const [id, { atMs }] of this.requests)
      if (atMs < this.expiredAtMs) this.requests.delete(id);
    this.expiredAtMs = nowMs;
    for (const { demands } of this.isEmpty ? [] : this.deps.allocator.pending.classes.values())
      for (const { requirement, equals } of demands.constraints) {
        const entry = requirement === 'prerequisite' && this.entries.get(equals!);
        if (entry) entry.usedAtMs = nowMs;
      }
    for (const entry of this.entries.values()) {
      const isSurplus = this.entries.size > ENTRIES_MAX && !this.watched.has(entry);
      if (nowMs - entry.usedAtMs < UNUSED_TTL_MS && !isSurplus) continue;
      for (const agentId of entry.answers.keys()) this.deps.agents.allow(agentId, entry.key);
      this.entries.delete(entry.key);
      this.watched.delete(entry);
    }
  }

  private listActive(): AgentId[] {
    const { agents } = this.deps;
    return Array.from(agents.all(), ({ id }) => id).filter((id) => agents.isActive(id));
  }
}

function toKey({ kind, account, isUid, path }: Prerequisite): string {
  return JSON.stringify([kind, decodeAccount(account, isUid), path]);
}

/**
 * No task goes to an agent that has never had its submitter's directory, so that needs no further
 * probe. The same holds for its automounter, which is also asked for homes that are local to another
 * host.
 */
function isBlocking(answer: Answer | undefined): boolean {
  if (answer?.obstacle === undefined) return false;
  return answer.isExpected || !(answer.obstacle.isMissing || answer.obstacle.isUnmounted);
}

/**
 * Returns undefined unless the host is at fault. What it misses may have been deleted everywhere,
 * so another host must have had the same account or directory since. And a written directory, such
 * as /scratch, may never have been on this host.
 */
function describeProblem({ answers, prerequisite }: Entry, own: Answer): LaunchProblem | undefined {
  const { message, isMissing } = own.obstacle!;
  if (!isMissing) return { message };
  const getInode = ({ fingerprint }: Answer) => fingerprint?.split(':')[0];
  const hasIt = (other: Answer) =>
    other.obstacle === undefined &&
    other.atMs >= own.sinceMs &&
    (prerequisite.kind === 'account' || !own.fingerprint || getInode(other) === getInode(own));
  const isLost = own.isKnownThere && answers.values().some(hasIt);
  return isLost ? { message: `${message}, although another host has it` } : undefined;
}
