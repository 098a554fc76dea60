/**
 * `npm run bench -- lending`: an HTTP service reserves all cpus and uses a fifth of them, while an
 * array of cpu-bound elements with default resources waits. Each round measures the array with and
 * without `--revocable`, and which goes first alternates.
 *
 * Requests pass through the service's proxy at a fixed rate, whether or not earlier ones have been
 * answered. RU is the cluster's own figure, read each second.
 */
import { execFile } from 'node:child_process';
import { Agent, get } from 'node:http';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { REVOCABLE_ATTRIBUTE } from '#protocol/agents/revocation.ts';
import type { ClusterState, Metrics } from '#protocol/cluster/cluster-api.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { pause, requestJson, startCluster } from '#tests/cluster/harness.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { Histogram } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { waitFor } from '../services/contender.ts';

const SERVICE_SHARE = 0.2;
const REQUESTS_PER_CPU_SECOND = 50;
/** RU lags by up to two samples of the agent. */
const SETTLE_MS = 3000;
const CALIBRATIONS = 3;
/** An element computes for one second of cpu time. */
const ELEMENT = ['perl', '-e', 'until ((times)[0] >= 1) { $x++ for 1..100000 }'];

const options = readOptions({
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '25' },
  json: { type: 'boolean', default: false },
});
const cores = availableParallelism();
const listen = await reservePort();
const cluster = await startCluster({ agents: 1 });
const client = await cluster.client();
const connections = new Agent({ keepAlive: true, timeout: 2000 });
/** The work of a request. `calibrate` adjusts it. */
let hashRounds = 10_000;

async function request<Reply>(endpoint: string, body: object = {}): Promise<Reply> {
  const reply = await requestJson(client, `mz.${endpoint}`, body);
  if (reply.error) throw new Error(`mz.${endpoint}: ${JSON.stringify(reply.error)}`);
  return reply as Reply;
}

async function deploy(): Promise<void> {
  const name = 'web';
  await request('service.apply', {
    name,
    listen,
    count: cores,
    argv: [process.execPath, join(import.meta.dirname, 'server.ts')],
    resources: { cpus: 1, ports: 1 },
    readinessCheck: { http: { path: '/' } },
  } satisfies ServiceInput);
  await waitFor('the deployment', async () => {
    const { deployment } = await request<ServiceStatus>('service.status', { name });
    return deployment.state === 'succeeded';
  });
}

/** Resolves with the latency in milliseconds, or with Infinity if the request fails. */
function send(): Promise<number> {
  const startedMs = performance.now();
  return new Promise((done) =>
    get(`http://127.0.0.1:${listen}/?rounds=${hashRounds}`, { agent: connections }, (response) =>
      response
        .resume()
        .on('error', () => done(Infinity))
        .on('end', () =>
          done(response.statusCode === 200 ? performance.now() - startedMs : Infinity),
        ),
    ).on('error', () => done(Infinity)),
  );
}

/** Applies the load, and measures for `seconds` once it has settled. */
async function measure(seconds: number) {
  const intervalMs = 1000 / (REQUESTS_PER_CPU_SECOND * cores);
  const startedMs = performance.now();
  const sent: Promise<number>[] = [];
  const timer = setInterval(() => {
    while (sent.length < (performance.now() - startedMs) / intervalMs) sent.push(send());
  }, intervalMs / 2);
  await pause(SETTLE_MS);
  const first = sent.length;
  let utilization = 0;
  try {
    for (let second = 0; second < seconds; second++) {
      await pause(1000);
      utilization += (await request<Metrics>('metrics.get')).resourceUtilization.cpus! / seconds;
    }
  } finally {
    clearInterval(timer);
  }
  const latencies = new Histogram();
  const all = (await Promise.all(sent)).slice(first);
  for (const ms of all) latencies.add(ms);
  return {
    utilizationPercent: 100 * utilization,
    p50Ms: latencies.percentile(0.5),
    p99Ms: latencies.percentile(0.99),
    failures: all.filter((ms) => ms === Infinity).length,
  };
}

async function calibrate(): Promise<void> {
  for (let step = 0; step < CALIBRATIONS; step++) {
    const { utilizationPercent } = await measure(2);
    hashRounds = Math.ceil((hashRounds * 100 * SERVICE_SHARE) / utilizationPercent);
  }
}

async function measureBesideArray(...flags: string[]) {
  const { stdout } = await promisify(execFile)(
    join(import.meta.dirname, '../../cli/mesozoo'),
    [
      '--nats',
      cluster.natsUrl,
      'submit',
      '--detach',
      '--array',
      '1-10000',
      ...flags,
      '--',
      ...ELEMENT,
    ],
    { cwd: cluster.directory },
  );
  const result = await measure(Number(options.seconds));
  await request('task.kill', { taskId: stdout.trim(), graceSeconds: 0 });
  return result;
}

type Result = Awaited<ReturnType<typeof measure>>;
const lending: Result[] = [];
const waiting: Result[] = [];

function compare(what: string, key: keyof Result, unit: string, goal?: Figure['goal']): Figure[] {
  const [values, without] = [lending.map((one) => one[key]), waiting.map((one) => one[key])];
  const figure = { what, values, unit, peers: { 'without lending': without } };
  if (goal === undefined) return [figure];
  const ratios = values.map((value, round) => value / without[round]!);
  return [figure, { what: `${what}, ratio`, values: ratios, unit: '×', goal }];
}

try {
  const [agent] = (await request<ClusterState>('cluster.state')).agents;
  if (agent?.attributes[REVOCABLE_ATTRIBUTE] !== 'yes')
    throw new Error(
      'this host cannot lend cpus: see docs/reference/scheduling.md#which-agents-lend',
    );
  await deploy();
  await calibrate();
  for (let round = 0; round < Number(options.rounds); round++) {
    if (round % 2 === 1) lending.push(await measureBesideArray('--revocable'));
    waiting.push(await measureBesideArray());
    if (round % 2 === 0) lending.push(await measureBesideArray('--revocable'));
  }
  printFigures(
    [
      ...compare('RU of cpus', 'utilizationPercent', '%', { atLeast: 4 }),
      ...compare("the service's p50", 'p50Ms', 'ms'),
      ...compare("the service's p99", 'p99Ms', 'ms', { atMost: 1.2 }),
      ...compare('failed requests', 'failures', ''),
    ],
    options.json,
  );
} finally {
  connections.destroy();
  await cluster.stop();
}
