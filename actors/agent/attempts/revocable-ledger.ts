/**
 * Accounts for revocable attempts, which the agent's ordinary allocation does not include. They share
 * the cpus of ordinary attempts, but nothing else: an ordinary launch that needs their memory, disk,
 * GPUs or ports evicts them, and waits until they have exited.
 */
import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  contains,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { Attempt } from '../model/attempt.ts';
import { revoked } from '../model/revocation.ts';
import type { Verdict } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';

type Launch = MasterMessages['launch'];

export interface RevocableLedgerDeps {
  /** Returns the resources that no ordinary attempt has. */
  getAvailable(): Resources;
  kill(attempt: Attempt, verdict: Verdict): void;
  /** Called again whenever the master repeats the launch, for as long as `evicted` do not exit. */
  onWaiting(attemptId: AttemptId, evicted: readonly AttemptId[]): void;
}

export class RevocableLedger {
  /** The live revocable attempts, oldest first. */
  readonly attempts = new Set<Attempt>();
  /** Their resources. */
  allocated: Resources = NOTHING;
  private readonly deps: RevocableLedgerDeps;
  /** Not checkpointed: the master resends a launch that the agent does not report. */
  private readonly waiting = new Map<AttemptId, { launch: Launch; needs: Resources }>();
  private hasReleased = false;

  constructor(deps: RevocableLedgerDeps) {
    this.deps = deps;
  }

  add(attempt: Attempt): void {
    this.attempts.add(attempt);
    this.allocated = addResources(this.allocated, attempt.resources);
  }

  /** Returns false if the attempt is not revocable. */
  remove(attempt: Attempt): boolean {
    if (!this.attempts.delete(attempt)) return false;
    this.allocated = subtractResources(this.allocated, attempt.resources);
    this.hasReleased = true;
    return true;
  }

  /** The resources that no attempt has, except that lent cpus count as free. */
  get free(): Resources {
    const available = this.deps.getAvailable();
    if (this.attempts.size === 0) return available;
    return subtractResources(available, withoutCpus(this.allocated));
  }

  /** Whether another revocable attempt fits, without taking what an ordinary launch waits for. */
  hasRoomFor(requested: Resources): boolean {
    return contains(subtractResources(this.free, this.sumWaiting()), withoutCpus(requested));
  }

  /** Returns true if an ordinary launch has to wait for evictions. `takeWaiting` returns it later. */
  makeRoomFor(launch: Launch, { info }: AssignedTask): boolean {
    if (this.attempts.size === 0 && this.waiting.size === 0) return false;
    // An attempt in a series gets the resources of its predecessor.
    const needs = info.series === undefined ? withoutCpus(fromMesos(info.resources)) : NOTHING;
    // A launch must not overtake the first attempt of its series (short tasks that run one after
    // another in one allocation), or its custom executor, if that one waits here.
    const predecessors = [info.series as AttemptId | undefined, launch.membership?.executor];
    const isBehind = predecessors.some((attemptId) => attemptId && this.waiting.has(attemptId));
    this.waiting.delete(launch.attemptId);
    const mustWait = isBehind || !contains(this.free, needs);
    if (mustWait) this.waiting.set(launch.attemptId, { launch, needs });
    const taken = addResources(this.sumWaiting(), mustWait ? NOTHING : needs);
    if (this.waiting.size > 0) this.evictBeyond(subtractResources(this.deps.getAvailable(), taken));
    if (mustWait) this.deps.onWaiting(launch.attemptId, this.listStopping());
    return mustWait;
  }

  /** Returns the waiting launches, in order, if resources were released since the last call. */
  takeWaiting(): Launch[] {
    if (!this.hasReleased) return [];
    this.hasReleased = false;
    const launches = Array.from(this.waiting.values(), ({ launch }) => launch);
    this.waiting.clear();
    return launches;
  }

  /** Call at a registration, because the master may have given these launches up. */
  dropWaiting(): void {
    this.waiting.clear();
  }

  /** Keeps the oldest attempts that fit into `room`. Those that are stopping anyway go first. */
  private evictBeyond(room: Resources): void {
    const rank = ({ stopping }: Attempt) => (stopping === undefined ? 0 : 1);
    let left = room;
    for (const attempt of [...this.attempts].sort((a, b) => rank(a) - rank(b))) {
      const held = withoutCpus(attempt.resources);
      if (contains(left, held)) left = subtractResources(left, held);
      else this.deps.kill(attempt, revoked.evicted);
    }
  }

  private listStopping(): AttemptId[] {
    return [...this.attempts].flatMap(({ attemptId, stopping }) => (stopping ? [attemptId] : []));
  }

  private sumWaiting(): Resources {
    return Array.from(this.waiting.values(), ({ needs }) => needs).reduce(addResources, NOTHING);
  }
}

function withoutCpus(resources: Resources): Resources {
  return { ...resources, cpus: 0 };
}
