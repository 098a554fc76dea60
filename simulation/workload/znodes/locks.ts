/**
 * Programs that want the same lock, hold it for a while and let go, over sessions of all lengths. No two hold it at a time:
 * before one is let in, the one before it has left, has died, or was told that it holds no more. Some read all the time,
 * and get answers of a member that is cut off together with them.
 */

import type { ContenderHandle } from '../../../actors/client/recipes/contender.ts';
import { createElection } from '../../../actors/client/recipes/election.ts';
import { type ContenderFactory, createLock } from '../../../actors/client/recipes/lock.ts';
import { createSemaphore } from '../../../actors/client/recipes/semaphore.ts';
import { SessionClient } from '../../../actors/client/session/session-client.ts';
import type { Actor, Ports } from '../../../actors/ports/actor.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { SeededRandom } from '../../random.ts';
import type { World } from '../../world.ts';
import type { Workload } from '../workload.ts';

const PATH = '/locks/one';
const LOOK_MS = 100;

/** All of them admit one at a time. */
const claims: readonly ContenderFactory[] = [
  createLock(PATH),
  createSemaphore(PATH, 1),
  createElection({ parent: PATH, prefix: 'candidate_' }),
];

export interface LocksOptions {
  readonly world: World;
  readonly programs: number;
  /** A session has one of these. */
  readonly timeoutsMs: readonly number[];
}

export class LocksWorkload implements Workload {
  readonly nodes: readonly ClusterNode<LockProgram>[];
  private readonly world: World;
  private readonly inside = new Map<string, LockProgram>();
  /** Those that have held it after all faults. */
  private readonly finished = new Set<string>();
  private isIssuing = true;

  constructor({ world, programs, timeoutsMs }: LocksOptions) {
    this.world = world;
    const random = world.random.fork('locks');
    const claim = random.pick(claims);
    this.nodes = Array.from({ length: programs }, (_, index) => {
      const name = `lock${index + 1}`;
      const timeoutMs = random.pick(timeoutsMs);
      const readEveryMs = random.chance(0.5) ? random.between(20, 1000) : undefined;
      const node: ClusterNode<LockProgram> = {
        ...makeClientNode(
          world,
          name,
          (ports, run) =>
            new LockProgram(ports, {
              claim,
              timeoutMs,
              readEveryMs,
              random: random.fork(`${name} ${run}`),
              held: (program) => this.held(name, program),
              lost: () => this.lost(name),
              isIssuing: () => this.isIssuing,
              mayGoOn: () => this.isIssuing || !this.finished.has(name),
            }),
        ),
        holdsThrough: () => (this.inside.has(name) ? node.process.actor?.coord : undefined),
      };
      return node;
    });
  }

  stopIssuing(): void {
    this.isIssuing = false;
  }

  probe(): void {
    // Whoever has not held it since goes on trying by itself.
  }

  isDone(): boolean {
    return this.finished.size === this.nodes.length;
  }

  missing(): string {
    return `the lock for ${this.nodes.map(({ name }) => name).filter((name) => !this.finished.has(name))}`;
  }

  check(): void {
    // Each letting in was looked at when it happened.
  }

  private lost(name: string): void {
    this.world.trace.record(name, 'holds no more');
    this.inside.delete(name);
  }

  private held(name: string, program: LockProgram): void {
    this.world.trace.record(name, 'holds');
    for (const node of this.nodes) {
      const other = this.inside.get(node.name);
      // A dead process holds nothing.
      if (other === undefined || node.process.actor !== other || !node.process.isAlive) continue;
      this.world.violations.report(
        'held-by-one',
        `${name} is let in, and ${node.name} has not been told that it holds no more`,
      );
    }
    this.inside.set(name, program);
    if (!this.isIssuing) this.finished.add(name);
  }
}

interface LockProgramOptions {
  readonly claim: ContenderFactory;
  readonly timeoutMs: number;
  readonly readEveryMs: number | undefined;
  readonly random: SeededRandom;
  readonly held: (program: LockProgram) => void;
  /** Or left. */
  readonly lost: () => void;
  readonly isIssuing: () => boolean;
  readonly mayGoOn: () => boolean;
}

class LockProgram implements Actor {
  private readonly ports: Ports;
  private readonly options: LockProgramOptions;
  private readonly client: SessionClient;

  constructor(ports: Ports, options: LockProgramOptions) {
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
    this.enter();
    this.read();
  }

  endTurn(): void {
    // Requests leave as they are made.
  }

  stop(done: () => void): void {
    this.client.close(done);
  }

  private enter(): void {
    const { claim, held, lost, random, timeoutMs, isIssuing } = this.options;
    const { clock } = this.ports;
    let isOver = false;
    const over = () => {
      isOver = true;
      lost();
    };
    const entered: ContenderHandle = claim(
      { client: this.client, ...this.ports },
      {
        onAcquired: () => {
          held(this);
          // Mostly long enough to be cut off meanwhile, and to be succeeded.
          const holdMs = random.chance(0.3) ? random.between(10, 500) : 5 * timeoutMs;
          const untilMs = clock.monotonicMs() + holdMs;
          const look = () => {
            if (isOver) return;
            if (isIssuing() && clock.monotonicMs() < untilMs) {
              clock.after(LOOK_MS, look);
              return;
            }
            over();
            entered.leave(() => this.enterLater());
          };
          look();
        },
        onLost: () => {
          over();
          this.enterLater();
        },
      },
    );
  }

  private enterLater(): void {
    this.ports.clock.after(this.options.random.between(0, 300), () => {
      if (this.options.mayGoOn()) this.enter();
    });
  }

  private read(): void {
    const { readEveryMs } = this.options;
    if (readEveryMs === undefined) return;
    this.client.request('exists', { path: PATH }, () => undefined);
    this.ports.clock.after(readEveryMs, () => this.read());
  }
}
