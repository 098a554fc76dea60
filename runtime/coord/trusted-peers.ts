/** Decides which local accounts use a coord's ZooKeeper port without a login. */
import { spawnSync } from 'node:child_process';
import type { Logger, TcpEnds } from '#actors/ports/actor.ts';
import type { AccountName } from '#protocol/auth/accounts.ts';
import { buildLookupArgs } from '../auth/passwd.ts';
import { findPeerUid } from '../net/tcp-ends.ts';

const ROOT_UID = 0;
/** A name service that hangs must not keep the coord from starting. */
const LOOKUP_TIMEOUT_MS = 5_000;

/** Returns a test for root, the process's own account, and the comma-separated `accounts`. */
export function createPeerCheck(
  accounts: string | undefined,
  log: Logger,
): (ends: TcpEnds) => boolean {
  const uids = new Set([ROOT_UID, process.getuid!()]);
  for (const account of accounts?.split(',') ?? []) {
    const uid = findUid(account as AccountName);
    if (uid !== undefined) uids.add(uid);
    else log.warn('unknown account in --zookeeper-accounts: create it, and restart', { account });
  }
  return (ends) => {
    const uid = findPeerUid(ends);
    return uid !== undefined && uids.has(uid);
  };
}

function findUid(account: AccountName): number | undefined {
  const options = { encoding: 'utf8', timeout: LOOKUP_TIMEOUT_MS } as const;
  const { status, stdout } = spawnSync('perl', buildLookupArgs(account), options);
  return status === 0 ? Number(stdout.split(':')[2]) : undefined;
}
