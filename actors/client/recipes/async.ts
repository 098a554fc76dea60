/**
 * Promise-based wrappers around the recipes. Promises reject with a MesozooError, or as `Abortable`
 * describes. A signal also stops the watch or the membership that its call has started.
 */
import { AbortedError, type MesozooError, toIndefinite } from '#protocol/core/errors.ts';
import type { Zxid } from '#protocol/core/ids.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import {
  type Abortable,
  awaitAbortable,
  awaitWrite,
  listenForAbort,
  stopOnAbort,
} from '../abort.ts';
import type { CoordClient, ElectionOptions, Result } from '../contract.ts';
import type { CoordSession } from '../session/async.ts';
import { writeNames } from '../session/validation.ts';
import { Barrier, DoubleBarrier, type DoubleBarrierOptions } from './barrier.ts';
import { CachedTree, type CachedTreeOptions, type CacheEvent } from './cached-tree.ts';
import type { RecipeDeps } from './common.ts';
import { Counter } from './counter.ts';
import { createElection } from './election.ts';
import { joinGroup, watchGroup } from './group.ts';
import { type ContenderFactory, createLock, createReadLock, createWriteLock } from './lock.ts';
import type { PresenceHandlers } from './presence.ts';
import { Queue, type QueueCache } from './queue.ts';
import { createSemaphore } from './semaphore.ts';
import { discover, Registration, type ServiceInstance } from './services.ts';
import { type ConfigHandlers, type ConfigSchema, SharedConfig } from './shared-config.ts';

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
  /** The signal ends only the wait for the confirmation: the lease is given up in any case. */
  release(options?: Abortable): Promise<void>;
}

export interface Acquirable {
  /** Waits until acquired, or until the signal is aborted. */
  acquire(options?: Abortable): Promise<Lease>;
  /** Resolves to undefined if not acquired within `waitMs`. */
  tryAcquire(waitMs: number, options?: Abortable): Promise<Lease | undefined>;
}

/**
 * A `take` or `poll` may be aborted while its delete of an entry is in flight. Rejecting at once
 * would lose that entry, so the call waits this long for the reply, and may still return the entry.
 */
const REMOVAL_GRACE_MS = 2_000;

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
    counter: (path: string) => ({
      get: (options?: Abortable) =>
        runSteps<number>(deps, options, (steps, done) => new Counter(steps, path).get(done)),
      add: (delta: number, options?: Abortable) =>
        runSteps<number>(deps, options, (steps, done) => new Counter(steps, path).add(delta, done)),
    }),
    barrier: (path: string) => wrapBarrier(deps, path),
    doubleBarrier: (options: DoubleBarrierOptions) => {
      const barrier = new DoubleBarrier(deps, options);
      const pass = (step: 'enter' | 'leave', { signal }: Abortable = {}) =>
        awaitAbortable<void>(
          signal,
          (resolve, reject) => barrier[step]((error) => (error ? reject(error) : resolve())),
          () => barrier.withdraw(),
        );
      return {
        enter: (abortable?: Abortable) => pass('enter', abortable),
        leave: (abortable?: Abortable) => pass('leave', abortable),
      };
    },
    queue: (path: string) => wrapQueue(deps, path),
    group: (path: string) => ({
      join: (
        member: { readonly name: string; readonly data?: string | Uint8Array },
        options?: PresenceHandlers & Abortable,
      ) => stopOnAbort(options?.signal, 'stop', () => joinGroup(deps, path, member, options)),
      watch: (handler: (members: ReadonlyMap<string, Uint8Array>) => void, options?: Abortable) =>
        stopOnAbort(options?.signal, 'stop', () => watchGroup(client, path, handler)),
    }),
    /** Resolves once the initial contents have been loaded. */
    cachedTree: (
      { signal, ...options }: CachedTreeOptions & Abortable,
      handler: (event: CacheEvent) => void = () => undefined,
    ) =>
      awaitAbortable<CachedTree>(signal, (resolve) => {
        const onEvent = (event: CacheEvent): void => {
          handler(event);
          if (event.type === 'ready') resolve(tree);
        };
        const tree = stopOnAbort(signal, 'stop', () => new CachedTree(client, options, onEvent));
      }),
    register: (
      service: string,
      instance: ServiceInstance,
      options?: PresenceHandlers & Abortable,
    ) =>
      stopOnAbort(
        options?.signal,
        'withdraw',
        () => new Registration(deps, service, instance, options),
      ),
    discover: (
      service: string,
      handler: (instances: readonly ServiceInstance[]) => void,
      options?: Abortable,
    ) => stopOnAbort(options?.signal, 'stop', () => discover(client, service, handler)),
    config: <Schema extends ConfigSchema>(path: string, schema: Schema) => ({
      watch: (handlers: ConfigHandlers<Schema['_output']>, options?: Abortable) =>
        stopOnAbort(options?.signal, 'stop', () =>
          new SharedConfig(deps, path, schema).watch(handlers),
        ),
      set: (value: Schema['_input'], options?: { readonly version?: number } & Abortable) =>
        runSteps<number>(deps, options, (steps, done) =>
          new SharedConfig(steps, path, schema).set(value, done, options?.version),
        ),
    }),
  };
}

