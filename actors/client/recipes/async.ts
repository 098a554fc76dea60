/**
 * Promise-based wrappers around the recipes; they add no logic. Promises reject with a
 * MesozooError, or with the reason of the abort signal that was passed in.
 */
import type { z } from 'zod';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { Zxid } from '#protocol/core/ids.ts';
import type { Ports } from '../../ports/actor.ts';
import type { ElectionOptions, Result } from '../contract.ts';
import type { CoordSession } from '../session/async.ts';
import { Barrier, DoubleBarrier, type DoubleBarrierOptions } from './barrier.ts';
import { CachedTree, type CachedTreeOptions, type CacheEvent } from './cached-tree.ts';
import type { RecipeDeps } from './common.ts';
import { Counter } from './counter.ts';
import { createElection } from './election.ts';
import { joinGroup, watchGroup } from './group.ts';
import { type ContenderFactory, createLock, createReadLock, createWriteLock } from './lock.ts';
import type { PresenceHandlers } from './presence.ts';
import { Queue } from './queue.ts';
import { createSemaphore } from './semaphore.ts';
import { discover, Registration, type ServiceInstance } from './services.ts';
import { type ConfigHandlers, SharedConfig } from './shared-config.ts';

/**
 * An acquired lock, semaphore lease or leadership. Valid until `release` is called or `lost` is
 * aborted.
 */
export interface Lease {
  readonly path: string;
  /** Fencing token: later holders of the same lock have greater ones. */
  readonly token: Zxid;
  /**
   * Aborted as soon as the lease is lost or may be lost, with the cause as its reason. Not aborted
   * by `release`.
   */
  readonly lost: AbortSignal;
  /** Self-fencing check: true if the lease is held and the session cannot have expired yet. */
  isHeld(): boolean;
  release(): Promise<void>;
}

export interface Acquirable {
  /** Waits until acquired, or until the signal is aborted. */
  acquire(options?: { readonly signal?: AbortSignal }): Promise<Lease>;
  /** Resolves to undefined if not acquired within `waitMs`. */
  tryAcquire(waitMs: number): Promise<Lease | undefined>;
}

export type Recipes = ReturnType<typeof createRecipes>;

export function createRecipes(
  ports: Pick<Ports, 'clock' | 'random' | 'log'>,
  session: Pick<CoordSession, 'client'>,
) {
  const { clock, random, log } = ports;
  const { client } = session;
  const deps: RecipeDeps = { client, clock, random, log };
  const acquirable = (factory: ContenderFactory) => toAcquirable(deps, factory);
  return {
    lock: (path: string, data?: string) => acquirable(createLock(path, data)),
    readLock: (path: string, data?: string) => acquirable(createReadLock(path, data)),
    writeLock: (path: string, data?: string) => acquirable(createWriteLock(path, data)),
    semaphore: (path: string, leases: number, data?: string) =>
      acquirable(createSemaphore(path, leases, data)),
    election: (options: ElectionOptions, data?: string | Uint8Array) =>
      acquirable(createElection(options, data)),
    counter: (path: string) => {
      const counter = new Counter(deps, path);
      return {
        get: () => awaitResult<number>((done) => counter.get(done)),
        add: (delta: number) => awaitResult<number>((done) => counter.add(delta, done)),
      };
    },
    barrier: (path: string) => {
      const barrier = new Barrier(deps, path);
      return {
        raise: () => awaitCompletion((done) => barrier.raise(done)),
        lift: () => new Promise<void>((resolve) => barrier.lift(resolve)),
        wait: (options: { readonly signal?: AbortSignal } = {}) =>
          awaitAbortable<void>((resolve) => barrier.wait(() => resolve(undefined)), options.signal),
      };
    },
    doubleBarrier: (options: DoubleBarrierOptions) => {
      const barrier = new DoubleBarrier(deps, options);
      return {
        enter: () => awaitCompletion((done) => barrier.enter(done)),
        leave: () => awaitCompletion((done) => barrier.leave(done)),
      };
    },
    queue: (path: string) => {
      const queue = new Queue(deps, path);
      return {
        put: (data: string | Uint8Array, options: { readonly priority?: number } = {}) =>
          awaitCompletion((done) => queue.put(data, done, options.priority)),
        poll: () => awaitResult<Uint8Array | undefined>((done) => queue.poll(done)),
        take: () => awaitResult<Uint8Array>((done) => queue.take(done)),
      };
    },
    group: (path: string) => ({
      join: (
        member: { readonly name: string; readonly data?: string | Uint8Array },
        handlers?: PresenceHandlers,
      ) => joinGroup(deps, path, member, handlers),
      watch: (handler: (members: ReadonlyMap<string, Uint8Array>) => void) =>
        watchGroup(client, path, handler),
    }),
    /** Resolves once the initial contents have been loaded. */
    cachedTree: (
      options: CachedTreeOptions,
      handler: (event: CacheEvent) => void = () => undefined,
    ) =>
      new Promise<CachedTree>((resolve) => {
        const tree: CachedTree = new CachedTree(client, options, (event) => {
          handler(event);
          if (event.type === 'ready') resolve(tree);
        });
      }),
    register: (service: string, instance: ServiceInstance, handlers?: PresenceHandlers) =>
      new Registration(deps, service, instance, handlers),
    discover: (service: string, handler: (instances: readonly ServiceInstance[]) => void) =>
      discover(client, service, handler),
    config: <Schema extends z.ZodType>(path: string, schema: Schema) => {
      const config = new SharedConfig(deps, path, schema);
      return {
        watch: (handlers: ConfigHandlers<z.output<Schema>>) => config.watch(handlers),
        set: (value: z.input<Schema>, options: { readonly version?: number } = {}) =>
          awaitResult<number>((done) => config.set(value, done, options.version)),
      };
    },
  };
}

