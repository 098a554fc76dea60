/** mesozoo with default settings: three coords, two masters and three agents. */
import type { ConfigChangeReply } from '#protocol/services/config-api.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { ServiceChangeReply, ServiceStatus } from '#protocol/services/service-views.ts';
import { requestJson, startCluster } from '#tests/cluster/harness.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { type Contender, TASK_PORTS, waitFor } from './contender.ts';

const name = 'web';
const key = 'web/greeting';

export async function startOurs(backendPath: string): Promise<Contender> {
  const listen = await reservePort();
  const taskPorts = TASK_PORTS.map((range) => range.join('-'));
  const cluster = await startCluster({ taskPorts });
  const client = await cluster.client();
  const request = async <Reply>(endpoint: string, body: object) => {
    const reply = await requestJson(client, `mz.${endpoint}`, body);
    if (reply.error) throw new Error(`mz.${endpoint}: ${JSON.stringify(reply.error)}`);
    return reply as Reply;
  };
  const getStatus = () => request<ServiceStatus>('service.status', { name });
  const waitForDeployment = () =>
    waitFor('the deployment', async () => {
      const { deployment } = await getStatus();
      return deployment.endedAtMs !== undefined && deployment;
    });
  return {
    proxyUrl: `http://127.0.0.1:${listen}`,
    async deploy({ version, count, parallelism, deadlineSeconds }) {
      const spec: ServiceInput = {
        name,
        count,
        listen,
        argv: [backendPath],
        env: { VERSION: version },
        resources: { cpus: 0.02, mem: 32, ports: 1 },
        readinessCheck: { http: { path: '/health' } },
        config: [{ key, env: 'GREETING' }],
        update: { maxSurge: parallelism, deadlineSeconds },
      };
      await waitFor('a leader', () => request<ServiceChangeReply>('service.apply', spec));
      const { state, message, failure } = await waitForDeployment();
      return state === 'succeeded' ? undefined : JSON.stringify({ state, message, failure });
    },
    async setGreeting(value) {
      const { services } = await request<ConfigChangeReply>('config.set', { key, value });
      if (services.length > 0) await waitForDeployment();
    },
    async countDiscovered() {
      const path = `/services/${name}`;
      return (await request<{ children: string[] }>('znode.children', { path })).children.length;
    },
    async listPlacements() {
      const { instances } = await getStatus();
      const { agents } = await request<{ agents: { agentId: string; state: string }[] }>(
        'cluster.agents',
        {},
      );
      const reachable = agents
        .filter(({ state }) => state !== 'unreachable')
        .map(({ agentId }) => agentId);
      return instances.flatMap(({ agentId }) => reachable.filter((id) => id === agentId));
    },
    setDraining: (agentId, isDraining) =>
      request(isDraining ? 'cluster.drain' : 'cluster.undrain', { agentId }),
    async killAgent(agentId) {
      const processName = agentId.split('-', 2).join('-');
      await cluster.kill(processName);
      return async () => {
        cluster.start(processName);
        await cluster.waitUntilHealthy();
      };
    },
    async killLeader() {
      const leader = await cluster.leadingMaster();
      await cluster.kill(leader);
      cluster.start(leader);
    },
    stop: () => cluster.stop(),
  };
}
