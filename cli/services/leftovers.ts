/** Warns of what `apply` leaves behind: it removes no service, and moves no data. */

import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { ServiceSummary } from '#protocol/services/service-views.ts';
import { toShortName } from '#protocol/services/spec/names.ts';
import type { Context } from '../core/context.ts';
import { send } from './requests.ts';
import { listVolumes } from './volumes.ts';

/** `specs` are all services of one file. Call it before they are applied. */
export async function reportLeftovers(
  context: Context,
  specs: readonly ServiceInput[],
): Promise<void> {
  const { application } = specs[0]!;
  if (application === undefined) return;
  const { services } = await send(context, 'service.list', {});
  const members = services.filter((one) => one.application === application);
  for (const { name, state } of members)
    if (state !== 'removing' && !specs.some((spec) => spec.name === name))
      context.report(
        `mesozoo: warning: ${name} is no longer in the file, and stays as it is; to remove it, run: mesozoo service rm ${name}`,
      );
  if (members.length === 0) await reportUnnamed(context, specs, services);
}

/** Reports the caller's services and volumes that the same file would have without its name. */
async function reportUnnamed(
  context: Context,
  specs: readonly ServiceInput[],
  services: readonly ServiceSummary[],
): Promise<void> {
  const user = await send(context, 'user.get', {});
  const isUnnamed = (one: Pick<ServiceSummary, 'owner' | 'application'>) =>
    one.owner === user.name && one.application === undefined;
  const volumes = (await listVolumes(context)).filter(isUnnamed).map(({ name }) => name);
  for (const spec of specs) {
    const shortName = toShortName(spec);
    const mounts = spec.volumes ?? [];
    const isMounted = (volume: string) =>
      mounts.some(({ name, scope }) => name === volume && scope !== 'application');
    const wasMounted = (volume: string) =>
      mounts.some(
        ({ name }) => name === volume || `${shortName}-${name}` === volume.replace(/-\d+$/, ''),
      );
    const left = volumes.filter((one) => wasMounted(one) && !isMounted(one));
    if (services.some((one) => isUnnamed(one) && one.name === shortName))
      context.report(
        `mesozoo: warning: ${spec.name} is a new service, and ${shortName} stays as it is; to update that one, use a file without a name`,
      );
    if (left.length > 0)
      context.report(
        `mesozoo: warning: ${spec.name} does not get the data in ${left.join(', ')}; to move it, see "Naming an existing application" in docs/reference/services/applications.md`,
      );
  }
}
