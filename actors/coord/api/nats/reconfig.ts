/** The `reconfig` request over NATS, with the same rules and reply as in ZooKeeper's protocol. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import { superIdentity } from '../access/identities.ts';
import type { ReconfigRules } from '../client-api.ts';
import type { Quorum } from '../quorum.ts';
import type { PendingRequest } from './pending-request.ts';
import type { ZnodeBody } from './validation.ts';

/** Throws RECONFIG_DISABLED, TOO_MANY_REQUESTS. */
export function reconfigure(
  request: PendingRequest,
  { joining, leaving, newMembers, version }: ZnodeBody<'reconfig'>,
  identities: readonly Identity[],
  rules: ReconfigRules,
  quorum: Quorum,
): void {
  if (!rules.isEnabled) throw new MesozooError('RECONFIG_DISABLED');
  const change = {
    joining: joining ?? null,
    leaving: leaving ?? null,
    newMembers: newMembers ?? null,
    version,
    identities: rules.effectiveIdentities(identities),
  };
  quorum.reconfigure(change, (error) => {
    if (error !== undefined) {
      request.fail(error);
      return;
    }
    const state = quorum.state();
    const { data, stat } = state.get(CONFIG_PATH, [superIdentity]);
    request.answerData(data, { stat, zxid: state.zxid });
  });
  request.isSubmitted = true;
}
