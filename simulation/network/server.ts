/**
 * A simulated NATS server with wildcard subjects, queue groups, "no responders" replies and network
 * faults. Messages from one publisher to one subscriber stay in order while both are connected,
 * except on subjects whose protocol tolerates reordering (`isUnreliable`).
 */
import type { Delivery, Endpoint } from '#actors/ports/actor.ts';
import type { ErrorBody } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Scheduler } from '../core/scheduler.ts';
import type { Trace } from '../core/trace.ts';
import type { Order, SimulatedConnection } from './connection.ts';
import { GOOD_NETWORK, type NetworkSettings, networkLimits } from './settings.ts';
import { hasWildcard, isPublishable, matchesSubject } from './subjects.ts';

export interface ServerSubscription {
  readonly connection: SimulatedConnection;
  readonly subject: string;
  readonly tokens: readonly string[];
  readonly wildcard: boolean;
  readonly queue: string | undefined;
  readonly endpoint: Endpoint | undefined;
  readonly handler: (delivery: Delivery) => void;
  /** False once the client has unsubscribed; messages in flight are then dropped. */
  open: boolean;
}

export interface Message {
  readonly subject: string;
  readonly payload: Uint8Array;
  readonly reply: string | undefined;
  readonly error: ErrorBody | undefined;
  readonly messageId?: string | undefined;
}

export type Fate = 'deliver' | 'lose' | 'repeat' | { readonly delayMs: number };

/** Decides the fate of a message for one receiver. `from` and `to` are node names. */
export type Interceptor = (message: {
  readonly from: string;
  readonly to: string;
  readonly subject: string;
  readonly payload: Uint8Array;
}) => Fate;

export interface ServerOptions {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly trace: Pick<Trace, 'record'>;
  readonly maxPayloadBytes?: number;
  /** Selects the subjects whose messages may be lost, duplicated and reordered at any time. */
  readonly isUnreliable?: (subject: string) => boolean;
  /** Formats a message for the printed trace. */
  readonly describe?: (message: Message) => string;
}

export class SimulatedServer {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly trace: Pick<Trace, 'record'>;
  readonly maxPayloadBytes: number;
  settings: NetworkSettings = GOOD_NETWORK;
  private readonly isUnreliable: (subject: string) => boolean;
  private readonly describe: (message: Message) => string;
  private readonly connections = new Set<SimulatedConnection>();
  private readonly literal = new Map<string, Set<ServerSubscription>>();
  private readonly wild = new Set<ServerSubscription>();
  /** Partitioned links, as `from>to`. */
  private readonly blocked = new Set<string>();
  /** Extra latency per hop, by node. */
  private readonly delayedUs = new Map<string, number>();
  private readonly replySubjects = new Set<string>();
  private up = true;

  constructor(options: ServerOptions) {
    this.scheduler = options.scheduler;
    this.random = options.random;
    this.trace = options.trace;
    this.maxPayloadBytes = options.maxPayloadBytes ?? limits.natsPayloadBytes;
    this.isUnreliable = options.isUnreliable ?? (() => false);
    this.describe = options.describe ?? (() => '');
  }

  get isUp(): boolean {
    return this.up;
  }

  /** Hooks for checkers: called when a process sends a message and when one receives it. */
  onSent: ((from: string, message: Message) => void) | undefined;
  onDelivered: ((to: string, message: Message, queue?: string) => void) | undefined;

  /** Message counters, for statistics. */
  delivered = 0;
  lost = 0;

  // ── Faults ──────────────────────────────────────────────────────────────────────────────────────────────────

  /** Injects chosen faults, in addition to the random ones of `settings`. */
  intercept: Interceptor | undefined;

  /** Creates a one-way partition. */
  block(from: string, to: string): void {
    this.blocked.add(`${from}>${to}`);
  }

  unblock(from: string, to: string): void {
    this.blocked.delete(`${from}>${to}`);
  }

  /** Removes all partitions and extra delays. */
  healPartitions(): void {
    this.blocked.clear();
    this.delayedUs.clear();
  }

  /** Adds latency to every message from and to the node; 0 removes it. */
  delay(node: string, extraUs: number): void {
    this.delayedUs.set(node, extraUs);
  }

  isBlocked(from: string, to: string): boolean {
    return this.blocked.size > 0 && this.blocked.has(`${from}>${to}`);
  }

