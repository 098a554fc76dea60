/** The leader's validation of a reconfig request. */
import { MesozooError } from '#protocol/core/errors.ts';
import {
  type Configuration,
  type Identity,
  permissions,
  type QuorumMember,
} from '#protocol/znodes/operations.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import type { PaxosStatus } from '../paxos/model/contract.ts';
import type { ReconfigRequest } from '../peers/peer-messages.ts';
import { allows, internAcl } from '../znodes/model/acl.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import { applyMembershipChange, type Servers } from './change.ts';
import type { PresenceTable } from './presence.ts';
import { validateServerIds } from './server-lines.ts';

/**
 * A member that lags further cannot join yet: the new members might have no majority until it has
 * caught up.
 */
export const LAG_SLOTS_MAX = 10_000;
/** An identity that passes every ACL. */
const SUPER: readonly Identity[] = [{ scheme: 'super', id: '' }];

/**
 * Returns the resulting servers, or throws. Checks in ZooKeeper's order (PrepRequestProcessor), so
 * that clients get the same first error.
 */
export function validateReconfig(
  message: ReconfigRequest,
  { configuration, decidedUpTo }: PaxosStatus,
  state: ZnodeState,
  presence: PresenceTable,
  nowMs: number,
): Servers {
  const version = state.exists(CONFIG_PATH)?.mzxid;
  if (message.version !== -1 && message.version !== version)
    throw new MesozooError('BAD_VERSION', `the current configuration has version ${version}`);
  const servers = applyMembershipChange(
    configuration,
    message,
    (id) => presence.find(id, nowMs)?.disk,
  );
  checkConnected(presence, configuration, servers.members, decidedUpTo - LAG_SLOTS_MAX, nowMs);
  const { acl } = state.acl(CONFIG_PATH, SUPER);
  if (!allows(internAcl(acl), permissions.write, message.identities))
    throw new MesozooError('NO_AUTH', `the ACL of ${CONFIG_PATH} does not grant write permission`);
  validateServerIds([...servers.members, ...(servers.observers ?? [])]);
  return servers;
}

/** Checks only voting members: a missing observer blocks nothing. */
function checkConnected(
  presence: PresenceTable,
  { members: current }: Configuration,
  members: readonly QuorumMember[],
  slot: number,
  nowMs: number,
): void {
  const joining = members.filter(({ id }) => !current.some((member) => member.id === id));
  const behind = joining.find((member) => !presence.isStored([member], slot, nowMs));
  if (behind !== undefined)
    throw new MesozooError(
      'NEW_CONFIG_NO_QUORUM',
      `member ${behind.id} lags too far behind; retry when it has caught up`,
    );
  if (!presence.isStored(members, slot, nowMs))
    throw new MesozooError(
      'NEW_CONFIG_NO_QUORUM',
      'a majority of the new members must be connected and up to date',
    );
}
