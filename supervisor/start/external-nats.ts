/** Starts a host that has the cluster's secrets and uses the NATS server of `--nats`. */

import { checkPayloadLimit } from '#protocol/nats/payload-sizes.ts';
import { raisePriority } from '#runtime/basics/cpu-priority.ts';
import { applySecretOverrides } from '../config/data-directory.ts';
import { readExternalNats } from '../config/external-nats.ts';
import { buildKeyringEnv } from '../config/keyring.ts';
import { writeHttpLoginFiles } from '../logins/login-manager.ts';
import { ClusterConnection } from './connection.ts';
import {
  cleanUpPreviousRun,
  createCluster,
  readZooCfg,
  type StartContext,
  type StartedHost,
  startChildren,
  takeDataDirectory,
} from './steps.ts';

export async function startWithExternalNats(
  context: StartContext,
  url: string,
): Promise<StartedHost> {
  const { plan, data, open } = context;
  const zooCfg = readZooCfg(context);
  await takeDataDirectory(context);
  const record = data.openCluster(plan.options.coords);
  const secrets = applySecretOverrides(data.loadSecrets());
  await cleanUpPreviousRun(context);
  raisePriority();

  const cluster = createCluster(context, {
    record,
    zooCfg,
    secrets,
    nats: { url },
    external: readExternalNats(data, url),
    env: buildKeyringEnv(data),
  });
  const role = { kind: 'externalNats', secrets } as const;
  // The server may be down, or refuse the login. The children would wait for it indefinitely, so we
  // connect before they start, and fail with the reason.
  open.connection = new ClusterConnection(context, cluster, role);
  const transport = await open.connection.connect({ user: 'master', password: secrets.master });
  const refusal = checkPayloadLimit(transport.maxPayloadBytes);
  if (refusal !== undefined) throw refusal;
  writeHttpLoginFiles(data, secrets, cluster.httpPorts.masters[0]);
  await startChildren(context, cluster, role);
  return open.connection.serve();
}
