/** Starts a host that has the cluster's secrets and runs its own nats-server. */

import { setTimeout as pause } from 'node:timers/promises';
import { acceptsConnections } from '#runtime/basics/accepts-connections.ts';
import { raisePriority } from '#runtime/basics/cpu-priority.ts';
import { applySecretOverrides } from '../config/data-directory.ts';
import { buildKeyringEnv } from '../config/keyring.ts';
import { readEnrollment } from '../hosts/model/enrollment.ts';
import { LoginManager, openEarlySocket } from '../logins/login-manager.ts';
import {
  assertPortFree,
  ensureMultiHostNatsServer,
  ensureNatsServer,
} from '../nats/nats-server.ts';
import { buildServersSection, openServerLogins } from '../nats/server-logins.ts';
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

const POLL_MS = 60;

export async function startWithOwnNats(context: StartContext): Promise<StartedHost> {
  const { plan, data, reporter, stopping, open } = context;
  const { coords, portOffset, anonymous } = plan.options;
  const isHandover = plan.handover !== undefined;
  const zooCfg = readZooCfg(context);
  await takeDataDirectory(context);
  // The previous supervisor's nats-server may still run, and commands then ask this socket for their
  // logins. They wait at an open socket, so it is opened before the slow steps.
  const socket = await openEarlySocket(data, portOffset);
  const record = data.openCluster(coords);
  const secrets = applySecretOverrides(data.loadSecrets());
  await cleanUpPreviousRun(context);
  // A handover adopts the running nats-server, so a download would not replace it.
  const isMultiHost = !isHandover && readEnrollment(data) !== undefined;
  const ensure = isMultiHost ? ensureMultiHostNatsServer : ensureNatsServer;
  const server = await ensure((step) => reporter.progress(`${step} …`));
  stopping.throwIfAborted();
  // Only now, because the package manager that fetches nats-server would inherit the priority.
  raisePriority();

  const serverLogins = openServerLogins(data, isHandover);
  const cluster = createCluster(context, {
    record,
    zooCfg,
    secrets,
    serverLogins,
    nats: { server },
    env: buildKeyringEnv(data),
  });
  // In a handover, the nats-server that we are about to adopt has the port.
  if (!isHandover) await assertPortFree(cluster.natsPort);
  await cluster.configureNats('servers', buildServersSection(serverLogins));
  const logins = new LoginManager({ data, cluster, secrets, reporter, anonymous });
  open.logins = logins;
  await logins.open(socket);
  const role = { kind: 'ownNats', secrets, logins } as const;
  await startChildren(context, cluster, role);

  // A first connection gives up after a few seconds, which nats-server may need on a busy host.
  while (!(await acceptsConnections(cluster.natsPort)))
    await pause(POLL_MS, undefined, { signal: stopping });
  stopping.throwIfAborted();
  reporter.success('NATS', `nats-server ${server.version} at ${cluster.natsUrl}`);
  open.connection = new ClusterConnection(context, cluster, role);
  await open.connection.connect(serverLogins.master);
  return open.connection.serve();
}
