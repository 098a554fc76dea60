/**
 * Simulated NATS, with wildcard subjects, queue groups, "no responders" replies and network faults.
 * It is one server, unless `routes` is given more hosts.
 *
 * Messages from one publisher to one subscriber stay in order while both are connected,
 * except on subjects whose protocol tolerates reordering (`isUnreliable`).
 */
import type { Delivery, Endpoint } from '#actors/ports/actor.ts';
import type { ErrorBody } from '#protocol/core/errors.ts';
import { OWN_PAYLOAD_BYTES } from '#protocol/nats/payload-sizes.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Scheduler } from '../core/scheduler.ts';
import type { Trace } from '../core/trace.ts';
import type { Order, SimulatedConnection } from './connection.ts';
import { Routes } from './routes.ts';
import { buildServiceReplies } from './service-discovery.ts';
import {
  GOOD_NETWORK,
  isForeign,
  mayMeet,
  type NetworkSettings,
  networkLimits,
} from './settings.ts';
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

/** A subscription, and the host on which the sender's server believes it to be. */
type Receiver = readonly [subscription: ServerSubscription, host: number];

export interface Message {
  readonly subject: string;
  readonly payload: Uint8Array;
  readonly reply: string | undefined;
  readonly error: ErrorBody | undefined;
  readonly messageId?: string | undefined;
  readonly trace?: TraceContext | undefined;
  readonly sender?: string | undefined;
}

