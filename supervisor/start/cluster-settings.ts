/** The options of the local cluster that follow from the settings and the data directory. */

import type { ClusterOptions } from '../cluster/cluster-options.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { readExternalNats } from '../config/external-nats.ts';
import { buildKeyringEnv } from '../config/keyring.ts';
import type { UpOptions } from '../config/options.ts';
import { buildChildEnv } from '../config/settings-table.ts';
import { getTlsPaths, readAgentOnlyEnv } from '../hosts/model/enrollment.ts';

export function buildClusterOptions(data: DataDirectory, options: UpOptions) {
  const { masters, agents, portOffset, dnsPort, logLevel } = options;
  return {
    data,
    external: readExternalNats(data, options.nats),
    masters,
    agents,
    portOffset,
    dnsPort,
    // `mesozoo/testing` reserves a range for each agent.
    taskPorts: process.env.MESOZOO_TASK_PORTS?.split(','),
    logLevel,
    coords: data.readCoords().present,
    prefersFirstMaster: true,
    env: {
      MESOZOO_HOST_CERT: getTlsPaths(data).cert,
      ...(readAgentOnlyEnv(data) ?? buildKeyringEnv(data)),
      ...buildChildEnv(options),
    },
  } satisfies Partial<ClusterOptions>;
}
