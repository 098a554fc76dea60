/**
 * Starts a host that runs only an agent. Its supervisor has no NATS login, and so no connection: it
 * learns about the cluster from the other hosts' join servers.
 */
import { raisePriority } from '#runtime/basics/cpu-priority.ts';
import { readAgentOnlyEnv } from '../hosts/model/enrollment.ts';
import {
  cleanUpPreviousRun,
  createCluster,
  readZooCfg,
  type StartContext,
  type StartedHost,
  startChildren,
  takeDataDirectory,
} from './steps.ts';

export async function startAgentOnly(context: StartContext): Promise<StartedHost> {
  const { plan, data, host } = context;
  const zooCfg = readZooCfg(context);
  await takeDataDirectory(context);
  const record = data.openCluster(plan.options.coords);
  await cleanUpPreviousRun(context);
  raisePriority();

  const cluster = createCluster(context, {
    record,
    zooCfg,
    secrets: undefined,
    nats: { url: host.serverUrls },
    env: readAgentOnlyEnv(data)!,
  });
  await startChildren(context, cluster, { kind: 'agentOnly' });
  return { cluster, waitUntilReady: () => host.waitUntilReady() };
}
