/** Parses ZooKeeper's `reconfig` request, and writes its reply, the new configuration. */

import type { ReconfigArguments } from '#actors/coord/membership/membership.ts';
import type { ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import { errorCatalogue, type MesozooError } from '#protocol/core/errors.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import { superIdentity } from '../../access/identities.ts';
import type { ReconfigRules } from '../../client-api.ts';
import type { GatewaySettings } from '../config/settings.ts';
import type { JuteReader, JuteWriter } from './jute.ts';

/** The same settings for the NATS API, which has no super users of its own. */
export function reconfigRules(settings: GatewaySettings): ReconfigRules {
  return {
    isEnabled: settings.reconfigEnabled,
    effectiveIdentities: (identities) => reconfigIdentities(identities, settings),
  };
}

function reconfigIdentities(
  identities: readonly Identity[],
  { reconfigByAnyone, superDigest }: GatewaySettings,
): readonly Identity[] {
  const isSuper = identities.some(({ scheme, id }) => scheme === 'digest' && id === superDigest);
  return reconfigByAnyone || isSuper ? [superIdentity, ...identities] : identities;
}

/** Throws MARSHALLING_ERROR. */
export function readReconfig(
  reader: JuteReader,
  identities: readonly Identity[],
  settings: GatewaySettings,
): ReconfigArguments {
  const reconfigByAnyone = settings.reconfigByAnyone && settings.isLocked?.() !== true;
  return {
    joining: reader.stringOrNull(),
    leaving: reader.stringOrNull(),
    newMembers: reader.stringOrNull(),
    version: reader.long(),
    identities: reconfigIdentities(identities, { ...settings, reconfigByAnyone }),
  };
}

/** Replies with the data and Stat of the config znode from the local state. */
export function writeConfiguration(out: JuteWriter, xid: number, state: ZnodeState): void {
  const { data, stat } = state.get(CONFIG_PATH, [superIdentity]);
  out.reply(xid, state.zxid, 0);
  out.buffer(data);
  out.stat(stat);
  out.end();
}

/** Whether the outcome is known. An unknown outcome is signalled by closing the connection. */
export function isDefinite(error: MesozooError): boolean {
  return errorCatalogue[error.code].definite;
}