function toAcquirable(deps: RecipeDeps, factory: ContenderFactory): Acquirable {
  return {
    acquire: ({ signal } = {}) => acquire(deps, factory, signal),
    tryAcquire: (waitMs) => {
      const abort = new AbortController();
      const timer = deps.clock.after(waitMs, () => abort.abort(abort));
      return acquire(deps, factory, abort.signal)
        .catch((error) => {
          if (error !== abort) throw error;
          return undefined;
        })
        .finally(() => timer.cancel());
    },
  };
}

function acquire(
  deps: RecipeDeps,
  factory: ContenderFactory,
  signal?: AbortSignal,
): Promise<Lease> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason);
      return;
    }
    const lost = new AbortController();
    // Rejects immediately. The contender's znode is deleted as soon as the quorum is reachable.
    const abort = () => {
      contender.leave();
      reject(signal?.reason);
    };
    const contender = factory(deps, {
      onAcquired: ({ path, token }) => {
        signal?.removeEventListener('abort', abort);
        resolve({
          path,
          token,
          lost: lost.signal,
          isHeld: () => contender.isHolding,
          release: () => new Promise((released) => contender.leave(released)),
        });
      },
      onLost: (error) => {
        signal?.removeEventListener('abort', abort);
        reject(error);
        lost.abort(error);
      },
    });
    signal?.addEventListener('abort', abort);
  });
}

function awaitResult<Value>(
  start: (done: (result: Result<Value>) => void) => void,
): Promise<Value> {
  return new Promise((resolve, reject) =>
    start((result) => (result.ok ? resolve(result.value) : reject(result.error))),
  );
}

function awaitCompletion(
  start: (done: (error: MesozooError | undefined) => void) => void,
): Promise<void> {
  return new Promise((resolve, reject) =>
    start((error) => (error === undefined ? resolve() : reject(error))),
  );
}

function awaitAbortable<Value>(
  begin: (resolve: (value: Value) => void) => { stop(): void },
  signal: AbortSignal | undefined,
): Promise<Value> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason);
      return;
    }
    const stop = () => {
      waiting.stop();
      reject(signal?.reason);
    };
    const waiting = begin((value) => {
      signal?.removeEventListener('abort', stop);
      resolve(value);
    });
    signal?.addEventListener('abort', stop);
  });
}
