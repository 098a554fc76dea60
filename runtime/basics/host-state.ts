import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

export const HOST_STATE_SCRIPT = join(import.meta.dirname, 'host-state.sh');

/**
 * Whether the host is shutting down, or the user manager that this process runs under is exiting.
 * Blocks while it asks systemd. False on a host without systemd.
 */
export function isHostStopping(): boolean {
  // systemd's SIGTERM and SIGHUP also reach a process that starts while it sends them.
  const ask = () =>
    spawnSync('/bin/sh', ['-c', 'trap "" TERM HUP; . "$0"', HOST_STATE_SCRIPT], {
      encoding: 'utf8',
    });
  const first = ask();
  return (first.signal === null ? first : ask()).stdout?.trim() === 'stopping';
}
