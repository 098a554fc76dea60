/**
 * The engine takes the source of a mount by its path, and follows that as root when the container starts. By then its owner
 * may have put a link there. So the source is opened, compared with what was checked, and mounted at a place that only root
 * can change: its pin. The engine is given that place. pins.pl does it.
 */
import { randomUUID } from 'node:crypto';
import { isAbsolute, join, resolve } from 'node:path';
import type { Mount } from '../../../actors/ports/containers.ts';
import { programPath } from '../processes/linux/programs.ts';
import { kernelNumbers } from '../processes/wrapper/kernel-numbers.ts';
import { runProgram } from '../processes/wrapper/launcher.ts';
import type { FoundMount } from './mounts.ts';

/** Not in the agent's data: whoever removes that must never reach somebody's files through a pin. */
const ROOT = '/run/mesozoo-pins';
const RELEASE_SECONDS = 30;

export interface Pins {
  readonly directory: string;
  /** Those that the engine is given. */
  readonly mounts: readonly Mount[];
  /** The command that makes them, for the relay. */
  readonly argv: readonly string[];
}

/** Of all sources that the task has chosen; undefined where there is none. Throws MISSING_PROGRAM. */
export function planPins(
  socket: string,
  mounts: readonly FoundMount[],
  work: string,
): Pins | undefined {
  const chosen = mounts.filter(({ isAgents }) => !isAgents);
  if (chosen.length === 0) return undefined;
  const directory = join(ROOT, randomUUID());
  const sources = chosen.flatMap(({ source, print, readOnly }) => [
    resolve(work, source),
    isAbsolute(source) ? print! : work,
    readOnly ? 'ro' : 'rw',
  ]);
  return {
    directory,
    mounts: chosen.map((mount, at) => ({ ...mount, source: join(directory, String(at)) })),
    argv: [...commandOf(socket, directory), ...sources],
  };
}

/** Once the container has started, or never will; again does no harm. Gives what went wrong, if anything. */
export async function releasePins(socket: string, directory: string): Promise<string | undefined> {
  const argv = commandOf(socket, directory);
  const { status, output } = await runProgram(argv, { timeoutSeconds: RELEASE_SECONDS });
  return status === 0 ? undefined : output;
}

function commandOf(socket: string, directory: string): string[] {
  const peerOption = kernelNumbers()
    .find((one) => one.startsWith('SO_PEERCRED='))!
    .split('=')[1]!;
  return [programPath('perl'), join(import.meta.dirname, 'pins.pl'), socket, peerOption, directory];
}
