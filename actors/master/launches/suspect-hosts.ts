/**
 * Finds a bad host by comparing it with the others, whatever is wrong with it (decision 157).
 *
 * A host is *suspect* for one owner once several of their tasks have failed there in a row. Their
 * other tasks then avoid it for a while. That is a guess, and costs only time. The host is a
 * problem in `status` only when those tasks have succeeded elsewhere, in the second tries that
 * framework/tasks/lifecycle/second-tries.ts gives them.
 */
import { z } from 'zod';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import {
  type EndedRun,
  SUSPECT_REASON,
  type SuspectHosts,
} from '../../client/system/launch-host.ts';
import { RecordStore, ROOT } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Clock } from '../../ports/actor.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';

/** So many failures in a row make a host suspect, and so much evidence makes it a problem. */
const THRESHOLD = 3;
/** A suspect host is avoided for 30 s. Each time that it fails again, that doubles, up to 16 min. */
const FIRST_PAUSE_MS = 30_000;
const PAUSE_MAX_MS = 960_000;
/** The durations of two short attempts may differ by this much on sound hosts. */
const LAUNCH_JITTER_MS = 2_000;
const TICK_INTERVAL_MS = 1_000;
const SUSPICIONS_MAX = 10_000;
const FAILURES_MAX = 100;
/** With the longest names, this many still fit in a znode. */
const PROBLEMS_STORED_MAX = 500;
/** Joins the parts of a key. No name has a line feed. */
const SEPARATOR = '\n';

const storedSuspicion = z.object({
  owner: z.string(),
  hostname: z.string(),
  /** The wall time at which the first of the failed attempts was launched. */
  sinceMs: z.number(),
  /** How many of the failed tasks have succeeded elsewhere, and the number of the first. */
  succeeded: z.number(),
  example: z.string(),
  /** Like `succeeded`, except that a task which has hung here counts twice. */
  evidence: z.number(),
});

/** The failures of one owner's tasks on one host, since the last success there. */
interface Suspicion extends z.output<typeof storedSuspicion> {
  /** The failures that no second try has explained yet, with their duration, by task number. */
  readonly failures: Map<string, number>;
  pauseMs: number;
  /** In monotonic time. */
  avoidedUntilMs: number;
}

export class SuspectHostTracker implements SuspectHosts {
  private readonly clock: Clock;
  private readonly agents: AgentRegistry;
  private readonly suspicions = new BoundedMap<string, Suspicion>(SUSPICIONS_MAX);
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

