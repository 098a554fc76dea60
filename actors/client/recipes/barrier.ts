/**
 * Barrier: clients wait until a znode is deleted (kazoo's Barrier, Curator's DistributedBarrier).
 *
 * Double barrier: a fixed number of clients start and finish together (ZooKeeper's recipe). Each
 * member creates an ephemeral znode under the path, and a `ready` znode signals that all have
 * entered.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import {
  createEphemeral,
  deleteNode,
  ensurePath,
  listChildren,
  type RecipeDeps,
  requestWithRetry,
  sessionClosedError,
} from './common.ts';

type Done = (error: MesozooError | undefined) => void;

export class Barrier {
  private readonly deps: RecipeDeps;
  private readonly path: string;

  constructor(deps: RecipeDeps, path: string) {
    this.deps = deps;
    this.path = path;
  }

  /**
   * Sets the barrier; succeeds if it is already set. It stays set until `lift`, even if this client
   * dies.
   */
  raise(done: Done): void {
    ensurePath(this.deps, this.path, done);
  }

  lift(done: () => void): void {
    deleteNode(this.deps, this.path, done);
  }

  /** Calls `passed` once the barrier znode does not exist, unless stopped first. */
  wait(passed: () => void): { stop(): void } {
    const following = this.deps.client.follow('exists', this.path, (result) => {
      // An error, such as the expiry of the session, does not show that the barrier is lifted. If
      // the client opens a new session, the watch continues there.
      if (!result.ok || result.value.kind !== 'exists' || result.value.exists) return;
      following.stop();
      passed();
    });
    return following;
  }
}

const READY = 'ready';

/** One member of a double barrier, for a single use: call `enter`, then `leave`. */
export class DoubleBarrier {
  private readonly deps: RecipeDeps;
  private readonly options: DoubleBarrierOptions;
  private following: { stop(): void } | undefined;
  private stateListener: { stop(): void } | undefined;
  /** Callback of the `enter` or `leave` in progress. */
  private done: Done | undefined;
  private hasOwnNode = false;

  constructor(deps: RecipeDeps, options: DoubleBarrierOptions) {
    this.deps = deps;
    this.options = options;
  }

  /**
   * Calls `done` when `members` members have entered, or with an error if the session ends first.
   */
  enter(done: Done): void {
    this.begin(done);
    this.createOwnNode();
  }

  /** Calls `done` when every member that entered has left or died. */
  leave(done: Done): void {
    this.begin(done);
    this.leaveOrWait();
  }

  /** Gives up the `enter` or `leave` in progress without calling back, and removes this member. */
  withdraw(): void {
    this.done = undefined;
    this.settle(undefined);
    if (!this.hasOwnNode) return;
    this.hasOwnNode = false;
    deleteNode(this.deps, this.ownPath);
    // If `ready` outlived the last member, the next group would pass the barrier without waiting.
    listChildren(this.deps, this.options.path, (names) => {
      const wasLast = names.ok && names.value.length === 1 && names.value[0] === READY;
      if (wasLast) deleteNode(this.deps, this.readyPath);
    });
  }

  private get ownPath(): string {
    return `${this.options.path}/${this.options.member}`;
  }

  private get readyPath(): string {
    return `${this.options.path}/${READY}`;
  }

  private begin(done: Done): void {
    if (this.done !== undefined)
      throw new MesozooError(
        'BAD_ARGUMENT',
        'this member is already entering or leaving the barrier',
      );
    this.done = done;
    this.stateListener = this.deps.client.onState((state) => {
      if (state === 'expired') this.settle(new MesozooError('SESSION_EXPIRED'));
      if (state === 'closed') this.settle(sessionClosedError());
    });
  }

  private createOwnNode(): void {
    createEphemeral(this.deps, { path: this.ownPath, data: '' }, (result) => {
      this.hasOwnNode = result.ok;
      // The caller has given up while the create was in flight, so the new znode must go again.
      if (this.done === undefined) this.withdraw();
      else if (result.ok) this.waitForOthers();
      else this.settle(result.error);
    });
  }

  private waitForOthers(): void {
    // Watch `ready` before counting the members, so that its creation cannot be missed.
    this.follow(this.readyPath, true, () => this.settle(undefined));
    this.members((members) => {
      if (members.length < this.options.members) return;
      requestWithRetry(this.deps, 'create', { path: this.readyPath, ephemeral: true }, (result) => {
        // Several members may find the group complete, and only the first creates `ready`.
        if (!result.ok && result.error.code !== 'NODE_EXISTS') this.settle(result.error);
      });
    });
  }

  /**
   * The lowest member leaves last and watches the highest. All others delete their znode at once
   * and watch the lowest, so each deletion wakes one member and only the last wakes all. The last
   * member also deletes `ready`, after all have started to leave and before any has finished.
   */
  private leaveOrWait(): void {
    this.members((members) => {
      const { member } = this.options;
      const lowest = members[0];
      const highest = members.at(-1);
      // The list is empty once all members, including this one, have left.
      if (lowest === undefined || highest === undefined) this.settle(undefined);
      else if (lowest === member && highest === member)
        deleteNode(this.deps, this.readyPath, () =>
          deleteNode(this.deps, this.ownPath, () => this.settle(undefined)),
        );
      else if (lowest === member) this.waitUntilGone(highest);
      else if (members.includes(member))
        deleteNode(this.deps, this.ownPath, () => {
          if (this.done !== undefined) this.waitUntilGone(lowest);
        });
      else this.waitUntilGone(lowest);
    });
  }

  private waitUntilGone(member: string): void {
    this.follow(`${this.options.path}/${member}`, false, () => this.leaveOrWait());
  }

  private members(handler: (names: readonly string[]) => void): void {
    listChildren(this.deps, this.options.path, (names) => {
      // The call was withdrawn or has ended, for example with the session, while we listed the
      // members.
      if (this.done === undefined) return;
      if (names.ok) handler(names.value.filter((name) => name !== READY).sort());
      else this.settle(names.error);
    });
  }

  private follow(path: string, shouldExist: boolean, handler: () => void): void {
    this.stopFollowing();
    const following = this.deps.client.follow('exists', path, (result) => {
      if (this.following !== following || !result.ok || result.value.kind !== 'exists') return;
      if (result.value.exists !== shouldExist) return;
      this.stopFollowing();
      handler();
    });
    this.following = following;
  }

  private stopFollowing(): void {
    this.following?.stop();
    this.following = undefined;
  }

  private settle(error: MesozooError | undefined): void {
    const { done } = this;
    this.stopFollowing();
    this.stateListener?.stop();
    this.done = undefined;
    done?.(error);
  }
}

export interface DoubleBarrierOptions {
  readonly path: string;
  /** Number of members that must enter. */
  readonly members: number;
  /** This member's name. Must be unique and must not be `ready`. */
  readonly member: string;
}
