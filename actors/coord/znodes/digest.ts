/** The digest of the replicated state, which members compare and snapshots record. */
import { NO_BALLOT } from '#protocol/core/ids.ts';
import type { ZnodeState } from './model/contract.ts';
import { formatHash, hasher } from './model/hash.ts';
import type { SessionStore } from './sessions/sessions.ts';
import type { Tree } from './store/tree.ts';

/**
 * Must change whenever the hashed fields or the hash function change. Digests of different formats
 * are not compared.
 */
export const DIGEST_FORMAT = 1;

export function computeDigest(
  {
    slot,
    zxid,
    ballot,
    configuration,
  }: Pick<ZnodeState, 'slot' | 'zxid' | 'ballot' | 'configuration'>,
  tree: Tree,
  sessionStore: SessionStore,
): string {
  const nodes = tree.sum.compute();
  const sessions = sessionStore.computeSum();
  hasher.begin(8);
  hasher.number(slot);
  hasher.number(zxid);
  // A tree from before the cluster version 1.2 has no ballot. All releases must agree on its digest.
  if (ballot !== NO_BALLOT) hasher.number(ballot);
  hasher.number(tree.size);
  hasher.word(nodes.high);
  hasher.word(nodes.low);
  hasher.number(sessionStore.all.size);
  hasher.word(sessions.high);
  hasher.word(sessions.low);
  const { members, observers = [] } = configuration;
  for (const { id, disk, address } of members) {
    hasher.word(id);
    hasher.text(disk);
    if (address !== undefined) hasher.text(address);
  }
  for (const { id, address = '' } of observers) {
    hasher.word(id);
    hasher.text('observer');
    hasher.text(address);
  }
  hasher.end();
  return formatHash(hasher.high, hasher.low);
}
