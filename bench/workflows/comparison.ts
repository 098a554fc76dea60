/** Runs of five no-op steps in our cluster, in DBOS and in Restate, in alternating rounds. */
import { pause } from '#tests/cluster/harness.ts';
import { ARCHIVING_MS } from '../calls/loads.ts';
import { cpuTimeWithChildrenMs } from '../load/cpu-time.ts';
import type { Figure } from '../report.ts';
import type { Contender } from './contender.ts';
import { startMesozoo } from './ours.ts';
import { startDbos, startRestate } from './peers.ts';

const starters = { mesozoo: startMesozoo, DBOS: startDbos, Restate: startRestate };

interface Round {
  readonly cpuMs: number;
  readonly perSecond: number;
}

/** Each system first has a round that is not measured, so that its code is compiled. */
export async function compare(rounds: number, runs: number): Promise<Figure[]> {
  const systems: { name: string; contender: Contender; measured: Round[] }[] = [];
  try {
    for (const [name, start] of Object.entries(starters))
      systems.push({ name, contender: await start(), measured: [] });
    for (const { contender } of systems) await contender.run(runs);
    await pause(ARCHIVING_MS);
    for (let round = 0; round < rounds; round++)
      for (const { name, contender, measured } of systems) {
        measured.push(await measureRound(contender, runs));
        console.error(name, JSON.stringify(measured.at(-1)));
      }
  } finally {
    for (const { contender } of systems) await contender.stop();
  }
  const toFigure = (field: keyof Round, unit: string): Figure => {
    const [ours, ...peers] = systems.map(
      ({ name, measured }) => [name, measured.map((one) => one[field])] as const,
    );
    return { what: 'runs of five steps', unit, values: ours![1], peers: Object.fromEntries(peers) };
  };
  return [toFigure('cpuMs', 'cpu ms'), toFigure('perSecond', '/s')];
}

/** The cpu time is that of all the system's processes and this one, archiving included. */
async function measureRound(contender: Contender, runs: number): Promise<Round> {
  // PostgreSQL starts and ends a process for each connection.
  const readCpuMs = () => cpuTimeWithChildrenMs([...contender.listPids(), process.pid]);
  const beforeMs = readCpuMs();
  const startedMs = performance.now();
  await contender.run(runs);
  const perSecond = (1000 * runs) / (performance.now() - startedMs);
  await pause(ARCHIVING_MS);
  return { cpuMs: (readCpuMs() - beforeMs) / runs, perSecond };
}
