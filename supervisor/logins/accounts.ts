/**
 * Reads this host's Unix accounts, to decide whether anyone besides the account that started the
 * cluster can log in.
 */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Account } from '../../protocol/auth/accounts.ts';

export interface HostAccount extends Account {
  readonly home: string;
  /** The uid is in the range of login.defs, and the account has a login shell. */
  readonly isHuman: boolean;
}

const NO_SHELL = /\/(nologin|false|true|sync|halt|shutdown)$/;
const KEY_FILES = ['.ssh/authorized_keys', '.ssh/authorized_keys2'];
const LOOKUP_MS = 5_000;

export class Accounts {
  /** The directory that contains `passwd`. */
  readonly directory: string;
  private readonly root: string;

  constructor(root = '/') {
    this.root = root;
    this.directory = join(root, 'etc');
  }

  /** Returns the accounts in /etc/passwd. */
  list(): HostAccount[] {
    return this.parsePasswd(this.readText('etc/passwd') ?? '');
  }

  /** Also looks in directory services. Returns undefined for a uid without a name. */
  async findByUid(uid: number): Promise<HostAccount | undefined> {
    const listed = this.list().find((account) => account.uid === uid);
    if (listed !== undefined) return listed;
    const { stdout } = await promisify(execFile)('getent', ['passwd', String(uid)], {
      timeout: LOOKUP_MS,
    }).catch(() => ({ stdout: '' }));
    // A directory service may assign any uid to a person.
    return this.parsePasswd(stdout).map((account) => ({ ...account, isHuman: true }))[0];
  }

  /**
   * Describes the other accounts that can log in; undefined if there are none. Root is not counted,
   * because it can read every secret anyway.
   */
  describeOtherLogins(ownUid: number): string | undefined {
    const service = this.findDirectoryService();
    if (service !== undefined) return `accounts from ${service} can log in to this host`;
    const others = this.list().filter(({ uid, isHuman }) => isHuman && uid !== ownUid && uid !== 0);
    const shadow = this.readText('etc/shadow');
    if (shadow === undefined)
      return (
        others[0] &&
        `${formatNames(others)} may be able to log in to this host (only root can check)`
      );
    const loginCapable = others.filter(
      (account) => hasPassword(shadow, account) || this.hasKeys(account),
    );
    return loginCapable[0] && `${formatNames(loginCapable)} can log in to this host`;
  }

  private parsePasswd(passwd: string): HostAccount[] {
    const definitions = this.readText('etc/login.defs') ?? '';
    const readLimit = (name: string, fallback: number) =>
      Number(new RegExp(`^\\s*${name}\\s+(\\d+)`, 'm').exec(definitions)?.[1] ?? fallback);
    const [uidMin, uidMax] = [readLimit('UID_MIN', 1000), readLimit('UID_MAX', 60_000)];
    return passwd.split('\n').flatMap((line) => {
      const [name = '', , number = '', , , home = '', shell = ''] = line.split(':');
      if (!/^\d+$/.test(number)) return [];
      const uid = Number(number);
      return [
        { name, uid, home, isHuman: uid >= uidMin && uid <= uidMax && !NO_SHELL.test(shell) },
      ];
    });
  }

  private findDirectoryService(): string | undefined {
    const sources = /^passwd:([^#\n]*)/m.exec(this.readText('etc/nsswitch.conf') ?? '')?.[1] ?? '';
    // Many systems list `sss` without running sssd.
    const runsSssd = existsSync(join(this.root, 'var/lib/sss/pipes/nss'));
    return sources
      .split(/\s+/)
      .find((each) => /^(ldap|nis|winbind|\w*oslogin)$/.test(each) || (each === 'sss' && runsSssd));
  }

  /** An unreadable key file is assumed to exist. */
  private hasKeys({ home }: HostAccount): boolean {
    return KEY_FILES.some((file) => {
      try {
        return statSync(join(this.root, home, file)).size > 0;
      } catch (error) {
        return (error as NodeJS.ErrnoException).code === 'EACCES';
      }
    });
  }

  /** Returns undefined if the file is missing or unreadable. */
  private readText(file: string): string | undefined {
    try {
      return readFileSync(join(this.root, file), 'utf8');
    } catch {
      return undefined;
    }
  }
}

/** An empty password counts; a locked one does not. */
function hasPassword(shadow: string, { name }: Account): boolean {
  const line = shadow.split('\n').find((each) => each.startsWith(`${name}:`));
  return !/^[!*]/.test(line?.split(':')[1] ?? '');
}

/** Formats names as `ada`, `ada and ben`, or `ada, ben and 3 more`. */
function formatNames(accounts: readonly Account[]): string {
  const names = accounts.map(({ name }) => name);
  if (names.length <= 2) return names.join(' and ');
  return `${names.slice(0, 2).join(', ')} and ${names.length - 2} more`;
}
