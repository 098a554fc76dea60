/**
 * `npm run bench -- spark`: the same `spark-submit` on mesozoo and on Spark standalone, with
 * executors of one core. Which system goes first alternates between rounds.
 *
 * The mixed load is a Spark application with an idle phase, and a batch array of cpu-bound
 * elements. On mesozoo, Spark is guaranteed its executors and keeps them, and the array is revocable.
 * In the static split, standalone has one half of the cores and `xargs -P` the other. Both have all
 * cores for the driver.
 */
import { execFile } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ensureJar } from '#cli/spark/jar.ts';
import { startCluster } from '#tests/cluster/harness.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { startStandalone } from '#tests/workloads/spark/differential/standalone.ts';
import { ensureSpark, SPARK_4 } from '#tests/workloads/spark/distribution.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';

const half = Math.max(1, Math.floor(availableParallelism() / 2));
const cores = 2 * half;
const options = readOptions({
  rounds: { type: 'string', default: '3' },
  spark: { type: 'string', default: SPARK_4 },
  rows: { type: 'string', default: '1000000' },
  'idle-seconds': { type: 'string', default: '20' },
  elements: { type: 'string', default: `${50 * half}` },
  executors: { type: 'string', default: `${cores}` },
  'only-mixed': { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
});
await requirePrerequisites('Spark');
const env = { ...process.env, ...(await ensureSpark(options.spark)), SPARK_LOCAL_IP: '127.0.0.1' };
const jar = await ensureJar({ env, stderr: process.stderr });
/** An element of the array computes for one second of cpu time. */
const element = ['perl', '-e', 'until ((times)[0] >= 1) { $x++ for 1..100000 }'];
const cluster = await startCluster({ agents: 1, env: { MESOZOO_CPUS: `${cores}` } });
const ourMaster = ['--master', cluster.natsUrl.replace('nats', 'spark+mesozoo'), '--jars', jar];

const run = (program: string, ...args: string[]) =>
  promisify(execFile)(program, args, { env, cwd: cluster.directory, maxBuffer: 2 ** 26 });
const mesozoo = (...args: string[]) =>
  run(join(import.meta.dirname, '../../cli/mesozoo'), '--nats', cluster.natsUrl, ...args);

async function runApplication(master: string[], phases: number, ...settings: string[]) {
  const startedSeconds = Date.now() / 1000;
  const all = [
    'executor.cores=1',
    'executorEnv.SPARK_LOCAL_IP=127.0.0.1',
    // The standalone manager's default. The application itself waits for its first executor.
    'scheduler.minRegisteredResourcesRatio=0',
    ...settings,
  ];
  const { stdout } = await run(
    'spark-submit',
    ...master,
    ...all.flatMap((setting) => ['--conf', `spark.${setting}`]),
    ...[
      join(import.meta.dirname, 'application.py'),
      `${phases}`,
      options['idle-seconds'],
      options.rows,
    ],
  );
  const times = JSON.parse(/^\{"firstExecutor.*/m.exec(stdout)![0]);
  return {
    start: times.firstExecutorAtSeconds - startedSeconds,
    shuffle: Number(times.shuffleSeconds),
  };
}

async function measureSeconds(...jobs: Promise<unknown>[]): Promise<number> {
  const startedMs = performance.now();
  await Promise.all(jobs);
  return (performance.now() - startedMs) / 1000;
}

const NOT_MEASURED = { start: Number.NaN, shuffle: Number.NaN };

async function measureMesozoo() {
  const alone = options['only-mixed']
    ? NOT_MEASURED
    : await runApplication(ourMaster, 1, `executor.instances=${cores}`);
  const array = ['--array', `1-${options.elements}`, '--mem', '64', '--revocable'];
  const mixed = await measureSeconds(
    runApplication(ourMaster, 2, 'mesozoo.queue=spark', `executor.instances=${options.executors}`),
    mesozoo('submit', '--queue', 'batch', ...array, '--', ...element),
  );
  return { ...alone, mixed };
}

async function measureStandalone(url: string) {
  const alone = options['only-mixed'] ? NOT_MEASURED : await runApplication(['--master', url], 1);
  const mixed = await measureSeconds(
    runApplication(['--master', url], 2, `cores.max=${half}`),
    run('sh', '-c', `seq "$0" | xargs -n 1 -P ${half} "$@"`, options.elements, ...element),
  );
  return { ...alone, mixed };
}

type Times = Awaited<ReturnType<typeof measureMesozoo>>;
const ours: Times[] = [];
const theirs: Times[] = [];

function compare(what: string, key: keyof Times, atMost: number): Figure[] {
  const values = ours.map((times) => times[key]);
  const standalone = theirs.map((times) => times[key]);
  const ratios = values.map((value, round) => value / standalone[round]!);
  return [
    { what, values, unit: 's', peers: { standalone } },
    { what: `${what}, ratio`, values: ratios, unit: '×', goal: { atMost } },
  ];
}

let peer: Awaited<ReturnType<typeof startStandalone>> | undefined;
try {
  await mesozoo('policy', 'capacity');
  await mesozoo('role', 'set', 'spark', '--guarantee', `cpus=${options.executors}`);
  await mesozoo('role', 'set', 'batch', '--weight', '1');
  peer = await startStandalone(env, cores, join(cluster.directory, 'standalone'));
  for (let round = 0; round < Number(options.rounds); round++) {
    if (round % 2 === 0) ours.push(await measureMesozoo());
    theirs.push(await measureStandalone(peer.url));
    if (round % 2 === 1) ours.push(await measureMesozoo());
  }
  const alone = [
    ...compare('submission to first executor', 'start', 1.1),
    ...compare('shuffle', 'shuffle', 1.1),
  ];
  const mixed = compare('Spark and a batch array', 'mixed', 1);
  printFigures(options['only-mixed'] ? mixed : [...alone, ...mixed], options.json);
} finally {
  await peer?.stop();
  await cluster.stop();
}
