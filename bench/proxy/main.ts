/**
 * `npm run bench -- proxy`: the HTTP proxy of a real cluster beside Traefik and that of the previous
 * release, all with default settings and in front of the same program. wrk keeps 32 connections
 * busy. For each load, the proxies are warmed up for one round, and then take turns.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { raisePriority } from '#runtime/basics/cpu-priority.ts';
import { proxyFiles, readCatalog } from '#runtime/proxy/control.ts';
import { registerInterruptCleanup } from '#tests/cluster/interrupt-cleanup.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { ensureCondaProgram } from '#tests/support/conda.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { readUsage } from '../idle/process-usage.ts';
import { cpuTimeMs } from '../load/cpu-time.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { waitFor } from '../services/contender.ts';
import { type ReleaseCluster, startRelease } from '../services/release-cluster.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';

interface Contender {
  readonly url: string;
  readonly pid: number;
}

interface Load {
  readonly name: string;
  readonly path: string;
  readonly wrkArgs?: readonly string[];
}

const loads: readonly Load[] = [
  { name: 'GET', path: '/' },
  { name: 'POST of 1 KiB', path: '/', wrkArgs: ['-s', join(import.meta.dirname, 'post.lua')] },
  { name: 'GET of 64 KiB', path: '/large' },
];
const measures = [
  { key: 'rate', name: 'requests', unit: '/s' },
  { key: 'cpuUs', name: "the proxy's cpu time for each", unit: 'µs' },
  { key: 'memoryMiB', name: "the proxy's anonymous memory", unit: 'MiB' },
] as const;
type Sample = Record<(typeof measures)[number]['key'], number>;

const options = readOptions({
  rounds: { type: 'string', default: '5' },
  seconds: { type: 'string', default: '4' },
  json: { type: 'boolean', default: false },
});
if (![options.rounds, options.seconds].every((text) => /^[1-9]\d*$/.test(text))) {
  console.error('usage: npm run bench -- proxy [--rounds N] [--seconds N] [--json]');
  process.exit(2);
}

await requirePrerequisites('load generators');
const traefikPath = await ensureCondaProgram('traefik');
const { installation } = await buildEarlierRelease(PREVIOUS_RELEASE);
const cluster = await startRelease(join(import.meta.dirname, '../..'));
const previous = await startRelease(installation);
let stopTraefik: (() => Promise<void>) | undefined;
try {
  const ours = await deployBackend(cluster);
  const peers = {
    Traefik: await startTraefik(),
    [PREVIOUS_RELEASE]: await deployBackend(previous),
  };
  const figures: Figure[] = [];
  for (const load of loads) figures.push(...(await compare(load, ours, peers)));
  printFigures(figures, options.json);
} finally {
  await stopTraefik?.();
  await Promise.all([cluster.stop(), previous.stop()]);
}
process.exit();

function getProxyDirectory({ directory }: ReleaseCluster): string {
  return join(directory, 'data/proxy');
}

/** Returns the cluster's proxy. */
async function deployBackend(cluster: ReleaseCluster): Promise<Contender> {
  const backendPath = join(cluster.directory, 'backend');
  const sourcePath = join(import.meta.dirname, '../services/backend.go');
  await runProgram(['go', 'build', '-o', backendPath, sourcePath], { CGO_ENABLED: '0' });
  const listen = await reservePort();
  await cluster.apply({
    name: 'web',
    argv: [backendPath],
    resources: { cpus: 0.5, mem: 64, ports: 1 },
    listen,
    protocol: 'http',
  });
  const url = await waitForRoute(listen);
  const pidPath = join(getProxyDirectory(cluster), proxyFiles.pid);
  return { url, pid: Number(readFileSync(pidPath, 'utf8')) };
}

async function startTraefik(): Promise<Contender> {
  const readEndpoint = () => readCatalog(getProxyDirectory(cluster)).entries[0]?.endpoints[0];
  const { address, ports } = await waitFor('the catalog', readEndpoint);
  const http = {
    routers: { web: { rule: 'PathPrefix(`/`)', service: 'web' } },
    services: { web: { loadBalancer: { servers: [{ url: `http://${address}:${ports[0]}` }] } } },
  };
  const routesPath = join(cluster.directory, 'routes.yaml');
  writeFileSync(routesPath, JSON.stringify({ http }));
  const port = await reservePort();
  const args = [
    '--global.checkNewVersion=false',
    `--entryPoints.web.address=127.0.0.1:${port}`,
    `--providers.file.filename=${routesPath}`,
  ];
  // Traefik gets a session of its own and the priority that an agent gives to its proxy.
  const child = spawn(traefikPath, args, {
    detached: true,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  stopTraefik = registerInterruptCleanup(async () => void child.kill('SIGKILL'));
  const url = await waitForRoute(port);
  raisePriority(child.pid!);
  return { url, pid: child.pid! };
}

/** Returns the URL. */
async function waitForRoute(port: number): Promise<string> {
  const url = `http://127.0.0.1:${port}`;
  await waitFor(`a response from ${url}`, async () => (await fetch(url, { method: 'HEAD' })).ok);
  return url;
}

async function compare(
  load: Load,
  ours: Contender,
  peers: Record<string, Contender>,
): Promise<Figure[]> {
  console.error(`measuring ${load.name}`);
  const samples = new Map([ours, ...Object.values(peers)].map((each) => [each, [] as Sample[]]));
  for (const contender of samples.keys()) await measure(load, contender); // Warm-up.
  for (let round = 0; round < Number(options.rounds); round++)
    for (const [contender, own] of samples) own.push(await measure(load, contender));
  return measures.map(({ key, name, unit }) => {
    const listValues = (contender: Contender) =>
      samples.get(contender)!.map((sample) => sample[key]);
    return {
      what: `${load.name}: ${name}`,
      unit,
      values: listValues(ours),
      peers: Object.fromEntries(
        Object.entries(peers).map(([peer, each]) => [peer, listValues(each)]),
      ),
    };
  });
}

/** Throws if a request fails. */
async function measure({ path, wrkArgs = [] }: Load, { url, pid }: Contender): Promise<Sample> {
  const cpuBeforeMs = cpuTimeMs([pid]);
  const argv = ['wrk', '-t1', '-c32', `-d${options.seconds}s`, ...wrkArgs, url + path];
  const { stdout } = await runProgram(argv);
  const cpuMs = cpuTimeMs([pid]) - cpuBeforeMs;
  assert.doesNotMatch(stdout, /Non-2xx|Socket errors/);
  return {
    rate: Number(/Requests\/sec:\s+(\S+)/.exec(stdout)![1]),
    cpuUs: (cpuMs * 1000) / Number(/(\d+) requests in/.exec(stdout)![1]),
    memoryMiB: readUsage(pid)!.anonymousMiB,
  };
}
