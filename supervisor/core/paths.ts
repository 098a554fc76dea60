/**
 * Paths and command names as they appear in options and messages. Imports little: every command
 * loads this file.
 */
import { join, relative } from 'node:path';
import { isPackage } from '#runtime/process/version.ts';

export const DEFAULT_DATA_DIRECTORY = '.mesozoo';

/**
 * Returns the path relative to the working directory if it is inside it, and otherwise unchanged.
 */
export function formatPath(path: string): string {
  const short = relative(process.cwd(), path);
  // A unit runs in /, and its log is read elsewhere.
  return short.startsWith('..') || process.cwd() === '/' ? path : short;
}

/**
 * Returns the command that works without a link on the PATH. Anywhere but in a clone, npx would
 * fetch a package of this name from the registry.
 */
export function getCommandName(): string {
  if (isPackage()) return 'mesozoo';
  const clone = join(import.meta.dirname, '../..');
  return process.cwd() === clone ? 'npx mesozoo' : join(clone, 'cli/mesozoo');
}

/** In the data directory: the logins for an external NATS server (config/external-nats.ts). */
export const EXTERNAL_NATS_FILE = 'external-nats.json';
