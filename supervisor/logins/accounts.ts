/**
 * Reads this host's Unix accounts, to decide whether the account that started the cluster is the
 * only person on it. Every doubt counts as another person.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Account } from '../../protocol/auth/accounts.ts';

export interface HostAccount extends Account {
  /** The uid is above those of system accounts, and the account has a shell. */
  readonly isHuman: boolean;
}

const NO_SHELL = /\/(nologin|false|true|sync|halt|shutdown)$/;
/**
 * The sources in nsswitch.conf that list all of their accounts. Others, such as sssd, LDAP and
 * winbind, may resolve an account that they do not list.
 */
const LISTABLE_SOURCE = /^(files|compat|systemd|mymachines|altfiles|usrfiles|extrausers)$/;
const UID_MIN = 1000;
/** Some distributions give `nobody` a shell. */
const NOBODY_UID = 65_534;
const LOOKUP_MS = 10_000;

export class Accounts {
  /** The directory that contains `passwd`. */
  readonly directory: string;
  private readonly root: string;
  private readonly getent: string;

  /** Tests pass another root directory, and a `getent` that reads it. */
  constructor(root = '/', getent = 'getent') {
    this.root = root;
    this.getent = getent;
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
    // A directory service may assign any uid to a person.
    return (await this.lookUp(String(uid))).map((account) => ({ ...account, isHuman: true }))[0];
  }

  /**
   * Returns the reason to assume that other people use this host, or undefined if there is none.
   * Root is not counted, because it can read every secret anyway. Passwords and keys are not
   * examined, because sshd and PAM have many other ways to admit an account.
   */
  async describeOtherPeople(ownUid: number): Promise<string | undefined> {
    if (this.isSystemUnit()) return 'the cluster runs as a system service';
    const source = this.findUnlistableSource();
    if (source !== undefined) return `the accounts from ${source} cannot be listed`;
    // Only getent lists the accounts of systemd-homed.
    const [resolved, inFile] = [await this.lookUp(), this.list()];
    const others = [...inFile, ...resolved].filter(({ uid, isHuman }) => isHuman && uid !== ownUid);
    const names = [...new Set(others.map(({ name }) => name))];
    if (names.length > 0) return `${formatNames(names)} can log in to this host`;
    if (inFile.length === 0) return 'the accounts in /etc/passwd cannot be listed';
    if (resolved.length === 0) return 'the accounts cannot be listed with "getent passwd"';
    return undefined;
  }

  /** Without a key, lists all accounts. Returns none if getent is missing or fails. */
  private async lookUp(...key: string[]): Promise<HostAccount[]> {
    const { stdout } = await promisify(execFile)(this.getent, ['passwd', ...key], {
      timeout: LOOKUP_MS,
    }).catch(() => ({ stdout: '' }));
    return this.parsePasswd(stdout);
  }

  private parsePasswd(passwd: string): HostAccount[] {
    const configured = /^\s*UID_MIN\s+(\d+)/m.exec(this.readText('etc/login.defs') ?? '')?.[1];
    // Accounts may be older than a raised UID_MIN. UID_MAX is no bound: systemd-homed exceeds it.
    const uidMin = Math.max(1, Math.min(Number(configured ?? UID_MIN), UID_MIN));
    return passwd.split('\n').flatMap((line) => {
      const [name = '', , number = '', , , , shell = ''] = line.split(':');
      if (!/^\d+$/.test(number)) return [];
      const uid = Number(number);
      return [{ name, uid, isHuman: uid >= uidMin && uid !== NOBODY_UID && !NO_SHELL.test(shell) }];
    });
  }

  /** Reads the process's cgroup, so that units of earlier releases and hand-written ones count. */
  private isSystemUnit(): boolean {
    return (this.readText('proc/self/cgroup') ?? '')
      .split('\n')
      .some((line) => /\.service(\/|$)/.test(line) && !/\/user@\d+\.service(\/|$)/.test(line));
  }

  private findUnlistableSource(): string | undefined {
    // With the source `compat`, such a line includes accounts from NIS.
    if (/^\+/m.test(this.readText('etc/passwd') ?? '')) return 'nis';
    const nsswitch = this.readText('etc/nsswitch.conf') ?? '';
    return [...nsswitch.matchAll(/^[ \t]*passwd[ \t]*:([^#\n]*)/gm)]
      .flatMap(([, sources]) => sources!.replace(/\[[^\]]*\]/g, ' ').split(/\s+/))
      .find((source) => source !== '' && !LISTABLE_SOURCE.test(source));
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

/** Formats names as `ada`, `ada and ben`, or `ada, ben and 3 more`. */
function formatNames(names: readonly string[]): string {
  if (names.length <= 2) return names.join(' and ');
  return `${names.slice(0, 2).join(', ')} and ${names.length - 2} more`;
}
