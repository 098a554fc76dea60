/** `--address` and `--server` of `mesozoo up`, which also apply to a running host. */
import { isDeepStrictEqual } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { resolveAddresses } from '#runtime/net/local-address.ts';
import { isRunning } from '#supervisor/children/orphans.ts';
import type { DataDirectory } from '#supervisor/config/data-directory.ts';
import { writeSettingsFile } from '#supervisor/config/settings.ts';
import { writeMovedServers } from '#supervisor/hosts/address/moved-servers.ts';
import { readEnrollment } from '#supervisor/hosts/model/enrollment.ts';
import { getListenAddress, isLoopback } from '#supervisor/hosts/model/ports.ts';
import type { StartPlan } from '#supervisor/start/plan.ts';

/** Resolves with true if the running supervisor does all that was asked. Rejects with BAD_ARGUMENT. */
export async function changeAddresses(data: DataDirectory, plan: StartPlan): Promise<boolean> {
  const { saved, settings, options, hasChanges } = plan;
  const { address, server, atBoot } = options;
  const local = readEnrollment(data);
  const isMoving = address !== undefined && local?.servers.length && address !== local.address;
  if (isMoving && address !== saved.address) await assertReachable(address, local.address);
  const needsRestart =
    !isDeepStrictEqual({ ...saved, address }, { ...settings, address }) ||
    (isMoving && getListenAddress(address) !== getListenAddress(local.address));
  const staysRunning = isRunning(data) && !atBoot;
  if (staysRunning && needsRestart) return false;
  if (server !== undefined) writeMovedServers(data, server);
  if (staysRunning && hasChanges) writeSettingsFile(data, settings);
  return staysRunning && (hasChanges || server !== undefined);
}

/** The other hosts would follow a mistyped name, and each would have to be told the right one. */
async function assertReachable(address: string, previous: string): Promise<void> {
  const isKnown = (await resolveAddresses(address)).length > 0;
  if (isKnown && (!isLoopback(address) || isLoopback(previous))) return;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `--address: ${address} ${isKnown ? 'is a loopback address' : 'does not resolve'}: use one that the other hosts can reach`,
  );
}