  /** Stops the server: all connections break and all messages in flight are lost. */
  stop(): void {
    if (!this.up) return;
    this.up = false;
    this.trace.record('nats', 'stop');
    for (const connection of [...this.connections]) connection.sever('by server');
  }

  start(): void {
    if (this.up) return;
    this.up = true;
    this.trace.record('nats', 'start');
    for (const connection of [...this.connections]) connection.reconnectSoon();
  }

  // ── For connections ─────────────────────────────────────────────────────────────────────────────────────────

  attach(connection: SimulatedConnection): void {
    for (const former of this.connections)
      if (former.node === connection.node) former.unregisterIfDead();
    this.connections.add(connection);
  }

  detach(connection: SimulatedConnection): void {
    this.connections.delete(connection);
  }

  addSubscription(subscription: ServerSubscription): void {
    const { registered } = subscription.connection;
    if (!subscription.open || registered.has(subscription)) return;
    registered.add(subscription);
    if (subscription.wildcard) this.wild.add(subscription);
    else {
      const list = this.literal.get(subscription.subject) ?? new Set();
      list.add(subscription);
      this.literal.set(subscription.subject, list);
    }
  }

  removeSubscription(subscription: ServerSubscription): void {
    if (!subscription.connection.registered.delete(subscription)) return;
    this.wild.delete(subscription);
    const list = this.literal.get(subscription.subject);
    list?.delete(subscription);
    if (list?.size === 0) this.literal.delete(subscription.subject);
  }

  /** Draws the latency of one hop between the node and the server. */
  latencyUs(node: string): number {
    const { latencyUs, spikeChance, spikeUs } = this.settings;
    const base = this.random.between(latencyUs[0], latencyUs[1]) + (this.delayedUs.get(node) ?? 0);
    return this.random.chance(spikeChance)
      ? base + this.random.between(spikeUs[0], spikeUs[1])
      : base;
  }

  arrived(from: SimulatedConnection, message: Message): void {
    if (!isPublishable(message.subject)) return;
    if (message.subject.startsWith('$SRV.')) {
      this.answerService(message);
      return;
    }
    const isReply = this.replySubjects.delete(message.subject);
    if (message.reply !== undefined) this.expectReply(message.reply);
    const receivers = this.selectReceivers(from, message);
    if (receivers.length === 0) {
      if (message.reply !== undefined && message.payload !== undefined)
        this.noResponders(from, message.reply);
      return;
    }
    const unreliable = this.isUnreliable(message.subject);
    const request = !unreliable && (isReply || message.reply !== undefined);
    for (const subscription of receivers)
      this.forward(from, subscription, message, unreliable, request);
  }

  // ── Inside ──────────────────────────────────────────────────────────────────────────────────────────────────

  private forward(
    from: SimulatedConnection,
    subscription: ServerSubscription,
    message: Message,
    unreliable: boolean,
    request: boolean,
  ): void {
    const { settings, random } = this;
    const { node } = subscription.connection;
    const lossChance = unreliable ? settings.lossChance : request ? settings.requestLossChance : 0;
    const repeatChance = unreliable
      ? settings.repeatChance
      : request
        ? settings.requestRepeatChance
        : 0;
    const { subject, payload } = message;
    const fate = this.intercept?.({ from: from.node, to: node, subject, payload });
    if (fate === 'lose' || this.isBlocked(from.node, node) || random.chance(lossChance)) {
      this.lost++;
      this.trace.record(
        subscription.connection.node,
        'lost',
        `${message.subject} from ${from.node}`,
      );
      return;
    }
    const late = unreliable && random.chance(settings.disorderChance);
    const deliver = (delayUs: number, order: Order) =>
      subscription.connection.receive(delayUs, order, message.payload.length, () => {
        if (!subscription.open) return;
        this.delivered++;
        this.trace.record(
          subscription.connection.node,
          'got',
          message.subject,
          message.payload,
          () => `from ${from.node} ${this.describe(message)}`,
        );
        this.onDelivered?.(subscription.connection.node, message, subscription.queue);
        subscription.handler({
          subject: message.subject,
          payload: message.payload,
          ...(message.reply !== undefined && { reply: message.reply }),
          ...(message.messageId !== undefined && { messageId: message.messageId }),
        });
      });
    const extraUs = late ? random.between(settings.disorderUs[0], settings.disorderUs[1]) : 0;
    if (typeof fate === 'object') deliver(this.latencyUs(node) + fate.delayMs * 1000, 'any');
    else deliver(this.latencyUs(node) + extraUs, late ? 'any' : 'in order');
    if (fate === 'repeat') deliver(2 * this.latencyUs(node), 'behind');
    if (random.chance(repeatChance))
      deliver(
        this.latencyUs(node) + random.between(settings.disorderUs[0], settings.disorderUs[1] + 1),
        // The duplicate of a request or reply never overtakes the original.
        request ? 'behind' : 'any',
      );
  }

