/** The systemd of whoever runs this: the machine's for root, else that of his account. */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { MesozooError } from '../../protocol/core/errors.ts';
import { markOf, type UnitSpec } from './unit.ts';

const ANSWER_MS = 120_000;

export class Systemd {
  readonly scope: UnitSpec['scope'] = process.getuid?.() === 0 ? 'system' : 'user';
  /** Where units are written. */
  readonly directory =
    this.scope === 'system'
      ? '/etc/systemd/system'
      : join(process.env.XDG_CONFIG_HOME || join(homedir(), '.config'), 'systemd', 'user');
  private readonly flags = this.scope === 'user' ? ['--user'] : [];

  /** As a person types it. */
  command(program: 'systemctl' | 'journalctl', ...args: string[]): string {
    return [program, ...this.flags, ...args].join(' ');
  }

  /** False in most containers, and for an account that has not logged in, as after `su`. */
  isRunning(): boolean {
    return this.run(['show', '--property=Version']).status === 0;
  }

  /** The machine goes down, or the account logs out without linger. */
  isStopping(): boolean {
    return this.run(['is-system-running']).stdout?.trim() === 'stopping';
  }

  /** Gives what it prints. Throws MISSING_PROGRAM with what it has said. */
  systemctl(...args: string[]): string {
    const { status, stdout, stderr, error } = this.run(args);
    if (status === 0) return stdout.trim();
    const why = error?.message ?? stderr.trim();
    throw new MesozooError(
      'MISSING_PROGRAM',
      `"${this.command('systemctl', ...args)}" has failed (${why})`,
    );
  }

  /** The name of the unit that was written for this data directory. */
  unitOf(data: string): string | undefined {
    const names = existsSync(this.directory)
      ? readdirSync(this.directory, { withFileTypes: true })
      : [];
    return names
      .filter((entry) => entry.isFile() && /^mesozoo.*\.service$/.test(entry.name))
      .find(({ name }) => readFileSync(join(this.directory, name), 'utf8').startsWith(markOf(data)))
      ?.name;
  }

  /** Lets the account's units run while nobody is logged in. False where only root may allow that. */
  linger(account: string): boolean {
    if (existsSync(join('/var/lib/systemd/linger', account))) return true;
    const args = ['--no-ask-password', 'enable-linger', account];
    return spawnSync('loginctl', args, { stdio: 'ignore', timeout: ANSWER_MS }).status === 0;
  }

  private run(args: readonly string[]) {
    return spawnSync('systemctl', [...this.flags, '--no-ask-password', ...args], {
      encoding: 'utf8',
      timeout: ANSWER_MS,
    });
  }
}
