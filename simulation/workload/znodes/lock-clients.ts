/** The two kinds of clients that contend for a lock: with our recipes, and as Curator does. */
import type { ContenderHandle } from '#actors/client/recipes/contender.ts';
import type { ContenderFactory } from '#actors/client/recipes/lock.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import type { Actor } from '#actors/ports/actor.ts';
import { CLUSTER } from '../../nodes/node.ts';
import type { Reply, Request } from '../../records/znode-history.ts';
import type { SessionOptions } from './api-session.ts';
import { create, write } from './requests.ts';
import type { SharedValues } from './shared-values.ts';
import { ZookeeperSession } from './zookeeper-session.ts';

export const LOCK_PATH = '/lock';
const POLL_MS = 100;
const UUID_LENGTH = 36;
const SEQUENCE_DIGITS = 10;

export interface LockClientOptions extends SessionOptions {
  readonly readEveryMs: number | undefined;
  /** Other recipes that our client uses in the same session. */
  readonly values: SharedValues | undefined;
  readonly acquired: (token: number) => void;
  readonly isIssuing: () => boolean;
  readonly shouldContend: () => boolean;
}

export abstract class LockClient implements Actor {
  protected readonly options: LockClientOptions;
  /** Set from the acquisition until the lock is released or reported lost. */
  holding: { readonly untilMs: number } | undefined;

  constructor(options: LockClientOptions) {
    this.options = options;
  }

  /** Whether the documents let the application rely on the lock now. */
  abstract readonly isHolder: boolean;
  abstract readonly coord: string | undefined;
  protected abstract connect(): void;
  protected abstract read(): void;
  protected abstract release(): void;

  start(): void {
    this.connect();
    this.readRepeatedly();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    done();
  }

  protected hold(token: number): void {
    const { random, timeoutMs, ports, isIssuing, acquired } = this.options;
    // Often hold the lock long enough to be partitioned and succeeded by another client.
    const holdMs = random.chance(0.5) ? random.between(10, 500) : 5 * timeoutMs;
    const holding = { untilMs: ports.clock.monotonicMs() + holdMs };
    this.holding = holding;
    if (this.isHolder) acquired(token);
    const poll = () => {
      if (this.holding !== holding) return;
      if (isIssuing() && ports.clock.monotonicMs() < holding.untilMs)
        ports.clock.after(POLL_MS, poll);
      else {
        this.holding = undefined;
        this.release();
      }
    };
    poll();
  }

  private readRepeatedly(): void {
    const { readEveryMs, ports } = this.options;
    if (readEveryMs === undefined) return;
    this.read();
    ports.clock.after(readEveryMs, () => this.readRepeatedly());
  }
}

export class RecipeLockClient extends LockClient {
  private readonly client: SessionClient;
  private readonly recipe: ContenderFactory;
  private contender: ContenderHandle | undefined;

  constructor(options: LockClientOptions, recipe: ContenderFactory) {
    super(options);
    const { ports, timeoutMs, name } = options;
    this.recipe = recipe;
    this.client = new SessionClient(ports, {
      cluster: CLUSTER,
      timeoutMs,
      reopen: true,
      inspectionId: name,
    });
  }

  /** A paused process cannot be notified, but `isHolding` must be right when it continues. */
  get isHolder(): boolean {
    return (
      this.holding !== undefined && (!this.options.lifetime.isPaused || this.contender!.isHolding)
    );
  }

  get coord(): string | undefined {
    const { member } = this.client;
    return member === undefined ? undefined : `coord${member}`;
  }

  protected connect(): void {
    const { ports, values, isIssuing } = this.options;
    this.client.open();
    values?.use({ client: this.client, ...ports }, isIssuing);
    this.contend();
  }

  protected read(): void {
    this.client.request('exists', { path: LOCK_PATH }, () => undefined);
  }

  protected release(): void {
    this.contender!.leave(() => this.contendLater());
  }

  private contend(): void {
    const { ports, random } = this.options;
    // Some contenders give up, as `tryAcquire` does, even before their znode exists.
    const patienceMs = random.pick([5, 1000]) * random.next();
    const timer = random.chance(0.2)
      ? ports.clock.after(patienceMs, () => this.release())
      : undefined;
    this.contender = this.recipe(
      { client: this.client, ...ports },
      {
        onAcquired: ({ token }) => {
          timer?.cancel();
          this.hold(token);
        },
        onLost: () => {
          timer?.cancel();
          this.holding = undefined;
          this.contendLater();
        },
      },
    );
  }

  private contendLater(): void {
    const { ports, random, shouldContend } = this.options;
    ports.clock.after(random.between(0, 300), () => {
      if (shouldContend()) this.contend();
    });
  }
}

/** Takes the lock exclusively, and stops using it while it is disconnected. */
export class ZookeeperLockClient extends LockClient {
  private readonly session: ZookeeperSession;
  private readonly kind: string;
  private isReleasing = false;
  /** Counts the looks at the queue. Replies that belong to an earlier one are ignored. */
  private round = 0;

  /** `kind` is the part of a znode's name by which the recipe knows its contenders. */
  constructor(options: LockClientOptions, kind: string) {
    super(options);
    this.kind = kind;
    this.session = new ZookeeperSession(options);
  }

  /** Bytes that the network has delayed, or that a paused client reads late, promise nothing. */
  get isHolder(): boolean {
    return (
      this.holding !== undefined &&
      this.options.world.nowMs < this.session.connection.trustedUntilMs
    );
  }

  get coord(): string {
    return this.session.connection.server;
  }

  protected connect(): void {
    this.session.watcher = (event) => {
      if (event === 'disconnected') this.holding = undefined;
      else if (this.holding === undefined) this.checkQueue();
    };
    this.session.start();
  }

  protected read(): void {
    if (this.session.isReady) this.session.send({ kind: 'exists', path: LOCK_PATH });
  }

  protected release(): void {
    this.isReleasing = true;
    this.checkQueue();
  }

  private checkQueue(): void {
    this.round++;
    this.send({ kind: 'children', path: LOCK_PATH }, ({ values }) => {
      const getSequence = (name: string) => Number(name.slice(-SEQUENCE_DIGITS));
      const queue = values?.[0]?.names?.toSorted(
        (one, other) => getSequence(one) - getSequence(other),
      );
      if (queue === undefined) this.send(write(create(LOCK_PATH)));
      else this.advance(queue.map((name) => `${LOCK_PATH}/${name}`));
    });
  }

  private advance(queue: readonly string[]): void {
    // The prefix finds the znode of a create whose reply was lost.
    const prefix = `${LOCK_PATH}/_c_${this.session.history.id.padEnd(UUID_LENGTH, '0')}-${this.kind}`;
    const index = queue.findIndex((path) => path.startsWith(prefix));
    if (index === -1) {
      this.isReleasing = false;
      if (this.options.shouldContend())
        this.send(write(create(prefix, { ephemeral: true, sequential: true })));
    } else if (this.isReleasing)
      this.send(write({ kind: 'delete', path: queue[index]!, version: -1 }));
    else
      this.send(
        { kind: 'get', path: queue[Math.max(0, index - 1)]!, watch: index > 0 },
        ({ values }) => {
          if (values === undefined) this.checkQueue();
          else if (index === 0) this.hold(values[0]!.stat!.czxid);
        },
      );
  }

  private send(request: Request, done: (reply: Reply) => void = () => this.checkQueue()): void {
    const { round } = this;
    this.session.send(request, (reply) => {
      if (round === this.round && !reply.isIndefinite) done(reply);
    });
  }
}
