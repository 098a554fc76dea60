/** Measures elections, writes and the expiry of dead sessions against their bounds. */
import { SessionClient } from '#actors/client/session/session-client.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import type { CoordNode } from '../nodes/coord.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../nodes/node.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import type { World } from '../world/world.ts';
import { SESSION_TIMEOUT_MS } from './bounds.ts';
import type { Deadlines } from './deadlines.ts';

const CLIENTS = 2;

export class QuorumProbes {
  readonly clients: readonly ClusterNode<Writer>[];
  private readonly world: World;
  private readonly coords: readonly CoordNode[];
  private readonly ended = new Set<string>();
  /** By the session of a dead client. */
  private readonly onEnded = new Map<string, () => void>();
  private onElected: (() => void) | undefined;

  constructor(world: World, logOracle: LogOracle, coords: readonly CoordNode[]) {
    this.world = world;
    this.coords = coords;
    this.clients = Array.from({ length: CLIENTS }, (_, index) =>
      makeClientNode(world, `writer${index + 1}`, (ports) => new Writer(ports)),
    );
    logOracle.onSlot(({ applied }) => {
      for (const { ended } of applied) {
        if (ended === undefined || ended.reason === 'moved') continue;
        this.ended.add(ended.session);
        this.onEnded.get(ended.session)?.();
      }
    });
  }

  /** Lets each idle client write. All but the first die before that, and start a new session. */
  issue(deadlines: Deadlines): void {
    for (const [index, { name, process }] of this.clients.entries()) {
      if (process.actor?.isWriting) continue;
      const session = process.actor?.client.session;
      if (index > 0 && session !== undefined && !this.ended.has(session)) {
        process.crash('host');
        const goal = "a dead client's session ends, after its timeout";
        this.onEnded.set(session, deadlines.expect(goal, session, SESSION_TIMEOUT_MS));
        process.start();
      }
      process.actor!.write(deadlines.expect('a write is acknowledged', name));
    }
  }

  /** A leader counts while it is healthy, or a healthy coord follows it. */
  checkLeader(deadlines: Deadlines, healthy: readonly ClusterNode[]): void {
    if (!this.coords.some((node) => healthy.includes(node) && node.process.actor?.isReady())) {
      this.onElected ??= deadlines.expect('the coords elect a leader', 'the quorum');
    } else if (this.onElected !== undefined) {
      this.onElected();
      this.onElected = undefined;
      this.world.situations.reach('a leader is elected under lasting faults');
    }
  }
}

class Writer implements Actor {
  readonly client: SessionClient;
  isWriting = false;
  private readonly ports: Ports;

  constructor(ports: Ports) {
    this.ports = ports;
    const options = { cluster: CLUSTER, timeoutMs: SESSION_TIMEOUT_MS, reopen: true };
    this.client = new SessionClient(ports, options);
  }

  start(): void {
    this.client.open();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.client.close(done);
  }

  /** Repeats the write until it succeeds, if necessary in a new session. */
  write(done: () => void): void {
    this.isWriting = true;
    const request = { path: '/progress-', ephemeral: true, sequential: true };
    this.ports.clock.after(10, () =>
      this.client.request('create', request, ({ ok }) => {
        this.isWriting = false;
        if (ok) done();
        else this.write(done);
      }),
    );
  }
}
