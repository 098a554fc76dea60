/** Recognizes the namespaces of a rootless engine's containers, which the agent's account owns. */
import { readlinkSync } from 'node:fs';
import { tryRead } from '../../basics/try-read.ts';

/** Returns undefined if the process has exited, or the agent has no power over it. */
export function readNamespace(pid: number, kind: 'mnt' | 'user'): string | undefined {
  return tryRead(() => readlinkSync(`/proc/${pid}/ns/${kind}`));
}

/** Never true for root, because the owner of a namespace could control a process that enters it. */
export function isInOwnedNamespace(pid: number): boolean {
  const namespace = process.getuid!() === 0 ? undefined : readNamespace(pid, 'user');
  return namespace !== undefined && namespace !== readNamespace(process.pid, 'user');
}