export type Fate =
  | 'deliver'
  | 'lose'
  | 'repeat'
  | {
      readonly delayMs: number;
      /** The original arrives on time. */
      readonly isCopy?: true;
    };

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
  /** A change applies to the connections that are opened afterwards. */
  maxPayloadBytes: number;
  readonly routes: Routes<ServerSubscription>;
  settings: NetworkSettings = GOOD_NETWORK;
  /** Returns the hosts to whose servers a node can connect. */
  listHosts: (node: string) => readonly number[] = () => this.routes.hosts;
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

  constructor(options: ServerOptions) {
    this.scheduler = options.scheduler;
    this.random = options.random;
    this.trace = options.trace;
    this.maxPayloadBytes = options.maxPayloadBytes ?? OWN_PAYLOAD_BYTES;
    this.isUnreliable = options.isUnreliable ?? (() => false);
    this.describe = options.describe ?? (() => '');
    this.routes = new Routes({
      ...options,
      listInterest: (host) => this.listConnections(host).flatMap((each) => [...each.registered]),
    });
  }

  /** Hooks for checkers: called when a process sends a message and when one receives it. */
  onSent: ((from: string, message: Message) => void) | undefined;
  /** By sender: decides at the moment of arrival whether a node gets a message. */
  readonly arrivalFilters = new Map<string, (to: string) => boolean>();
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

  /** Removes all partitions, cuts of routes and extra delays. */
  healPartitions(): void {
    this.blocked.clear();
    this.routes.repairAll();
    this.delayedUs.clear();
  }

  /** Adds latency to every message from and to the node; 0 removes it. */
  delay(node: string, extraUs: number): void {
    this.delayedUs.set(node, extraUs);
  }

  isBlocked(from: string, to: string): boolean {
    return this.blocked.size > 0 && this.blocked.has(`${from}>${to}`);
  }

  /** Stops servers: their connections break, and the messages in flight on those are lost. */
  stop(hosts = this.routes.hosts, { isSilent = false } = {}): void {
    for (const host of hosts.filter((each) => this.routes.isUp(each))) {
      this.routes.onServerStopped(host, isSilent);
      for (const connection of this.listConnections(host)) {
        connection.sever(isSilent ? 'silent' : 'by server');
        connection.unregister();
      }
    }
  }

  start(hosts = this.routes.hosts): void {
    const stopped = hosts.filter((host) => !this.routes.isUp(host));
    if (stopped.length === 0) return;
    for (const host of stopped) this.routes.onServerStarted(host);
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
    if (!isPublishable(message.subject) || !this.routes.isUp(from.host)) return;
    if (message.subject.startsWith('$SRV.')) {
      this.answerService(from, message);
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
    const [lowUs, highUs] = this.settings.latencyUs;
    for (const [subscription, host] of receivers) {
      const { connection } = subscription;
      if (host === from.host) this.forward(from, subscription, message, unreliable, request);
      else
        this.routes.cross(from.host, host, this.random.between(lowUs, highUs), () => {
          if (connection.host === host && connection.registered.has(subscription))
            this.forward(from, subscription, message, unreliable, request);
        });
    }
  }

  // ── Inside ──────────────────────────────────────────────────────────────────────────────────────────────────

  private listConnections(host: number): SimulatedConnection[] {
    return [...this.connections].filter((connection) => connection.host === host);
  }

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
        if (!subscription.open || this.arrivalFilters.get(from.node)?.(node) === false) return;
        this.delivered++;
        this.trace.record(
          subscription.connection.node,
          'got',
          message.subject,
          message.payload,
          () => `from ${from.node} ${this.describe(message)}`,
        );
        if (!isForeign(from.node) && !isForeign(node))
          this.onDelivered?.(node, message, subscription.queue);
        subscription.handler({
          subject: message.subject,
          payload: message.payload,
          ...(message.reply !== undefined && { reply: message.reply }),
          ...(message.messageId !== undefined && { messageId: message.messageId }),
          ...(message.trace !== undefined && { trace: message.trace }),
          ...(message.sender !== undefined && { sender: message.sender }),
        });
      });
    const extraUs = late ? random.between(settings.disorderUs[0], settings.disorderUs[1]) : 0;
    if (typeof fate === 'object') deliver(this.latencyUs(node) + fate.delayMs * 1000, 'any');
    if (typeof fate !== 'object' || fate.isCopy)
      deliver(this.latencyUs(node) + extraUs, late ? 'any' : 'in order');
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
  ): Receiver[] {
    const chosen: Receiver[] = [];
    const groups = new Map<string, Receiver[]>();
    const add = (subscription: ServerSubscription, host: number) => {
      if (noEcho && subscription.connection === from) return;
      if (!mayMeet(from.node, subscription.connection.node)) return;
      if (subscription.queue === undefined) {
        chosen.push([subscription, host]);
        return;
      }
      // A partitioned NATS cluster soon routes only to the queue members on the sender's side.
      if (this.isBlocked(from.node, subscription.connection.node)) return;
      const key = `${subscription.queue} ${subscription.subject}`;
      const group = groups.get(key);
      if (group === undefined) groups.set(key, [[subscription, host]]);
      else group.push([subscription, host]);
    };
    const consider = (subscription: ServerSubscription) => {
      const { host } = subscription.connection;
      if (this.routes.isOpen(from.host, host)) add(subscription, host);
    };
    for (const subscription of this.literal.get(message.subject) ?? []) consider(subscription);
    const tokens = message.subject.split('.');
    for (const subscription of this.wild)
      if (matchesSubject(subscription.tokens, tokens)) consider(subscription);
    this.routes.visitStaleInterest(from.host, (subscription, host) => {
      if (matchesSubject(subscription.tokens, tokens)) add(subscription, host);
    });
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
    for (const [subscription, host] of this.selectReceivers(from, message, false)) {
      if (subscription.connection !== from || host !== from.host) continue;
      from.receive(this.latencyUs(from.node), 'in order', 0, () => {
        if (!subscription.open) return;
        this.trace.record(from.node, 'none', reply);
        subscription.handler({ subject: reply, payload: EMPTY, status: 503 });
      });
    }
  }

  private answerService(from: SimulatedConnection, { subject, reply }: Message): void {
    if (reply === undefined) return;
    for (const connection of this.connections) {
      if (!connection.isRead() || !this.routes.isOpen(from.host, connection.host)) continue;
      if (this.isBlocked(from.node, connection.node)) continue;
      for (const payload of buildServiceReplies(subject, connection.node, connection.endpoints()))
        this.arrived(connection, { subject: reply, payload, reply: undefined, error: undefined });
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
