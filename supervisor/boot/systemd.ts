/**
 * Controls systemd: the system instance for root, otherwise the current account's user instance.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { isUnitOf, type UnitSpec } from './unit.ts';

const REPLY_TIMEOUT_MS = 120_000;

export class Systemd {
  readonly scope: UnitSpec['scope'] = process.getuid?.() === 0 ? 'system' : 'user';
  /** The directory of unit files. */
  readonly directory =
    this.scope === 'system'
      ? '/etc/systemd/system'
      : join(process.env.XDG_CONFIG_HOME || join(getHomeDirectory(), '.config'), 'systemd', 'user');
  private readonly flags = this.scope === 'user' ? ['--user'] : [];

  /** Formats a command line for display. */
  formatCommand(program: 'systemctl' | 'journalctl', ...args: string[]): string {
    return [program, ...this.flags, ...args].join(' ');
  }

  /**
   * Returns false in most containers, and for an account without a login session (after `su`, for
   * example).
   */
  isRunning(): boolean {
    return this.run(['show', '--property=Version']).status === 0;
  }

  /** Returns systemctl's output. Throws MISSING_PROGRAM with its error output. */
  systemctl(...args: string[]): string {
    const { status, stdout, stderr, error } = this.run(args);
    if (status === 0) return stdout.trim();
    const reason = error?.message ?? stderr.trim();
    throw new MesozooError(
      'MISSING_PROGRAM',
      `"${this.formatCommand('systemctl', ...args)}" failed (${reason})`,
    );
  }

  /** Returns the name of the unit for this data directory, if there is one. */
  findUnit(data: string): string | undefined {
    const names = existsSync(this.directory)
      ? readdirSync(this.directory, { withFileTypes: true })
      : [];
    return names
      .filter((entry) => entry.isFile() && /^mesozoo.*\.service$/.test(entry.name))
      .find(({ name }) => isUnitOf(data, readFileSync(join(this.directory, name), 'utf8')))?.name;
  }

  /**
   * Lets the account's units run without a login session. Returns false if only root may enable
   * that.
   */
  enableLinger(account: string): boolean {
    if (existsSync(join('/var/lib/systemd/linger', account))) return true;
    // loginctl would take a name of digits for a uid.
    const args = ['--no-ask-password', 'enable-linger', String(process.getuid!())];
    return spawnSync('loginctl', args, { stdio: 'ignore', timeout: REPLY_TIMEOUT_MS }).status === 0;
  }

  private run(args: readonly string[]) {
    return spawnSync('systemctl', [...this.flags, '--no-ask-password', ...args], {
      encoding: 'utf8',
      timeout: REPLY_TIMEOUT_MS,
    });
  }
}
