/**
 * Exclusive and read-write locks (ZooKeeper's recipes). The znode names are those of Curator's
 * InterProcessMutex and InterProcessReadWriteLock, so Curator clients can contend for the same
 * path. The locks are not reentrant.
 */

import type { RecipeDeps } from './common.ts';
import {
  Contender,
  type ContenderHandle,
  type ContenderHandlers,
  type ContenderOptions,
} from './contender.ts';

/** Creates a contender, which joins the wait queue immediately and calls its handlers. */
export type ContenderFactory = (deps: RecipeDeps, handlers: ContenderHandlers) => ContenderHandle;

const LOCK = 'lock-';
const READ = '__READ__';
const WRITE = '__WRIT__';

/** An exclusive lock. `data` is stored in the contender's znode, for diagnostics. */
export function createLock(path: string, data?: string): ContenderFactory {
  return createFactory({
    parent: path,
    kind: LOCK,
    kinds: [LOCK],
    data,
    findBlocker: (queue, index) => queue[index - 1],
  });
}

/**
 * A shared lock. Any number of readers can hold it, but a reader waits for all writers ahead of it
 * in the queue.
 */
export function createReadLock(path: string, data?: string): ContenderFactory {
  return createFactory({
    parent: path,
    kind: READ,
    kinds: [READ, WRITE],
    data,
    findBlocker: (queue, index) => queue.slice(0, index).findLast(({ kind }) => kind === WRITE),
  });
}

export function createWriteLock(path: string, data?: string): ContenderFactory {
  return createFactory({
    parent: path,
    kind: WRITE,
    kinds: [READ, WRITE],
    data,
    findBlocker: (queue, index) => queue[index - 1],
  });
}

function createFactory(options: ContenderOptions): ContenderFactory {
  return (deps, handlers) => new Contender(deps, options, handlers);
}
