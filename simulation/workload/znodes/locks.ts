/**
 * Workload of clients of both APIs that contend for one lock. At each acquisition it checks mutual
 * exclusion and the fencing token. Some clients read continuously, and so keep getting replies from
 * a coord that is partitioned together with them.
 */

import { createElection } from '#actors/client/recipes/election.ts';
import {
  type ContenderFactory,
  createLock,
  createReadLock,
  createWriteLock,
} from '#actors/client/recipes/lock.ts';
import { createSemaphore } from '#actors/client/recipes/semaphore.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { Profile } from '../../faults/profile.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { Workload } from '../workload.ts';
import type { ClientContext } from './api-session.ts';
import {
  LOCK_PATH,
  type LockClient,
  RecipeLockClient,
  ZookeeperLockClient,
} from './lock-clients.ts';
import { SharedValues } from './shared-values.ts';
import { hasGateway } from './znodes.ts';

interface Recipe {
  readonly contend: ContenderFactory;
  readonly contendAsReader?: ContenderFactory;
  readonly holdersMax: number;
  /** The kind in the names of the znodes, if ZooKeeper clients can contend too. */
  readonly kind?: string;
}

const recipes: readonly Recipe[] = [
  { contend: createLock(LOCK_PATH), holdersMax: 1, kind: 'lock-' },
  {
    contend: createWriteLock(LOCK_PATH),
    contendAsReader: createReadLock(LOCK_PATH),
    holdersMax: 1,
    kind: '__WRIT__',
  },
  {
    contend: createElection({ parent: LOCK_PATH, prefix: 'candidate_' }),
    holdersMax: 1,
    kind: 'candidate_',
  },
  { contend: createSemaphore(LOCK_PATH, 1), holdersMax: 1 },
  { contend: createSemaphore(LOCK_PATH, 2), holdersMax: 2 },
];

export class LocksWorkload implements Workload {
  readonly nodes: readonly ClusterNode<LockClient>[];
  private readonly context: ClientContext;
  private readonly recipe: Recipe;
  private readonly values: SharedValues | undefined;
  private readonly readers = new Set<string>();
  /** The latest fencing token of each client. */
  private readonly tokens = new Map<string, number>();
  /** Clients that have acquired the lock in the recovery phase. */
  private readonly finished = new Set<string>();
  private isIssuing = true;

  constructor(context: ClientContext, profile: Profile) {
    const { clients, timeoutsMs } = profile.locks!;
    const random = context.world.random.fork('locks');
    this.context = context;
    this.recipe = random.pick(recipes);
    // Minutes of writes would make the runs with long sessions slow.
    if (profile.faultPhaseMs[1] <= 30_000 && random.chance(0.3))
      this.values = new SharedValues(context);
    const zookeeperShare = hasGateway(profile) ? random.pick([0, 0.5, 0.8]) : 0;
    this.nodes = Array.from({ length: clients }, (_, index) =>
      this.addClient(
        `lock${index + 1}`,
        random.pick(timeoutsMs),
        random.chance(zookeeperShare),
        random.fork(index),
      ),
    );
  }

  stopIssuing(): void {
    this.isIssuing = false;
  }

  probe(): void {
    // Clients keep contending by themselves.
  }

  isDone(): boolean {
    return this.finished.size === this.nodes.length;
  }

  describeIncomplete(): string {
    return `the lock for ${this.nodes.map(({ name }) => name).filter((name) => !this.finished.has(name))}`;
  }

  check(): void {
    this.values?.check();
  }

  private addClient(
    name: string,
    timeoutMs: number,
    prefersZookeeper: boolean,
    random: SeededRandom,
  ): ClusterNode<LockClient> {
    const { contend, contendAsReader, kind } = this.recipe;
    const reader = !prefersZookeeper && random.chance(0.6) ? contendAsReader : undefined;
    if (reader !== undefined) this.readers.add(name);
    const node = makeClientNode<LockClient>(this.context.world, name, (ports, run, lifetime) => {
      const options = {
        ...this.context,
        name,
        ports,
        lifetime,
        // The gateway grants no more by default.
        timeoutMs: prefersZookeeper ? Math.min(timeoutMs, 40_000) : timeoutMs,
        readEveryMs: random.chance(0.5) ? random.between(20, 1000) : undefined,
        random: random.fork(run),
        values: this.values,
        acquired: (token: number) => this.checkAcquisition(name, token),
        isIssuing: () => this.isIssuing,
        shouldContend: () => !this.finished.has(name),
      };
      if (prefersZookeeper && kind !== undefined) return new ZookeeperLockClient(options, kind);
      return new RecipeLockClient(options, reader ?? contend);
    });
    this.context.absences.add(node, timeoutMs);
    return {
      ...node,
      lockSessionOwner: () => (isHolder(node) ? node.process.actor?.coord : undefined),
    };
  }

  private checkAcquisition(name: string, token: number): void {
    const { trace, events, violations, situations } = this.context.world;
    const { holdersMax } = this.recipe;
    trace.record(name, 'holds', `token ${token}`);
    events.emit(name, 'client acquired a lock');
    const rivals = this.nodes.filter(
      (node) => node.name !== name && !(this.readers.has(name) && this.readers.has(node.name)),
    );
    const holders = rivals.filter(isHolder).map((node) => node.name);
    if (holders.length >= holdersMax)
      violations.report(
        'mutual-exclusion',
        `${name} acquired the lock while ${holders} relied on it`,
      );
    for (const rival of holdersMax === 1 ? rivals : []) {
      const earlier = this.tokens.get(rival.name) ?? 0;
      if (token <= earlier)
        violations.report(
          'fencing-token',
          `${name} got the token ${token} after ${rival.name} got ${earlier}`,
        );
      if (rival.process.isPaused && rival.process.actor?.holding !== undefined)
        situations.reach('a paused holder loses its lock');
    }
    this.tokens.set(name, token);
    if (!this.isIssuing) this.finished.add(name);
  }
}

function isHolder({ process }: ClusterNode<LockClient>): boolean {
  return process.isAlive && process.actor?.isHolder === true;
}
