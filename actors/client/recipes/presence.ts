/**
 * An ephemeral znode that is recreated in each new session and after any deletion (Curator's
 * PersistentNode). The agents' znodes, group membership and the service registry are built on it.
 */
import type { MesozooError } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import type { Timer } from '../../ports/actor.ts';
import { createEphemeral, deleteNode, type RecipeDeps } from './common.ts';

export interface PresenceHandlers {
  /** Called when the znode exists and belongs to this session. */
  present?(): void;
  /**
   * Called when the znode is lost or cannot be created; creation is retried. The error is
   * NODE_EXISTS while another session owns it.
   */
  absent?(error: MesozooError | undefined): void;
}

export interface PresenceOptions extends PresenceHandlers {
  /** Defaults to the open ACL. */
  readonly acl?: readonly AclEntry[];
}

const RETRY_MS = 500;

export class Presence {
  readonly path: string;
  private readonly deps: RecipeDeps;
  private readonly options: PresenceOptions;
  private readonly stateListener: { stop(): void };
  private data: string | Uint8Array;
  private following: { stop(): void } | undefined;
  private retryTimer: Timer | undefined;
  private isCreating = false;
  private isPresent = false;
  private stopped = false;
  /** Callbacks of `stop` calls made while a create was in flight. */
  private readonly stopCallbacks: (() => void)[] = [];

  /** Open the session with `reopen`. Otherwise the znode is not recreated after an expiry. */
  constructor(
    deps: RecipeDeps,
    path: string,
    data: string | Uint8Array,
    options: PresenceOptions = {},
  ) {
    this.deps = deps;
    this.path = path;
    this.data = data;
    this.options = options;
    this.stateListener = deps.client.onState((state) => {
      if (state === 'expired') this.handleLoss(undefined);
      if (state === 'connected' && !this.isPresent) this.create();
    });
    this.create();
  }

  /** Sets the data of the current znode and of any recreated one. */
  set(data: string | Uint8Array): void {
    this.data = data;
    if (!this.isPresent) return;
    this.deps.client.request('set', { path: this.path, data }, (result) => {
      // If the znode is gone, it will be recreated with the new data.
      if (!result.ok && result.error.code !== 'NO_NODE' && !this.stopped)
        this.deps.log.warn('failed to update ephemeral znode', {
          path: this.path,
          error: result.error,
        });
    });
  }

  stop(done: () => void = () => undefined): void {
    const wasPresent = this.isPresent;
    this.stopped = true;
    this.isPresent = false;
    this.stateListener.stop();
    this.following?.stop();
    this.retryTimer?.cancel();
    if (wasPresent) deleteNode(this.deps, this.path, done);
    else if (this.isCreating) this.stopCallbacks.push(done);
    else this.deps.clock.after(0, done);
  }

  private create(): void {
    this.retryTimer?.cancel();
    if (this.stopped || this.isCreating || this.isPresent) return;
    const { data } = this;
    this.isCreating = true;
    const { acl } = this.options;
    const node = { path: this.path, data, ...(acl !== undefined && { acl: [...acl] }) };
    createEphemeral(this.deps, node, (result) => {
      this.isCreating = false;
      if (this.stopped) {
        const stopped = () => {
          for (const done of this.stopCallbacks.splice(0)) done();
        };
        if (result.ok) deleteNode(this.deps, this.path, stopped);
        else stopped();
      } else if (result.ok) {
        this.isPresent = true;
        // `set` was called while the create was in flight.
        if (data !== this.data) this.set(this.data);
        this.follow();
        this.options.present?.();
      } else {
        this.options.absent?.(result.error);
        this.retry();
      }
    });
  }

  /**
   * Polls, because the znode may belong to our previous session and disappear when that expires.
   */
  private retry(): void {
    const { state } = this.deps.client;
    // Without a session a create cannot succeed. The next `connected` starts one.
    if (state === 'closed' || state === 'expired') return;
    this.retryTimer = this.deps.clock.after(RETRY_MS, () => this.create());
  }

  private follow(): void {
    this.following?.stop();
    const following = this.deps.client.follow('exists', this.path, (result) => {
      if (this.following !== following || !this.isPresent) return;
      if (!result.ok || result.value.kind !== 'exists' || result.value.exists) return;
      this.handleLoss(undefined);
      this.create();
    });
    this.following = following;
  }

  private handleLoss(error: MesozooError | undefined): void {
    if (!this.isPresent) return;
    this.isPresent = false;
    this.following?.stop();
    this.options.absent?.(error);
  }
}
