/**
 * A client's connection to a simulated NATS server; it implements the Transport port. Messages
 * travel in order. A broken connection loses the messages in flight, reconnects indefinitely and
 * resubscribes.
 */
import type {
  Delivery,
  Endpoint,
  PublishOptions,
  Subscription,
  Transport,
} from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { CrashKind, Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import {
  type Message,
  makeSubscription,
  type ServerSubscription,
  type SimulatedServer,
} from './server.ts';
import { isForeign, networkLimits } from './settings.ts';

/** `behind`: delivered after earlier messages, but later messages do not wait for it. */
export type Order = 'in order' | 'behind' | 'any';

export type Sent =
  | { readonly kind: 'publish'; readonly message: Message }
  | { readonly kind: 'subscribe'; readonly subscription: ServerSubscription }
  | { readonly kind: 'unsubscribe'; readonly subscription: ServerSubscription }
  | { readonly kind: 'drain'; readonly subscription: ServerSubscription };

/** Actors set no `Nats-Msg-Id`, but the clients in tests do. */
export type SimulatedPublishOptions = PublishOptions & { readonly messageId?: string | undefined };

export class SimulatedConnection implements Transport {
  readonly inbox: string;
  /** The time of its creation or latest reconnection. */
  connectedAtUs: number;
  readonly node: string;
  /** The host of its current or latest server, and the hosts of all servers that it knows. */
  host: number;
  protected readonly hosts: readonly number[];
  /** The next reconnection tries this server first. */
  protected preferredHost: number | undefined;
  /** The connection does not receive its own messages. */
  readonly noEcho: boolean;
  maxPayloadBytes: number;
  protected readonly server: SimulatedServer;
  protected readonly lifetime: Lifetime;
  private readonly random: SeededRandom;
  private readonly subscriptions = new Set<ServerSubscription>();
  /** The subscriptions that the server has registered. */
  readonly registered = new Set<ServerSubscription>();
  /**
   * Subscriptions that only receive messages already in flight, with their completion callbacks.
   */
  private readonly draining = new Map<ServerSubscription, () => void>();
  private readonly connectionHandlers: ((connected: boolean) => void)[] = [];
  /**
   * The client's and the server's view of the connection differ for a while after a silent break.
   */
  private clientConnected = true;
  private serverConnected = true;
  /** Incremented when the connection breaks, which invalidates all messages in flight. */
  private generation = 0;
  /**
   * Arrival time of the last message sent. Must be an integer, or rounding could reorder messages.
   */
  private outgoingFreeUs = 0;
  private incomingFreeUs = 0;
  /**
   * The process stopped gracefully. After a crash, messages that would arrive after `outgoingEndUs`
   * are lost.
   */
  private isDrained = false;
  private outgoingEndUs = Number.POSITIVE_INFINITY;
  private offline: Message[] = [];
  /** The connection is broken and drops everything, although neither side may have noticed. */
  private isBroken = false;
  /** Bytes that the server has sent since the client last read. */
  private unreadBytes = 0;

  constructor(
    server: SimulatedServer,
    lifetime: Lifetime,
    options: {
      readonly node: string;
      readonly inbox: string;
      readonly noEcho?: boolean;
      readonly hosts?: readonly number[];
    },
  ) {
    this.server = server;
    this.lifetime = lifetime;
    this.node = options.node;
    this.inbox = options.inbox;
    this.noEcho = options.noEcho ?? false;
    this.maxPayloadBytes = server.maxPayloadBytes;
    this.random = server.random;
    this.connectedAtUs = server.scheduler.nowUs;
    this.hosts = options.hosts ?? server.listHosts(this.node);
    this.host = this.pickHost() ?? this.hosts[0]!;
    server.attach(this);
    if (!server.routes.isUp(this.host)) {
      this.clientConnected = false;
      this.serverConnected = false;
    }
    lifetime.onDeath((death) => this.onDeath(death));
  }

  // ── Transport ───────────────────────────────────────────────────────────────────────────────────────────────

  publish(subject: string, payload: Uint8Array, options: SimulatedPublishOptions = {}): void {
    if (payload.length > this.maxPayloadBytes)
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `payload of ${payload.length} bytes to ${subject} exceeds the limit of ${this.maxPayloadBytes}`,
      );
    if (!this.lifetime.mayCall()) return;
    const message: Message = {
      subject,
      payload: new Uint8Array(payload),
      reply: options.reply,
      error: options.error,
      messageId: options.messageId,
      trace: options.trace,
      sender: options.sender,
    };
    if (!isForeign(this.node)) this.server.onSent?.(this.node, message);
    if (this.clientConnected) this.send({ kind: 'publish', message });
    else if (
      this.offline.length < networkLimits.offlineMessages &&
      !this.random.chance(this.server.settings.offlineLossChance)
    )
      this.offline.push(message);
  }

  subscribe(
    subject: string,
    handler: (delivery: Delivery) => void,
    options: { queue?: string } = {},
  ): Subscription {
    return this.add(makeSubscription(this, subject, handler, options.queue));
  }

  serve(endpoint: Endpoint, handler: (delivery: Delivery) => void): Subscription {
    return this.add(makeSubscription(this, endpoint.subject, handler, endpoint.queue, endpoint));
  }

  isConnected(): boolean {
    return this.clientConnected;
  }

  onConnection(handler: (connected: boolean) => void): void {
    this.connectionHandlers.push(handler);
  }

  endpoints(): readonly Endpoint[] {
    return [...this.registered].flatMap((subscription) => subscription.endpoint ?? []);
  }

  // ── For the server and the faults ───────────────────────────────────────────────────────────────────────────

  /** Calls `run` in the process after the delay, unless the connection breaks first. */
  receive(delayUs: number, order: Order, bytes: number, run: () => void): void {
    if (!this.serverConnected) return;
    this.unreadBytes = this.isRead() ? 0 : this.unreadBytes + bytes;
    if (this.unreadBytes > networkLimits.socketBytes) this.closeUnlessRead();
    if (this.isBroken) return;
    const { scheduler } = this.server;
    let atUs = Math.round(scheduler.nowUs + delayUs);
    if (order !== 'any') atUs = Math.max(atUs, this.incomingFreeUs);
    if (order === 'in order') this.incomingFreeUs = atUs;
    const generation = this.generation;
    scheduler.after(atUs - scheduler.nowUs, () => {
      if (generation === this.generation) this.lifetime.input(run);
    });
  }

  /**
   * Breaks the connection. `clean`: both sides notice at once. `by server`: the process notices
   * when it next runs. `silent`: neither side notices for a while, and messages are lost.
   */
  sever(how: 'clean' | 'by server' | 'silent'): void {
    if (!this.lifetime.isAlive || (!this.clientConnected && !this.serverConnected)) return;
    this.generation++;
    this.server.trace.record(this.node, 'cut', how);
    const broken = this.generation;
    const { scheduler } = this.server;
    const noticeMs = how === 'silent' ? this.random.between(100, networkLimits.staleMs) : 0;
    const serverNoticeMs = how === 'silent' ? networkLimits.serverStaleMs : 0;
    this.isBroken = true;
    scheduler.after(serverNoticeMs * 1000, () => {
      if (broken === this.generation) this.unregister();
    });
    scheduler.after(noticeMs * 1000 + this.random.below(2000), () =>
      this.lifetime.input(() => {
        if (broken !== this.generation) return;
        this.noticeBreak();
        this.reconnectSoon();
      }),
    );
  }

  /** Guarantees that all messages sent so far reach the server, even if the process exits. */
  drain(): void {
    this.isDrained = true;
  }

  reconnectSoon(): void {
    if (!this.lifetime.isAlive || this.clientConnected || this.pickHost() === undefined) return;
    const broken = this.generation;
    this.server.scheduler.after(this.random.between(20_000, 1_000_000), () =>
      this.lifetime.input(() => {
        if (broken !== this.generation || this.clientConnected) return;
        const host = this.pickHost();
        if (host !== undefined) this.reconnect(host);
      }),
    );
  }

  // ── Inside ──────────────────────────────────────────────────────────────────────────────────────────────────

  /** Breaks the connection for both sides at once, until `reconnect`. */
  protected disconnect(): void {
    this.generation++;
    this.unregister();
    this.noticeBreak();
  }

  /** Returns undefined if all of its servers are down. */
  private pickHost(): number | undefined {
    const up = this.hosts.filter((host) => this.server.routes.isUp(host));
    if (up.length <= 1) return up[0];
    return up.find((host) => host === this.preferredHost) ?? this.random.pick(up);
  }

  private noticeBreak(): void {
    this.clientConnected = false;
    for (const subscription of [...this.draining.keys()]) this.finishDrain(subscription);
    for (const handler of this.connectionHandlers) handler(false);
  }

  protected reconnect(host = this.host): void {
    this.unregister();
    this.host = host;
    this.preferredHost = undefined;
    this.generation++;
    this.isBroken = false;
    this.clientConnected = true;
    this.serverConnected = true;
    this.connectedAtUs = this.server.scheduler.nowUs;
    this.server.trace.record(this.node, 'reconnected');
    for (const subscription of this.subscriptions) this.send({ kind: 'subscribe', subscription });
    const offline = this.offline;
    this.offline = [];
    for (const message of offline) this.send({ kind: 'publish', message });
    for (const handler of this.connectionHandlers) handler(true);
  }

  private add(subscription: ServerSubscription): Subscription {
    if (!this.lifetime.mayCall()) return { unsubscribe: () => undefined, drain: () => undefined };
    this.subscriptions.add(subscription);
    this.send({ kind: 'subscribe', subscription });
    return {
      unsubscribe: () => {
        if (!this.lifetime.mayCall()) return;
        subscription.open = false;
        this.draining.delete(subscription);
        this.subscriptions.delete(subscription);
        this.send({ kind: 'unsubscribe', subscription });
      },
      drain: (finishDrain) => {
        if (!this.lifetime.mayCall()) return;
        this.draining.set(subscription, finishDrain);
        this.subscriptions.delete(subscription);
        if (this.clientConnected) this.send({ kind: 'drain', subscription });
        else
          this.server.scheduler.after(0, () =>
            this.lifetime.input(() => this.finishDrain(subscription)),
          );
      },
    };
  }

  isRead(): boolean {
    return this.lifetime.isAlive && !this.lifetime.isPaused && !this.isBroken;
  }

  /**
   * NATS' slow consumer handling: closes the connection if the client has not read by the write
   * deadline.
   */
  private closeUnlessRead(): void {
    this.unreadBytes = 0;
    const { scheduler, trace } = this.server;
    const { generation } = this;
    scheduler.after(networkLimits.writeDeadlineMs * 1000, () => {
      if (generation !== this.generation || this.isRead()) return;
      trace.record(this.node, 'slow consumer');
      if (this.lifetime.isPaused && !this.isBroken) this.sever('by server');
      else this.unregister();
    });
  }

  private finishDrain(subscription: ServerSubscription): void {
    const onDrained = this.draining.get(subscription);
    if (onDrained === undefined) return;
    this.draining.delete(subscription);
    subscription.open = false;
    onDrained();
  }

  protected send(sent: Sent): void {
    if (!this.clientConnected || this.isBroken) return;
    const { scheduler } = this.server;
    const atUs = Math.max(
      Math.round(scheduler.nowUs + this.server.latencyUs(this.node)),
      this.outgoingFreeUs,
    );
    this.outgoingFreeUs = atUs;
    const generation = this.generation;
    scheduler.after(atUs - scheduler.nowUs, () => {
      if (generation !== this.generation || scheduler.nowUs > this.outgoingEndUs) return;
      this.arrive(sent);
    });
  }

  protected arrive(sent: Sent): void {
    switch (sent.kind) {
      case 'publish':
        this.server.arrived(this, sent.message);
        return;
      case 'subscribe':
        this.server.addSubscription(sent.subscription);
        return;
      case 'unsubscribe':
        this.server.removeSubscription(sent.subscription);
        return;
      case 'drain':
        this.server.removeSubscription(sent.subscription);
        // The confirmation arrives after all messages that the server has already sent.
        this.receive(this.server.latencyUs(this.node), 'in order', 0, () =>
          this.finishDrain(sent.subscription),
        );
        return;
      default:
        throw new TypeError(`unknown: ${JSON.stringify(sent satisfies never)}`);
    }
  }

  /** Removes all subscriptions of this connection from the server. */
  unregister(): void {
    this.serverConnected = false;
    for (const subscription of [...this.registered]) this.server.removeSubscription(subscription);
  }

  /**
   * On a crash the last messages sent may be lost, and the server notices either at once or only by
   * missed pings.
   */
  private onDeath(death: CrashKind): void {
    const { scheduler, settings } = this.server;
    if (!this.isDrained)
      this.outgoingEndUs = this.random.between(
        scheduler.nowUs,
        Math.max(scheduler.nowUs, this.outgoingFreeUs) + 1,
      );
    const isNoticed = this.random.chance(settings.deathNoticeChance[death]);
    const noticeMs = isNoticed ? 0.5 : networkLimits.serverStaleMs;
    scheduler.after(noticeMs * 1000, () => {
      this.unregister();
      this.server.detach(this);
    });
  }

  /** Called when the host is up again: it resets the connection of the dead process. */
  unregisterIfDead(): void {
    if (!this.lifetime.isAlive) this.unregister();
  }
}
