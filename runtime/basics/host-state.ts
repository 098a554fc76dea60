import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

/**
 * Whether the host is shutting down, or the user manager that this process runs under is exiting.
 * Blocks while it asks systemd. False on a host without systemd.
 */
export function isHostStopping(): boolean {
  const script = join(import.meta.dirname, 'host-state.sh');
  // systemd's SIGTERM and SIGHUP also reach a process that starts while it sends them.
  const ask = () =>
    spawnSync('/bin/sh', ['-c', 'trap "" TERM HUP; . "$0"', script], { encoding: 'utf8' });
  const first = ask();
  return (first.signal === null ? first : ask()).stdout?.trim() === 'stopping';
}
