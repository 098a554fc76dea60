/**
 * Finds the nats-server that a supervisor has started, in /proc. It outlives the login socket when
 * the supervisor replaces itself or is killed. Clients of other releases and the Python module
 * match the same two command lines, so these must not change
 * (docs/design/access.md#waiting-for-a-supervisor).
 */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { readStat } from '../basics/process-stat.ts';
import { tryRead, tryReadText } from '../basics/try-read.ts';

/** Any account can imitate such a process, so this may delay or refuse a login, but never grant one. */
export interface ManagedServer {
  /** The account that runs the cluster. */
  readonly uid: number;
  /** Whether its parent is `mesozoo up`, as `execRelease` starts it. */
  readonly hasSupervisor: boolean;
  readonly isParentSuspended: boolean;
}

/** Returns undefined also if /proc hides the process, as with `hidepid` or in a container. */
export function findManagedServer(natsPort: number): ManagedServer | undefined {
  for (const pid of tryRead(() => readdirSync('/proc').map(Number).filter(Boolean)) ?? []) {
    const server = tryRead(() => readServer(pid, natsPort));
    if (server !== undefined) return server;
  }
  return undefined;
}

function readServer(pid: number, natsPort: number): ManagedServer | undefined {
  // The name comes first, because reading the arguments of a stuck process can block.
  if (readFileSync(`/proc/${pid}/comm`, 'utf8') !== 'nats-server\n') return undefined;
  if (!readArguments(pid)?.endsWith(`/nats/nats.conf\0-p\0${natsPort}\0`)) return undefined;
  // This compares the network namespaces. Only its own account may read a process's `ns/net`.
  if (statSync(`/proc/${pid}/net/unix`).ino !== statSync('/proc/self/net/unix').ino)
    return undefined;
  const parent = readStat(pid)?.parent;
  if (parent === undefined) return undefined;
  return {
    uid: statSync(`/proc/${pid}`).uid,
    hasSupervisor: isSupervisor(parent),
    isParentSuspended: readStat(parent)?.state === 'T',
  };
}

function isSupervisor(pid: number): boolean {
  const command = readArguments(pid);
  // In the middle of its execve, which has just closed the login socket, a process has no arguments.
  return command === '' || /\/run-cli\.cjs\0(.*\0)?up\0/s.test(command ?? '');
}

function readArguments(pid: number): string | undefined {
  return tryReadText(`/proc/${pid}/cmdline`);
}