  private selectReceivers(
    from: SimulatedConnection,
    message: Message,
    noEcho = from.noEcho,
  ): ServerSubscription[] {
    const chosen: ServerSubscription[] = [];
    const groups = new Map<string, ServerSubscription[]>();
    const consider = (subscription: ServerSubscription) => {
      if (noEcho && subscription.connection === from) return;
      if (subscription.queue === undefined) {
        chosen.push(subscription);
        return;
      }
      // A partitioned NATS cluster soon routes only to the queue members on the sender's side.
      if (this.isBlocked(from.node, subscription.connection.node)) return;
      const key = `${subscription.queue} ${subscription.subject}`;
      const group = groups.get(key);
      if (group === undefined) groups.set(key, [subscription]);
      else group.push(subscription);
    };
    for (const subscription of this.literal.get(message.subject) ?? []) consider(subscription);
    if (this.wild.size > 0) {
      const tokens = message.subject.split('.');
      for (const subscription of this.wild)
        if (matchesSubject(subscription.tokens, tokens)) consider(subscription);
    }
    for (const group of groups.values()) chosen.push(this.random.pick(group));
    return chosen;
  }

  private expectReply(reply: string): void {
    this.replySubjects.add(reply);
    if (this.replySubjects.size > networkLimits.replySubjectsMax)
      for (const oldest of this.replySubjects) {
        this.replySubjects.delete(oldest);
        break;
      }
  }

  /** Like NATS, sends an empty reply with status 503. */
  private noResponders(from: SimulatedConnection, reply: string): void {
    this.replySubjects.delete(reply);
    const message = { subject: reply, payload: EMPTY, reply: undefined, error: undefined };
    // The status comes from the server, so a connection without echo receives it too.
    for (const subscription of this.selectReceivers(from, message, false)) {
      if (subscription.connection !== from) continue;
      from.receive(this.latencyUs(from.node), 'in order', 0, () => {
        if (!subscription.open) return;
        this.trace.record(from.node, 'none', reply);
        subscription.handler({ subject: reply, payload: EMPTY, status: 503 });
      });
    }
  }

  /**
   * Answers `$SRV.PING`, `INFO` and `STATS` with the list of endpoints, which is all that tests and
   * clients read.
   */
  private answerService(message: Message): void {
    if (message.reply === undefined) return;
    const [, verb, serviceName] = message.subject.split('.');
    for (const connection of this.connections) {
      const endpoints = connection.endpoints();
      const services = new Set(endpoints.map((endpoint) => endpoint.service));
      for (const name of services) {
        if (serviceName !== undefined && serviceName !== name) continue;
        const body = {
          type: `io.nats.micro.v1.${verb?.toLowerCase()}_response`,
          name,
          id: `${connection.node}.${name}`,
          version: '0.0.0',
          endpoints: endpoints
            .filter((endpoint) => endpoint.service === name)
            .map(({ name: endpoint, subject, queue }) => ({
              name: endpoint,
              subject,
              queue_group: queue,
            })),
        };
        this.arrived(connection, {
          subject: message.reply,
          payload: new TextEncoder().encode(JSON.stringify(body)),
          reply: undefined,
          error: undefined,
        });
      }
    }
  }
}

const EMPTY = new Uint8Array(0);

export function makeSubscription(
  connection: SimulatedConnection,
  subject: string,
  handler: (delivery: Delivery) => void,
  queue: string | undefined,
  endpoint?: Endpoint,
): ServerSubscription {
  return {
    connection,
    subject,
    tokens: subject.split('.'),
    wildcard: hasWildcard(subject),
    queue,
    endpoint,
    handler,
    open: true,
  };
}