function wrapBarrier(deps: RecipeDeps, path: string) {
  const run = (step: 'raise' | 'lift' | 'wait', options?: Abortable) =>
    runSteps<void>(deps, options, (steps, done) =>
      new Barrier(steps, path)[step](toCompletion(done)),
    );
  return {
    raise: (options?: Abortable) => run('raise', options),
    lift: (options?: Abortable) => run('lift', options),
    wait: (options?: Abortable) => run('wait', options),
  };
}

function wrapQueue(deps: RecipeDeps, path: string) {
  const cache: QueueCache = {};
  return {
    put: (data: string | Uint8Array, options?: { readonly priority?: number } & Abortable) =>
      runSteps<void>(deps, options, (steps, done) =>
        new Queue(steps, path).put(data, toCompletion(done), options?.priority),
      ),
    poll: ({ signal }: Abortable = {}) =>
      runSteps<Uint8Array | undefined>(deps, { signal, graceMs: REMOVAL_GRACE_MS }, (steps, done) =>
        new Queue(steps, path, cache).poll(done),
      ),
    take: ({ signal }: Abortable = {}) =>
      runSteps<Uint8Array>(deps, { signal, graceMs: REMOVAL_GRACE_MS }, (steps, done) =>
        new Queue(steps, path, cache).take(done),
      ),
  };
}

function toAcquirable(deps: RecipeDeps, factory: ContenderFactory): Acquirable {
  return {
    acquire: ({ signal } = {}) => acquire(deps, factory, signal),
    tryAcquire: (waitMs, { signal } = {}) => {
      const giveUp = new AbortController();
      // The controller is its own abort reason, which tells our timeout from the caller's abort.
      const timer = deps.clock.after(waitMs, () => giveUp.abort(giveUp));
      return acquire(
        deps,
        factory,
        AbortSignal.any(signal ? [signal, giveUp.signal] : [giveUp.signal]),
      )
        .catch((error) => {
          if (error !== giveUp) throw error;
          return undefined;
        })
        .finally(() => timer.cancel());
    },
  };
}

/** An abort rejects at once. The contender's znode is deleted as soon as the quorum is reachable. */
function acquire(
  deps: RecipeDeps,
  factory: ContenderFactory,
  signal?: AbortSignal,
): Promise<Lease> {
  const lost = new AbortController();
  let contender: ReturnType<ContenderFactory>;
  const isHeld = () => contender.isHolding;
  const release = (options?: Abortable) => {
    const released = new Promise<void>((resolve) => contender.leave(resolve));
    return awaitWrite<void>(options?.signal, (resolve) => released.then(resolve));
  };
  return awaitAbortable(
    signal,
    (resolve, reject) => {
      contender = factory(deps, {
        onAcquired: ({ path, token }) =>
          resolve({ path, token, lost: lost.signal, isHeld, release }),
        onLost: (error) => {
          reject(error);
          lost.abort(error);
        },
      });
    },
    () => contender.leave(),
  );
}

/**
 * Runs an operation of several requests. `start` gets a client that sends no request after an abort,
 * and whose listeners end with the call. After a write with an unknown outcome, any error is
 * indefinite. An abort waits up to `graceMs` for such a write, which may still complete the call.
 */
function runSteps<Value>(
  deps: RecipeDeps,
  options: (Abortable & { readonly graceMs?: number }) | undefined,
  start: (steps: RecipeDeps, done: (result: Result<Value>) => void) => void,
): Promise<Value> {
  const { signal, graceMs = 0 } = options ?? {};
  const { client, clock } = deps;
  const listeners: { stop(): void }[] = [];
  const track = (listener: { stop(): void }) => {
    listeners.push(listener);
    return listener;
  };
  let unknownWrites = 0;
  let grace: Timer | undefined;
  return new Promise<Value>((resolve, reject) => {
    signal?.throwIfAborted();
    const giveUp = () =>
      reject(unknownWrites > 0 ? new AbortedError(signal?.reason) : signal?.reason);
    const abort = () => {
      if (unknownWrites > 0 && graceMs > 0) grace = clock.after(graceMs, giveUp);
      else giveUp();
    };
    track(listenForAbort(signal, abort));
    const overrides: Pick<CoordClient, 'request' | 'follow' | 'onState'> = {
      request: (name, request, done) => {
        if (signal?.aborted) return giveUp();
        if (!writeNames.has(name)) return client.request(name, request, done);
        unknownWrites += 1;
        client.request(name, request, (result) => {
          if (result.ok || result.error.definite) unknownWrites -= 1;
          done(result);
          // The abort was waiting for this write. If `done` has settled the promise, this has no
          // effect.
          if (signal?.aborted) giveUp();
        });
      },
      follow: (...args) => track(client.follow(...args)),
      onState: (handler) => track(client.onState(handler)),
    };
    start({ ...deps, client: Object.assign(Object.create(client), overrides) }, (result) => {
      if (result.ok) resolve(result.value);
      else reject(unknownWrites > 0 ? toIndefinite(result.error) : result.error);
    });
  }).finally(() => {
    grace?.cancel();
    for (const listener of listeners) listener.stop();
  });
}

function toCompletion(done: (result: Result<void>) => void): (error?: MesozooError) => void {
  return (error) =>
    done(error === undefined ? { ok: true, value: undefined } : { ok: false, error });
}
