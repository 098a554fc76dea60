/**
 * Stages mount sources to prevent a time-of-check to time-of-use race. The engine resolves a source
 * path as root when the container starts, and by then the owner may have replaced it with a link.
 * So staged-mounts.pl opens the source, compares it with what was checked, and bind-mounts it at a
 * path that only root can change. The engine is given that path.
 */
import { randomUUID } from 'node:crypto';
import { isAbsolute, join, resolve } from 'node:path';
import type { Mount } from '#actors/ports/containers.ts';
import { findProgram } from '../../linux/programs.ts';
import { getKernelNumbers } from '../../wrapper/kernel-numbers.ts';
import { runProgram } from '../../wrapper/launcher.ts';
import type { FoundMount } from '../launch/mounts.ts';

/**
 * Outside the agent's data directory, so that deleting the data can never reach a user's files
 * through a staged mount.
 */
const ROOT = '/run/mesozoo-staged-mounts';
const RELEASE_SECONDS = 30;

export interface StagedMounts {
  readonly directory: string;
  /** The mounts to pass to the engine. */
  readonly mounts: readonly Mount[];
  /** The command with which the relay stages them. */
  readonly argv: readonly string[];
}

/**
 * Plans the staging of all sources that the task chose; undefined if there are none. Throws
 * MISSING_PROGRAM.
 */
export function planStagedMounts(
  socket: string,
  mounts: readonly FoundMount[],
  work: string,
): StagedMounts | undefined {
  const chosen = mounts.filter(({ isAgentManaged }) => !isAgentManaged);
  if (chosen.length === 0) return undefined;
  const directory = join(ROOT, randomUUID());
  const sources = chosen.flatMap(({ source, fingerprint, readOnly }) => [
    resolve(work, source),
    isAbsolute(source) ? fingerprint! : work,
    readOnly ? 'ro' : 'rw',
  ]);
  return {
    directory,
    mounts: chosen.map((mount, at) => ({ ...mount, source: join(directory, String(at)) })),
    argv: [...buildCommand(socket, directory), ...sources],
  };
}

/**
 * Call once the container has started, or never will. Idempotent. Resolves with an error message on
 * failure.
 */
export async function releaseStagedMounts(
  socket: string,
  directory: string,
): Promise<string | undefined> {
  const argv = buildCommand(socket, directory);
  const { status, output } = await runProgram(argv, { timeoutSeconds: RELEASE_SECONDS });
  return status === 0 ? undefined : output;
}

function buildCommand(socket: string, directory: string): string[] {
  const peerOption = getKernelNumbers()
    .find((one) => one.startsWith('SO_PEERCRED='))!
    .split('=')[1]!;
  return [
    findProgram('perl'),
    join(import.meta.dirname, 'staged-mounts.pl'),
    socket,
    peerOption,
    directory,
  ];
}
