/**
 * Exit code 0 means the whole result of one run. Random scripts run on a real cluster while something
 * interrupts them, each with another kind of reader. The oracle is the same script in a local shell.
 * PROPERTY_SEED selects other scripts.
 */
import { hash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { type Client, connect } from '#cli/client.ts';
import { scaleCases } from '../long-form.ts';
import { startCluster, type TestCluster } from './harness.ts';
import { type Reader, readers } from './whole-results/readers.ts';
import { type Result, Run, waitUntil } from './whole-results/run.ts';
import { script } from './whole-results/scripts.ts';

const ROUNDS = 12;
const ROUND_TIMEOUT_MS = 240_000;

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-whole-'));
let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  // All tasks of a round run at once.
  const env = { MESOZOO_CPUS: '32' };
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, closesSessions: true, env });
  client = await connect({ nats: cluster.natsUrl });
}, 120_000);
afterAll(async () => {
  await client?.close();
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true });
}, 120_000);

interface Interruption {
  readonly name: string;
  /** Called while each script waits in its middle. */
  inject(runs: readonly Run[]): Promise<void>;
  /** The readers that may report an error. All others must succeed. */
  readonly mayBreak: readonly Reader['kind'][];
  /** The readers to which it does not apply. */
  readonly spares?: readonly Reader['kind'][];
}

async function restart(name: string, meanwhile?: () => Promise<void>): Promise<void> {
  await cluster.kill(name);
  await meanwhile?.();
  cluster.start(name);
  await cluster.waitUntilHealthy();
}

const interruptions: readonly Interruption[] = [
  {
    name: 'a requeue',
    mayBreak: ['stream'],
    // srun is never requeued, and a server that is stopped ends its connections itself.
    spares: ['step', 'connection'],
    async inject(runs) {
      for (const run of runs) await client.request('requeue', { taskId: await run.findTaskId() });
      await waitUntil(() => runs.every((run) => run.countPauses() === 2 || run.hasReaderEnded));
    },
  },
  {
    name: 'an agent that is down until the end',
    mayBreak: ['connection'],
    inject: (runs) =>
      restart('agent-1', async () => {
        for (const run of runs) run.resume();
        await waitUntil(() => runs.every((run) => run.hasEnded() || run.needsAgent));
      }),
  },
  { name: 'a killed nats-server', mayBreak: ['connection'], inject: () => restart('nats') },
  { name: 'a killed master', mayBreak: ['connection'], inject: () => restart('master-1') },
  { name: 'nothing', mayBreak: [], inject: async () => undefined },
];

const samples = await fc.sample(fc.tuple(...readers.map((reader) => script(reader.files))), {
  numRuns: ROUNDS,
});
const rounds = samples.map((scripts, at) => ({
  scripts,
  at,
  interruption: interruptions[at % interruptions.length]!,
}));

/** Keeps a failure readable. */
function summarize(bytes: Buffer): string {
  const start = JSON.stringify(bytes.toString('utf8', 0, 60));
  return `${bytes.length} bytes with the digest ${hash('sha256', bytes)}, from ${start}`;
}

test.each(scaleCases(rounds))(
  'round $at: with $interruption.name, each reader gets what a local shell gives, or an error',
  async ({ scripts, at, interruption }) => {
    const cases = readers
      .map((reader, index) => {
        const options = { directory, client, natsUrl: cluster.natsUrl };
        return { reader, run: new Run(`run-${at}-${index}`, scripts[index]!, options) };
      })
      .filter(({ reader }) => !interruption.spares?.includes(reader.kind));
    const runs = cases.map(({ run }) => run);
    onTestFinished(() => {
      for (const run of runs) run.close();
    });
    const readings = cases.map(({ reader, run }) => run.read(reader.read));
    await waitUntil(() => runs.every((run) => run.isReady()));
    await interruption.inject(runs);
    for (const run of runs) run.resume();
    for (const [index, { reader, run }] of cases.entries()) {
      const [reading, expected] = [await readings[index]!, await run.runLocally()];
      const subject = `${reader.name}, of the script\n${run.script}\n`;
      if (reading instanceof Error) {
        const mayFail = reader.mayFail || interruption.mayBreak.includes(reader.kind);
        expect.soft(mayFail, `${subject}has failed: ${reading.message}`).toBe(true);
      } else
        for (const [part, bytes] of Object.entries(reading) as [keyof Result, Buffer][])
          expect.soft(summarize(bytes), `${part}: ${subject}`).toBe(summarize(expected[part]!));
    }
  },
  ROUND_TIMEOUT_MS,
);
