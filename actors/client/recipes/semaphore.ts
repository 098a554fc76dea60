/**
 * A counting semaphore with the znode layout of Curator's InterProcessSemaphoreV2. A contender
 * first takes the lock `<path>/locks`, then joins `<path>/leases` and waits until it is among the
 * first `leases` children. Only one contender waits for a lease at a time, so the semaphore is fair
 * and a release wakes one contender.
 */

import type { RecipeDeps } from './common.ts';
import { Contender, type ContenderHandle, type ContenderHandlers } from './contender.ts';
import { type ContenderFactory, createLock } from './lock.ts';

const LEASE = 'lease-';

/** Admits at most `leases` holders at a time. All clients must use the same number. */
export function createSemaphore(path: string, leases: number, data?: string): ContenderFactory {
  return (deps, handlers) => new LeaseContender(deps, { path, leases, data }, handlers);
}

class LeaseContender implements ContenderHandle {
  private readonly entryLock: ContenderHandle;
  private lease: ContenderHandle | undefined;
  private hasLeft = false;

  constructor(
    deps: RecipeDeps,
    { path, leases, data }: { path: string; leases: number; data: string | undefined },
    handlers: ContenderHandlers,
  ) {
    const lost: ContenderHandlers['onLost'] = (error) => {
      if (this.hasLeft) return;
      this.leave();
      handlers.onLost(error);
    };
    const enterLeases = () =>
      new Contender(
        deps,
        {
          parent: `${path}/leases`,
          kind: LEASE,
          kinds: [LEASE],
          data,
          findBlocker: (_, index) => (index < leases ? undefined : 'any'),
        },
        {
          onAcquired: (lock) => {
            // `leave` gives up the lease only after the entry lock is gone.
            if (this.hasLeft) return;
            this.entryLock.leave();
            handlers.onAcquired(lock);
          },
          onLost: lost,
        },
      );
    this.entryLock = createLock(`${path}/locks`)(deps, {
      onAcquired: () => {
        this.lease = enterLeases();
      },
      onLost: lost,
    });
  }

  get isHolding(): boolean {
    return this.lease?.isHolding === true;
  }

  leave(done?: () => void): void {
    this.hasLeft = true;
    const { entryLock, lease } = this;
    entryLock.leave(() => {
      if (lease === undefined) done?.();
      else lease.leave(done);
    });
  }
}
