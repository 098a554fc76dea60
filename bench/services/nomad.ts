/** Nomad with its own service discovery and Traefik, driven through Nomad's HTTP API. */
import { readFileSync } from 'node:fs';
import { ensureCondaProgram } from '#tests/support/conda.ts';
import { type Contender, waitFor } from './contender.ts';
import { CLIENTS, startNomadAgents, startTraefik } from './nomad-cluster.ts';
import { Processes } from './nomad-processes.ts';

interface Deployment {
  readonly JobSpecModifyIndex: number;
  readonly Status: string;
}

const JobHCL = readFileSync(new URL('web.nomad.hcl', import.meta.url), 'utf8');
const DRAIN_DEADLINE_NS = 3600e9;

export async function startNomad(backendPath: string): Promise<Contender> {
  const nomadPath = await ensureCondaProgram('nomad');
  const traefikPath = await ensureCondaProgram('traefik');
  const processes = new Processes();
  try {
    const url = await startNomadAgents(processes, nomadPath);
    const proxyUrl = await startTraefik(processes, traefikPath, url);
    return { proxyUrl, ...(await connect(processes, url, processes.addProgram(backendPath))) };
  } catch (error) {
    await processes.stop();
    throw error;
  }
}

async function connect(
  processes: Processes,
  url: string,
  backendPath: string,
): Promise<Omit<Contender, 'proxyUrl'>> {
  const request = async <Reply>(path: string, body?: object) => {
    const options = body && { method: 'PUT', body: JSON.stringify(body) };
    const response = await fetch(`${url}/v1/${path}`, options);
    if (!response.ok) throw new Error(`Nomad's /v1/${path}: ${await response.text()}`);
    return (await response.json()) as Reply;
  };
  const waitForClients = () =>
    waitFor("Nomad's clients", async () => {
      const nodes = await request<{ ID: string; Name: string; Status: string }[]>('nodes');
      return nodes.filter(({ Status }) => Status === 'ready').length === CLIENTS && nodes;
    });
  const nodes = await waitForClients();
  return {
    async deploy(release) {
      const Variables = Object.entries({ ...release, backendPath })
        .map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`)
        .join('');
      const { JobModifyIndex } = await waitFor('a leader', async () => {
        const Job = await request('jobs/parse', { JobHCL, Variables });
        return request<{ JobModifyIndex: number }>('jobs', { Job });
      });
      // An automatic revert is a further deployment, of a later version of the job.
      const last = await waitFor('the deployment', async () => {
        const latest = await request<Deployment | null>('job/web/deployment');
        return (
          latest?.Status === 'successful' && latest.JobSpecModifyIndex >= JobModifyIndex && latest
        );
      });
      return last.JobSpecModifyIndex === JobModifyIndex ? undefined : 'Nomad reverted the job';
    },
    setGreeting: (greeting) => request('var/nomad/jobs/web', { Items: { greeting } }),
    countDiscovered: async () => (await request<unknown[]>('service/web')).length,
    async listPlacements() {
      const all = await request<{ NodeID: string; ClientStatus: string }[]>(
        'allocations?task_states=false',
      );
      return all
        .filter(({ ClientStatus }) => ClientStatus === 'pending' || ClientStatus === 'running')
        .map(({ NodeID }) => NodeID);
    },
    setDraining: (nodeId, isDraining) =>
      request(
        `node/${nodeId}/drain`,
        isDraining ? { DrainSpec: { Deadline: DRAIN_DEADLINE_NS } } : { MarkEligible: true },
      ),
    async killAgent(nodeId) {
      const restart = await processes.kill(nodes.find(({ ID }) => ID === nodeId)!.Name);
      return async () => {
        restart();
        await waitForClients();
      };
    },
    async killLeader() {
      const restart = await processes.kill('server');
      restart();
    },
    stop: processes.stop,
  };
}
