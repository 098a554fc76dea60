/**
 * Workload of clients that contend for one lock, with various session timeouts. It checks mutual
 * exclusion: before a client acquires the lock, the previous holder must have released it, died, or
 * been notified of its loss. Some clients read continuously, and so keep getting replies from a
 * coord that is partitioned together with them.
 */

import type { ContenderHandle } from '#actors/client/recipes/contender.ts';
import { createElection } from '#actors/client/recipes/election.ts';
import { type ContenderFactory, createLock } from '#actors/client/recipes/lock.ts';
import { createSemaphore } from '#actors/client/recipes/semaphore.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import type { SeededRandom } from '../../core/random.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { World } from '../../world/world.ts';
import type { Workload } from '../workload.ts';

const PATH = '/locks/one';
const POLL_MS = 100;

/** Each of these recipes admits one holder at a time. */
const recipes: readonly ContenderFactory[] = [
  createLock(PATH),
  createSemaphore(PATH, 1),
  createElection({ parent: PATH, prefix: 'candidate_' }),
];

export interface LocksOptions {
  readonly world: World;
  readonly clients: number;
  /** Each client picks one of these session timeouts. */
  readonly timeoutsMs: readonly number[];
}

export class LocksWorkload implements Workload {
  readonly nodes: readonly ClusterNode<LockClient>[];
  private readonly world: World;
  private readonly holders = new Map<string, LockClient>();
  /** Clients that have acquired the lock in the recovery phase. */
  private readonly finished = new Set<string>();
  private isIssuing = true;

  constructor({ world, clients, timeoutsMs }: LocksOptions) {
    this.world = world;
    const random = world.random.fork('locks');
    const recipe = random.pick(recipes);
    this.nodes = Array.from({ length: clients }, (_, index) => {
      const name = `lock${index + 1}`;
      const timeoutMs = random.pick(timeoutsMs);
      const readEveryMs = random.chance(0.5) ? random.between(20, 1000) : undefined;
      const node: ClusterNode<LockClient> = {
        ...makeClientNode(
          world,
          name,
          (ports, run) =>
            new LockClient(ports, {
              recipe,
              timeoutMs,
              readEveryMs,
              random: random.fork(`${name} ${run}`),
              held: (program) => this.held(name, program),
              lost: () => this.lost(name),
              isIssuing: () => this.isIssuing,
              shouldContend: () => this.isIssuing || !this.finished.has(name),
            }),
        ),
        lockSessionOwner: () => (this.holders.has(name) ? node.process.actor?.coord : undefined),
      };
      return node;
    });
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
    // Mutual exclusion is checked at each acquisition.
  }

  private lost(name: string): void {
    this.world.trace.record(name, 'lost the lock');
    this.holders.delete(name);
  }

  private held(name: string, program: LockClient): void {
    this.world.trace.record(name, 'holds');
    for (const node of this.nodes) {
      const other = this.holders.get(node.name);
      // A dead process holds nothing.
      if (other === undefined || node.process.actor !== other || !node.process.isAlive) continue;
      this.world.violations.report(
        'mutual-exclusion',
        `${name} acquired the lock before ${node.name} was notified of losing it`,
      );
    }
    this.holders.set(name, program);
    if (!this.isIssuing) this.finished.add(name);
  }
}

interface LockClientOptions {
  readonly recipe: ContenderFactory;
  readonly timeoutMs: number;
  readonly readEveryMs: number | undefined;
  readonly random: SeededRandom;
  readonly held: (program: LockClient) => void;
  /** Called when the lock is lost or released. */
  readonly lost: () => void;
  readonly isIssuing: () => boolean;
  readonly shouldContend: () => boolean;
}

class LockClient implements Actor {
  private readonly ports: Ports;
  private readonly options: LockClientOptions;
  private readonly client: SessionClient;

  constructor(ports: Ports, options: LockClientOptions) {
    this.ports = ports;
    this.options = options;
    const { timeoutMs } = options;
    this.client = new SessionClient(ports, { cluster: CLUSTER, timeoutMs, reopen: true });
  }

  get coord(): string | undefined {
    const { member } = this.client;
    return member === undefined ? undefined : `coord${member}`;
  }

  start(): void {
    this.client.open();
    this.contend();
    this.read();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.client.close(done);
  }

  private contend(): void {
    const { recipe, held, lost, random, timeoutMs, isIssuing } = this.options;
    const { clock } = this.ports;
    let isOver = false;
    const release = () => {
      isOver = true;
      lost();
    };
    const contender: ContenderHandle = recipe(
      { client: this.client, ...this.ports },
      {
        onAcquired: () => {
          held(this);
          // Usually hold the lock long enough to be partitioned and succeeded by another client.
          const holdMs = random.chance(0.3) ? random.between(10, 500) : 5 * timeoutMs;
          const untilMs = clock.monotonicMs() + holdMs;
          const poll = () => {
            if (isOver) return;
            if (isIssuing() && clock.monotonicMs() < untilMs) {
              clock.after(POLL_MS, poll);
              return;
            }
            release();
            contender.leave(() => this.contendLater());
          };
          poll();
        },
        onLost: () => {
          release();
          this.contendLater();
        },
      },
    );
  }

  private contendLater(): void {
    this.ports.clock.after(this.options.random.between(0, 300), () => {
      if (this.options.shouldContend()) this.contend();
    });
  }

  private read(): void {
    const { readEveryMs } = this.options;
    if (readEveryMs === undefined) return;
    this.client.request('exists', { path: PATH }, () => undefined);
    this.ports.clock.after(readEveryMs, () => this.read());
  }
}
