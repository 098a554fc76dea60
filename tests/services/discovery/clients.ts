/** Runs Curator, Prometheus and Traefik against a cluster, with the configuration from the guide. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import type { TestCluster } from '../../cluster/harness.ts';
import { ensureCondaProgram } from '../../support/conda.ts';
import { reservePort } from '../../support/nats-server.ts';
import { discoveryClassPath } from '../../zookeeper/support/third-party-clients.ts';

const GUIDE = join(import.meta.dirname, '../../../docs/services/discovery.md');
const children: ChildProcess[] = [];

export async function stopClients(): Promise<void> {
  for (const child of children.splice(0)) if (child.kill('SIGKILL')) await once(child, 'exit');
}

/** Returns a function that lists the service's addresses, sorted and joined with commas. */
export function startCurator(cluster: TestCluster, service: string) {
  const source = join(import.meta.dirname, 'Discover.java');
  const options = ['-XX:TieredStopAtLevel=1', '-cp', discoveryClassPath];
  const child = start('java', ...options, source, getZooKeeper(cluster), service);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return async () => {
    child.stdin.write('?');
    return { cache: (await lines.next()).value, query: (await lines.next()).value };
  };
}

/** Returns a function that lists the labels of the active targets. */
export async function startPrometheus(cluster: TestCluster) {
  const address = `127.0.0.1:${await reservePort()}`;
  const [first, second] = cluster.httpPorts.masters;
  const file = writeFromGuide(cluster, 'prometheus.yml', {
    ':5050/': `:${first}/`,
    ':5150/': `:${second}/`,
    '5s': '1s',
    '.mesozoo/': '',
  });
  const storage = `--storage.tsdb.path=${join(cluster.directory, 'prometheus')}`;
  start(
    'prometheus',
    `--config.file=${file}`,
    `--web.listen-address=${address}`,
    storage,
    '--log.level=error',
  );
  return async () => {
    const response = await fetch(`http://${address}/api/v1/targets`);
    const body = (await response.json()) as {
      data: { activeTargets: { labels: Record<string, string> }[] };
    };
    return body.data.activeTargets.map(({ labels }) => labels);
  };
}

/** Returns the URLs of the entry point `web` and of the API. */
export async function startTraefik(cluster: TestCluster): Promise<[string, string]> {
  const address = `127.0.0.1:${await reservePort()}`;
  const api = `127.0.0.1:${await reservePort()}`;
  const file = writeFromGuide(cluster, 'traefik.yml', {
    '127.0.0.1:2181, 127.0.0.1:2182, 127.0.0.1:2183': getZooKeeper(cluster),
    '127.0.0.1:8000': address,
    'providers:': `  traefik: { address: "${api}" }
api: { insecure: true }
global: { checkNewVersion: false }
providers:`,
  });
  start(await ensureCondaProgram('traefik'), `--configFile=${file}`).stdout.pipe(process.stderr);
  return [`http://${address}`, `http://${api}/api`];
}

function start(program: string, ...args: string[]) {
  const child = spawn(program, args, { stdio: 'pipe' });
  // Errors are expected while a master is down, so they are shown only if the program gives up.
  const errors = text(child.stderr);
  child.on('exit', async (code) => code && console.error(await errors));
  children.push(child);
  return child;
}

function getZooKeeper({ zookeeperAddresses }: TestCluster): string {
  return zookeeperAddresses.map(({ host, port }) => `${host}:${port}`).join();
}

function writeFromGuide(cluster: TestCluster, name: string, replacements: Record<string, string>) {
  let yaml = readFileSync(GUIDE, 'utf8').split(`# ${name}\n`)[1]!.split('```')[0]!;
  for (const [from, to] of Object.entries(replacements)) yaml = yaml.replaceAll(from, to);
  const path = join(cluster.directory, name);
  writeFileSync(path, yaml);
  return path;
}
