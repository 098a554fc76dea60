/**
 * Unix accounts, and which of them an agent can run tasks as (docs/design/access.md#accounts).
 *
 * A name may consist of digits, as a staff number does, and may equal another account's uid. So a
 * name is a string and a uid is a number, and only `parseUid` makes the one from the other.
 */
import { LOCAL_USER } from './owners.ts';

/** What a login proves, and what a user's record holds. It is never read as a number. */
export type AccountName = string;
/** A uid that somebody has chosen who may choose any account. */
export type Uid = number & { readonly __brand: 'Uid' };
export type AccountId = AccountName | Uid;

/** An account of one host. */
export interface Account {
  readonly name: AccountName;
  readonly uid: number;
}

export const ROOT_ACCOUNT: AccountName = 'root';
/** The next number is -1 to the kernel, which then leaves a process' uid as it is. */
const UID_MAX = 2 ** 32 - 2;

/** A login gives the name `root` only to uid 0. */
export function isRoot(account: AccountId): boolean {
  return account === ROOT_ACCOUNT || account === 0;
}

/** Accepts only the form in which `id -u` prints a uid, so "007", "+7" and "0x7" are none. */
export function parseUid(text: string): Uid | undefined {
  return /^(0|[1-9]\d*)$/.test(text) && Number(text) <= UID_MAX ? (Number(text) as Uid) : undefined;
}

/**
 * Returns the account that a task of `owner` asks for: `requested`, or else the owner's. Digits mean
 * a uid only from root and `local`, because nobody else may choose. This does not authorize the choice.
 */
export function parseRequestedAccount(
  requested: string | undefined,
  owner: string,
  ownerAccount: AccountName | undefined,
): AccountId | undefined {
  if (requested === undefined || requested === ownerAccount) return ownerAccount;
  const mayChoose = owner === LOCAL_USER || ownerAccount === ROOT_ACCOUNT;
  return mayChoose ? (parseUid(requested) ?? requested) : requested;
}

/** A message has an account as text, and says beside it if that is a uid. */
export function encodeAccount(account: AccountId | undefined): {
  readonly account: string | undefined;
  readonly isUid?: true;
} {
  return typeof account === 'number' ? { account: String(account), isUid: true } : { account };
}

export function decodeAccount(text: string | undefined, isUid = false): AccountId | undefined {
  return isUid && text !== undefined ? (parseUid(text) ?? text) : text;
}

/**
 * Only root can switch accounts. Returns true if the agent's account is unknown or no account is
 * required.
 */
export function canRunAs(
  agentAccount: Account | undefined,
  required: AccountId | undefined,
): boolean {
  if (agentAccount === undefined || required === undefined) return true;
  return agentAccount.uid === 0 || isAccount(agentAccount, required);
}

export function isAccount(account: Account | undefined, id: AccountId): boolean {
  return id === (typeof id === 'number' ? account?.uid : account?.name);
}
