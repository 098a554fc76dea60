/**
 * Caddy faces the internet, so under root it runs with a uid of its own. It reaches its files
 * through its working directory and a descriptor, because their paths are closed to that uid.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, openSync } from 'node:fs';
import { findProgram } from '../agent/linux/programs.ts';

/** Debian reserves this number and gives it to no account, and systemd's dynamic users end below it. */
const CADDY_ID = 65_533;
const isRoot = process.getuid!() === 0;

/** The descriptor of the directory that `openStorage` returns, as Caddy sees it. */
export const STORAGE_PATH = '/proc/self/fd/3';

/** Returns the arguments that run a command with no privilege but that of binding low ports. */
export function withoutRoot(command: readonly string[]): readonly string[] {
  if (!isRoot) return command;
  const ids = [`--reuid=${CADDY_ID}`, `--regid=${CADDY_ID}`, '--clear-groups', '--no-new-privs'];
  const capabilities = ['--inh-caps=-all,+net_bind_service', '--ambient-caps=+net_bind_service'];
  return [findProgram('setpriv'), ...ids, ...capabilities, '--', ...command];
}

/** Gives the directory to Caddy, with what an earlier instance has stored as root. */
export function openStorage(directory: string): number {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  // With -R, chown follows no link.
  if (isRoot) execFileSync('chown', ['-R', `${CADDY_ID}:${CADDY_ID}`, directory]);
  return openSync(directory, 'r');
}
