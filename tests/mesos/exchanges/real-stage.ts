/** The same stage of real processes, on real sockets and in real time. */
import { ask, pause, startCluster } from '../../cluster/harness.ts';
import { sendTo } from '../real-request.ts';
import { LOOK_MS, type Stage } from './stages.ts';

export async function realStage(): Promise<Stage> {
  const cluster = await startCluster({
    coords: 1,
    masters: 1,
    agents: 2,
    pages: true,
    taskPorts: '31000-32000',
    env: {
      MESOZOO_CPUS: '2',
      MESOZOO_MEM: '1024',
      MESOZOO_DISK: '4096',
      MESOZOO_GPUS: '0',
      MESOZOO_HOSTNAME: 'localhost',
    },
  });
  const { masters, agents } = cluster.pagePorts;
  const state = await ask(await cluster.client(), 'mz.cluster.state', {}, 30_000);
  return {
    agentIds: (state.agents as { agentId: string }[]).map(({ agentId }) => agentId).sort(),
    send: (request, agent = 0) => sendTo(agents[agent - 1] ?? masters[0]!, request),
    async wait(ms, enough) {
      const untilMs = performance.now() + ms;
      while (performance.now() < untilMs && !enough?.()) await pause(LOOK_MS);
    },
    close: () => cluster.stop(),
  };
}
