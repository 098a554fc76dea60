/** A machine that runs only an agent has no NATS on loopback: its command line finds the cluster by a context. */

import { readConfigFile, writeConfigFile } from '../../cli/core/config/config-file.ts';
import type { Config } from '../../cli/core/config/config-schema.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { type Enrolment, tlsPathsOf } from './join/enrolment.ts';
import { isLoopback, natsUrlOf } from './ports.ts';

/** Called as the machine is; in use, unless another one is, or the cluster runs on this very machine. Rejects with BAD_ARGUMENT. */
export function addContext(data: DataDirectory, enrolment: Enrolment): Promise<void> {
  const { name, servers } = enrolment;
  const context = { nats: natsUrlOf(servers).split(','), tls: { ca: tlsPathsOf(data).ca } };
  const usual = isLoopback(enrolment.address) ? undefined : name;
  return change(enrolment, ({ current = usual, contexts }) => ({
    ...(current !== undefined && { current }),
    contexts: { ...contexts, [name]: context },
  }));
}

/** With the servers of now, and the credentials that somebody has put in; one that he has removed stays away. */
export function renewContext(enrolment: Enrolment): Promise<void> {
  const { name, servers } = enrolment;
  return change(enrolment, (config) => {
    const former = config.contexts[name];
    const nats = natsUrlOf(servers).split(',');
    return former && { ...config, contexts: { ...config.contexts, [name]: { ...former, nats } } };
  });
}

export function removeContext(enrolment: Enrolment): Promise<void> {
  return change(
    enrolment,
    ({ current, contexts: { [enrolment.name]: removed, ...contexts } }) =>
      removed && { contexts, ...(current !== enrolment.name && { current }) },
  );
}

async function change({ joined }: Enrolment, edit: (config: Config) => Config | undefined) {
  if (joined?.configFile === undefined) return;
  const edited = edit((await readConfigFile(joined.configFile)) ?? { contexts: {} });
  if (edited !== undefined) writeConfigFile(joined.configFile, edited);
}
