/** The MasterInfo of v1 responses and events. */

import { ipToNumber } from '#actors/master/config/master-info.ts';
import type { MasterOptions } from '#actors/master/config/options.ts';
import { MESOS_VERSION } from '#actors/shared/http/version.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';

export function masterInfoView({
  masterId,
  hostname,
  ip,
  port,
}: Pick<MasterOptions, 'masterId' | 'hostname' | 'ip' | 'port'>): Mesos<'MasterInfo'> {
  return {
    id: masterId,
    ip: ipToNumber(ip),
    port,
    pid: `master@${ip}:${port}`,
    hostname,
    version: MESOS_VERSION,
    address: { hostname, ip, port },
    // The third is QUOTA_V2, for which v1 has no name.
    capabilities: [{ type: 'AGENT_UPDATE' }, { type: 'AGENT_DRAINING' }, {}],
  };
}