  /** Only problems are stored. A new leader avoids such a host again after its next failure. */
  recover(reader: RecordReader): void {
    this.znode.recover(reader, ROOT, (stored) => {
      this.storedJson = JSON.stringify(stored);
      for (const one of z.array(storedSuspicion).parse(stored)) this.add(one);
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

  recordFailure({ owner, task, stagedAtMs, durationMs }: EndedRun, hostname: string): number {
    const suspicion =
      this.suspicions.get(toKey(owner, hostname)) ??
      this.add({ owner, hostname, sinceMs: stagedAtMs, succeeded: 0, example: '', evidence: 0 });
    const { failures } = suspicion;
    failures.set(task, durationMs);
    const nowMs = this.clock.monotonicMs();
    // Tasks that were sent there before the pause began must not lengthen it.
    if (countFailures(suspicion) >= THRESHOLD && suspicion.avoidedUntilMs <= nowMs) {
      suspicion.avoidedUntilMs = nowMs + suspicion.pauseMs;
      suspicion.pauseMs = Math.min(2 * suspicion.pauseMs, PAUSE_MAX_MS);
      this.publish();
    }
    return countFailures(suspicion);
  }

  withdrawFailure({ owner, task }: EndedRun, hostname: string): void {
    const suspicion = this.suspicions.get(toKey(owner, hostname));
    if (!suspicion?.failures.delete(task) || countFailures(suspicion) !== THRESHOLD - 1) return;
    suspicion.avoidedUntilMs = 0;
    suspicion.pauseMs = FIRST_PAUSE_MS;
    this.publish();
  }

  confirmFailure({ owner, task, durationMs }: EndedRun, hostname: string): void {
    const suspicion = this.suspicions.get(toKey(owner, hostname));
    const failedAfterMs = suspicion?.failures.get(task);
    if (suspicion === undefined || failedAfterMs === undefined) return;
    suspicion.failures.delete(task);
    suspicion.succeeded += 1;
    suspicion.example ||= task;
    // A host on which tasks hang stays full, so the others may empty the queue before a third task
    // fails there. A task that is merely flaky does not take much longer to fail than to succeed.
    suspicion.evidence += failedAfterMs > 2 * durationMs + LAUNCH_JITTER_MS ? 2 : 1;
    if (isProblem(suspicion)) this.publish();
  }

  recordSuccess({ owner, stagedAtMs }: EndedRun, hostname: string): void {
    const key = toKey(owner, hostname);
    const suspicion = this.suspicions.get(key);
    // An earlier task may have loaded all that it needs before the host broke.
    if (suspicion === undefined || stagedAtMs < suspicion.sinceMs) return;
    this.suspicions.delete(key);
    if (countFailures(suspicion) >= THRESHOLD || isProblem(suspicion)) this.publish();
  }

  /** An operator has repaired the host, or does not believe that it is bad. */
  clear(hostname: string): void {
    for (const [key, suspicion] of this.suspicions)
      if (suspicion.hostname === hostname) this.suspicions.delete(key);
    this.publish();
  }

  /** Ends the pauses that are over, and covers the agents that have registered since. */
  tick(): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs < this.tickDueMs || this.suspicions.size === 0) return;
    this.tickDueMs = nowMs + TICK_INTERVAL_MS;
    this.publish();
  }

  private add(stored: z.output<typeof storedSuspicion>): Suspicion {
    const { suspicions } = this;
    const suspicion = {
      ...stored,
      failures: new BoundedMap<string, number>(FAILURES_MAX),
      pauseMs: FIRST_PAUSE_MS,
      avoidedUntilMs: 0,
    };
    suspicions.set(toKey(stored.owner, stored.hostname), suspicion);
    return suspicion;
  }

  /** Brings the allocator, `status` and the znode up to date with the suspicions. */
  private publish(): void {
    const { agents, clock } = this;
    const all = [...this.suspicions.values()];
    const avoided = all.filter(({ avoidedUntilMs }) => avoidedUntilMs > clock.monotonicMs());
    const problems = all.filter(isProblem);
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
    const enter = (hostname: string, key: string, describe?: (agentId: AgentId) => string) => {
      const onHost = byHost.get(hostname) ?? [];
      for (const { id } of onHost) {
        // The agents of a host get the same text, so that `status` shows it once.
        agents.avoid(id, key, describe?.(onHost[0]!.id));
        this.published.set(toKey(id, key), [id, key]);
      }
    };
    for (const { owner, hostname } of avoided) enter(hostname, this.avoidedKeys.get(owner)!);
    for (const one of problems) enter(one.hostname, one.owner, (id) => describeProblem(one, id));
    for (const [name, entry] of before) if (!this.published.has(name)) agents.allow(...entry);
    const stored = problems.slice(0, PROBLEMS_STORED_MAX).map((one) => storedSuspicion.parse(one));
    if (JSON.stringify(stored) !== this.storedJson) this.znode.put(ROOT, stored);
    this.storedJson = JSON.stringify(stored);
  }
}

function toKey(first: string, second: string): string {
  return `${first}${SEPARATOR}${second}`;
}

function countFailures({ failures, evidence }: Suspicion): number {
  return failures.size + evidence;
}

function isProblem({ evidence }: Suspicion): boolean {
  return evidence >= THRESHOLD;
}

/** Every user may read this, so it has no message of a task, which could name a private path. */
function describeProblem({ owner, succeeded, example }: Suspicion, agentId: AgentId): string {
  return `${succeeded} tasks of ${owner} have failed there in a row, and then succeeded on other hosts. See "mesozoo explain ${example}", repair the host, and run "mesozoo agent undrain ${getAgentName(agentId)}"`;
}
