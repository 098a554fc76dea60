/** The default cluster with one agent, whose one worker serves project/workflows.ts. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { type Ours, startOurs } from '../calls/ours.ts';
import { type Contender, runAndCheck } from './contender.ts';

export function startOurCluster(): Promise<Ours> {
  return startOurs({ coords: 3, masters: 2 }, join(import.meta.dirname, 'project/workflows.ts'));
}

export async function startMesozoo(): Promise<Contender> {
  const { client, listPids, stop } = await startOurCluster();
  const runOne = async (n: number) => client.result(await client.start('steps', randomUUID(), n));
  return { listPids, stop, run: (runs) => runAndCheck(runs, runOne) };
}
