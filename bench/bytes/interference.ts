/** What a transfer at full speed costs the rest of the cluster. */
import { pause } from '#tests/cluster/harness.ts';
import { median } from '../load/histogram.ts';
import type { Figure } from '../report.ts';
import type { MeasuredCluster } from '../scale/measured-cluster.ts';
import type { Script } from './loads.ts';
import type { Site } from './sites.ts';

const PROBE_INTERVAL_MS = 20;
const IDLE_MS = 3_000;

/** Another client writes a znode, which needs NATS, the quorum and its disks, and lists tasks. */
export async function measureInterference(
  cluster: MeasuredCluster,
  site: Site,
  { name, prepare = '', script }: Script & { readonly name: string },
  rounds: number,
): Promise<Figure[]> {
  const countFaults = () =>
    cluster.countLeaderships() +
    cluster.countLogged('coord-1', 'leader known') +
    cluster.countLogged('coord-*', 'session expired');
  const probe = async (until: Promise<unknown>) => {
    let isOver = false;
    const ended = until.finally(() => {
      isOver = true;
    });
    const latenciesMs: number[] = [];
    while (!isOver) {
      const startMs = performance.now();
      await cluster.ask('znode.create', { path: '/probe-', sequential: true });
      await cluster.ask('task.list', { limit: 10 });
      latenciesMs.push(performance.now() - startMs);
      await pause(PROBE_INTERVAL_MS);
    }
    await ended;
    return median(latenciesMs);
  };
  const [idle, values, faults]: [number[], number[], number[]] = [[], [], []];
  for (let round = 0; round < rounds; round++) {
    await site(prepare || ':');
    const faultsBefore = countFaults();
    idle.push(await probe(pause(IDLE_MS)));
    values.push(await probe(site(script)));
    faults.push(countFaults() - faultsBefore);
  }
  return [
    { what: `${name}: another client's requests`, unit: 'ms', values, peers: { idle } },
    { what: `${name}: elections and expired sessions`, unit: '', values: faults },
  ];
}
