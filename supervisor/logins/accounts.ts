/** Looks up this host's Unix accounts, for local authentication. */

import { execFile } from 'node:child_process';
import { hostname } from 'node:os';
import { promisify } from 'node:util';
import { type Account, type AccountName, ROOT_ACCOUNT } from '#protocol/auth/accounts.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { buildLookupArgs } from '#runtime/auth/passwd.ts';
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
/** Bounds the processes that wait for a name service. */
const LOOKUPS_MAX = 64;

/** The lookups in progress, which all callers share. */
const lookups = new Map<AccountName | number, Promise<HostAccount | undefined>>();

/** Returns the accounts in /etc/passwd. Tests pass another directory. */
export function listAccounts(directory = '/etc'): HostAccount[] {
  return parsePasswd(
    tryReadText(`${directory}/passwd`) ?? '',
    tryReadText(`${directory}/login.defs`) ?? '',
  );
}

/**
 * Also looks in directory services. Returns undefined for a uid without a name. Rejects with
 * AUTH_FAILED if the name does not identify the uid, or as `lookUpAccount` does.
 */
export async function findAccount(
  uid: number,
  listed = listAccounts(),
): Promise<HostAccount | undefined> {
  const local = listed.find((account) => account.uid === uid);
  const account = local ?? (await lookUpAccount(uid));
  if (account === undefined) return undefined;
  // From here on only the name travels, and an agent turns it into a uid again. A directory may
  // have an "ada" although /etc/passwd has another, and her tasks would run as that one.
  const { name } = account;
  const named = listed.find((each) => each.name === name) ?? (await lookUpAccount(name));
  if (named === undefined) return undefined;
  if (named.uid !== uid || (name === ROOT_ACCOUNT && uid !== 0))
    throw new MesozooError(
      'AUTH_FAILED',
      `cannot log in, because uid ${uid} shares the name ${name} with another account on ${hostname()}: rename one of them, or log in with a password`,
    );
  // A directory service may assign any uid to a person.
  return local ?? { ...account, isHuman: true };
}

/** Asks the name service for a name or uid. Rejects with UNAVAILABLE if that takes too long. */
export async function lookUpAccount(key: AccountName | number): Promise<HostAccount | undefined> {
  if (!lookups.has(key) && lookups.size >= LOOKUPS_MAX) throw createSilenceError(key);
  if (!lookups.has(key))
    lookups.set(
      key,
      runLookup(key).finally(() => lookups.delete(key)),
    );
  return lookups.get(key);
}

/** A name service that is down gives the same answer as for an unknown uid, so this is retried. */
export function createUnknownUidError(uid: number): MesozooError {
  return new MesozooError(
    'UNAVAILABLE',
    `cannot log in, because uid ${uid} has no account name on ${hostname()}: its name service may be down; try again when "getent passwd ${uid}" shows the account`,
  );
}

function createSilenceError(key: AccountName | number): MesozooError {
  return new MesozooError(
    'UNAVAILABLE',
    `cannot log in, because the name service of ${hostname()} does not answer: try again when "getent passwd ${key}" does`,
  );
}

async function runLookup(key: AccountName | number): Promise<HostAccount | undefined> {
  try {
    const options = { timeout: LOOKUP_MS, killSignal: 'SIGKILL' } as const;
    const { stdout } = await promisify(execFile)('perl', buildLookupArgs(key), options);
    return parsePasswd(stdout, tryReadText('/etc/login.defs'))[0];
  } catch (error) {
    if ((error as { killed?: boolean }).killed) throw createSilenceError(key);
    return undefined;
  }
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
