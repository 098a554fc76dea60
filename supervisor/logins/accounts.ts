/** Looks up this host's Unix accounts, for local authentication. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Account } from '#protocol/auth/accounts.ts';
import { tryReadText } from '#runtime/basics/try-read.ts';

export interface HostAccount extends Account {
  /** The uid is above those of system accounts, and the account has a shell. */
  readonly isHuman: boolean;
}

const NO_SHELL = /\/(nologin|false|true|sync|halt|shutdown)$/;
const UID_MIN = 1000;
/** Some distributions give `nobody` a shell. */
const NOBODY_UID = 65_534;
const LOOKUP_MS = 10_000;

/** Returns the accounts in /etc/passwd. Tests pass another directory. */
export function listAccounts(directory = '/etc'): HostAccount[] {
  return parsePasswd(
    tryReadText(`${directory}/passwd`) ?? '',
    tryReadText(`${directory}/login.defs`) ?? '',
  );
}

/** Also looks in directory services. Returns undefined for a uid without a name. */
export async function findAccount(uid: number): Promise<HostAccount | undefined> {
  const listed = listAccounts().find((account) => account.uid === uid);
  if (listed !== undefined) return listed;
  const { stdout } = await promisify(execFile)('getent', ['passwd', String(uid)], {
    timeout: LOOKUP_MS,
  }).catch(() => ({ stdout: '' }));
  // A directory service may assign any uid to a person.
  return parsePasswd(stdout).map((account) => ({ ...account, isHuman: true }))[0];
}

function parsePasswd(passwd: string, loginDefinitions = ''): HostAccount[] {
  const configured = /^\s*UID_MIN\s+(\d+)/m.exec(loginDefinitions)?.[1];
  // Accounts may be older than a raised UID_MIN. UID_MAX is no bound: systemd-homed exceeds it.
  const uidMin = Math.max(1, Math.min(Number(configured ?? UID_MIN), UID_MIN));
  return passwd.split('\n').flatMap((line) => {
    const [name = '', , number = '', , , , shell = ''] = line.split(':');
    if (!/^\d+$/.test(number)) return [];
    const uid = Number(number);
    return [{ name, uid, isHuman: uid >= uidMin && uid !== NOBODY_UID && !NO_SHELL.test(shell) }];
  });
}
