/**
 * The simulator's NATS server for unit tests, with a fixed latency and no random faults. Tests
 * inject faults through `intercept` and `setConnected`.
 */
import { Lifetime } from '#simulation/core/lifetime.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import {
  type Order,
  type Sent,
  SimulatedConnection,
  type SimulatedPublishOptions,
} from '#simulation/network/connection.ts';
import { type Interceptor, SimulatedServer } from '#simulation/network/server.ts';
import { PLAIN_NETWORK } from '#simulation/network/settings.ts';
import type { Ports } from '../ports/actor.ts';
import { FakeClock } from './fake-clock.ts';
import { silentLog } from './silent-log.ts';

export class VirtualWorld {
  readonly clock = new FakeClock();
  /** Called when a message is published, for each receiver. */
  intercept: Interceptor = () => 'deliver';
  private readonly random = new SeededRandom('ports');
  private readonly transports: VirtualTransport[] = [];
  private readonly server = new SimulatedServer({
    scheduler: this.clock.scheduler,
    random: new SeededRandom('network'),
    trace: { record: () => undefined },
  });

  constructor({ latencyMs = 1 } = {}) {
    const latencyUs = [latencyMs * 1000, latencyMs * 1000] as const;
    this.server.settings = { ...PLAIN_NETWORK, latencyUs, offlineLossChance: 1 };
    this.server.intercept = (message) => this.intercept(message);
  }

  ports(name: string, { noEcho = false } = {}): Ports & { readonly transport: VirtualTransport } {
    const options = { node: name, inbox: `_INBOX.${name}`, noEcho };
    const transport = new VirtualTransport(this.server, new Lifetime(name), options);
    this.transports.push(transport);
    return { clock: this.clock, random: this.random, transport, log: silentLog };
  }

  /** Returns the subjects to which the connected transports of this name subscribe. */
  listSubjects(name: string): string[] {
    return this.transports
      .filter(({ node }) => node === name)
      .flatMap(({ registered }) => Array.from(registered, ({ subject }) => subject));
  }

  run(forMs: number): void {
    this.clock.advance(forMs);
  }

  /** Throws if the condition does not hold within `withinMs`, by default a minute. */
  runUntil(condition: () => boolean, withinMs?: number): void {
    this.clock.advanceUntil(condition, withinMs);
  }
}

/** Reaches the server at once, so a test sees the effect of a call without running the world. */
export class VirtualTransport extends SimulatedConnection {
  /** If set, a handler runs within the `publish` of its message. */
  isSynchronous = false;

  /** Both sides notice at once. Messages to the transport are lost meanwhile, and its own too. */
  setConnected(connected: boolean): void {
    if (connected) this.reconnect();
    else this.disconnect();
  }

  /** `intercept` also sees a message that is too large, because an actor may swallow the error. */
  override publish(subject: string, payload: Uint8Array, options?: SimulatedPublishOptions): void {
    if (payload.length > this.maxPayloadBytes)
      this.server.intercept?.({ from: this.node, to: 'server', subject, payload });
    super.publish(subject, payload, options);
  }

  override receive(delayUs: number, order: Order, bytes: number, run: () => void): void {
    if (this.isSynchronous) run();
    else super.receive(delayUs, order, bytes, run);
  }

  protected override send(sent: Sent): void {
    if (this.isConnected()) this.arrive(sent);
  }
}
