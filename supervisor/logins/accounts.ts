/** The accounts of this machine, and whether anybody but the one who started the cluster can log in here. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Account } from '../../protocol/auth/accounts.ts';

export interface MachineAccount extends Account {
  readonly home: string;
  /** Its number is in the range of login.defs, and it has a shell. */
  readonly isHuman: boolean;
}

const NO_SHELL = /\/(nologin|false|true|sync|halt|shutdown)$/;
const KEY_FILES = ['.ssh/authorized_keys', '.ssh/authorized_keys2'];
const LOOKUP_MS = 5_000;

export class Accounts {
  /** Where `passwd` lies. */
  readonly directory: string;
  private readonly root: string;

  constructor(root = '/') {
    this.root = root;
    this.directory = join(root, 'etc');
  }

  /** Those of /etc/passwd. */
  all(): MachineAccount[] {
    return this.accountsIn(this.text('etc/passwd') ?? '');
  }

  /** Also one of a directory service. Undefined for a number without a name. */
  async withUid(uid: number): Promise<MachineAccount | undefined> {
    const listed = this.all().find((account) => account.uid === uid);
    if (listed !== undefined) return listed;
    const { stdout } = await promisify(execFile)('getent', ['passwd', String(uid)], {
      timeout: LOOKUP_MS,
    }).catch(() => ({ stdout: '' }));
    // A directory service gives its people any numbers.
    return this.accountsIn(stdout).map((account) => ({ ...account, isHuman: true }))[0];
  }

  /** Who else can log in, in words; undefined when nobody can. Root is not counted: nothing is hidden from him. */
  whoElseLogsIn(ownUid: number): string | undefined {
    const service = this.directoryService();
    if (service !== undefined) return `the accounts of ${service} can log in here`;
    const others = this.all().filter(({ uid, isHuman }) => isHuman && uid !== ownUid && uid !== 0);
    const shadow = this.text('etc/shadow');
    if (shadow === undefined)
      return others[0] && `${namesOf(others)} may be able to log in here (only root can tell)`;
    const able = others.filter((account) => hasPassword(shadow, account) || this.hasKeys(account));
    return able[0] && `${namesOf(able)} can log in here`;
  }

  private accountsIn(passwd: string): MachineAccount[] {
    const definitions = this.text('etc/login.defs') ?? '';
    const bound = (name: string, usual: number) =>
      Number(new RegExp(`^\\s*${name}\\s+(\\d+)`, 'm').exec(definitions)?.[1] ?? usual);
    const [least, most] = [bound('UID_MIN', 1000), bound('UID_MAX', 60_000)];
    return passwd.split('\n').flatMap((line) => {
      const [name = '', , number = '', , , home = '', shell = ''] = line.split(':');
      if (!/^\d+$/.test(number)) return [];
      const uid = Number(number);
      return [{ name, uid, home, isHuman: uid >= least && uid <= most && !NO_SHELL.test(shell) }];
    });
  }

  private directoryService(): string | undefined {
    const sources = /^passwd:([^#\n]*)/m.exec(this.text('etc/nsswitch.conf') ?? '')?.[1] ?? '';
    // Many systems name `sss` without running it.
    const runsSssd = existsSync(join(this.root, 'var/lib/sss/pipes/nss'));
    return sources
      .split(/\s+/)
      .find((each) => /^(ldap|nis|winbind|\w*oslogin)$/.test(each) || (each === 'sss' && runsSssd));
  }

  /** What we may not look at may be there. */
  private hasKeys({ home }: MachineAccount): boolean {
    return KEY_FILES.some((file) => {
      try {
        return statSync(join(this.root, home, file)).size > 0;
      } catch (error) {
        return (error as NodeJS.ErrnoException).code === 'EACCES';
      }
    });
  }

  /** Undefined where it is not there, or not ours to read. */
  private text(file: string): string | undefined {
    try {
      return readFileSync(join(this.root, file), 'utf8');
    } catch {
      return undefined;
    }
  }
}

/** An empty one too; not one that is locked. */
function hasPassword(shadow: string, { name }: Account): boolean {
  const line = shadow.split('\n').find((each) => each.startsWith(`${name}:`));
  return !/^[!*]/.test(line?.split(':')[1] ?? '');
}

/** `ada`, `ada and ben`, `ada, ben and 3 more`. */
function namesOf(accounts: readonly Account[]): string {
  const names = accounts.map(({ name }) => name);
  if (names.length <= 2) return names.join(' and ');
  return `${names.slice(0, 2).join(', ')} and ${names.length - 2} more`;
}
