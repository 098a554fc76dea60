/** The MasterInfo of v1 responses and events. */

import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { MESOS_VERSION } from '../../../../shared/http/version.ts';
import { ipToNumber } from '../../../config/master-info.ts';
import type { MasterOptions } from '../../../config/options.ts';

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
