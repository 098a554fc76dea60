/** Moves a service's real data between two agents, while each process of the cluster is killed. */
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { type Connection, connectCluster } from '#runtime/nats/client-connection.ts';
import { createCommandRunners } from '../cluster/command-runner.ts';
import { startCluster, type TestCluster } from '../cluster/harness.ts';

const NAME = 'db-data-0';
const WAIT = { timeout: 120_000, interval: 20 };
/** Only root can give files away. */
const OWNER = process.getuid!() === 0 ? '4242:4243' : `${process.getuid!()}:${process.getgid!()}`;
const FILL = `mkdir -p files/base files/sealed; cd files
head -c 100M /dev/urandom > base/table; ln base/table hard; ln -s /etc/passwd absolute; ln -s base relative
truncate -s 1G sparse; echo end >> sparse; mkfifo pipe; echo secret > 'sealed/odd
name'
chown -hR ${OWNER} .; chmod 2750 base; chmod 640 hard; chmod 500 sealed; touch -d '2001-02-03 04:05:06.789' hard`;
const DESCRIBE = `cd files; find . -printf '%p %y %m %U:%G %T@ %n %l\\n' | sort; cksum base/table sealed/*; tail -c 4 sparse`;

let cluster: TestCluster;
let connection: Connection;
const { mesozoo } = createCommandRunners(() => cluster.natsUrl);

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 2, http: true });
  connection = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
}, 120_000);
afterAll(async () => {
  await connection.close();
  execFileSync('chmod', ['-Rf', 'u+w', ...find('db_data*')]);
  await cluster.stop();
});

const find = (pattern: string) => globSync(join(cluster.directory, '*/volumes', pattern));
const runIn = (cwd: string, script: string) =>
  execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' });
const getVolume = async () => (await connection.call('volume.list', {})).volumes[0]!;

async function restart(name: string): Promise<void> {
  await cluster.kill(name);
  cluster.start(name);
}

test('a volume arrives whole, whichever process is killed during its move', async () => {
  await connection.call('service.apply', {
    name: 'db',
    command: `cd data; echo start >> log; trap 'echo stop >> log; exit' TERM; sleep 3600 & wait`,
    resources: { cpus: 0.1, mem: 32 },
    volumes: [{ name: 'data', sizeMiB: 200 }],
    update: { minReadySeconds: 1 },
  });
  await vi.waitFor(() => expect(find('db_data*/log')).toHaveLength(1), WAIT);
  runIn(find('db_data*')[0]!, FILL);
  const before = runIn(find('db_data*')[0]!, DESCRIBE);

  let log = 'start\n';
  const rounds = [['target', 'master-1'], ['source'], ['coord-1']];
  for (const victims of rounds) {
    const { id: oldId, agentId } = await getVolume();
    const source = getAgentName(agentId);
    const target = source === 'agent-1' ? 'agent-2' : 'agent-1';
    const first = mesozoo('ignore', 'volume', 'move', NAME, '--to', target);
    // On a busy host we may miss the copy. The kills then hit a later step.
    await vi.waitFor(() => {
      expect(find('.moving/*/*/data/files').length > 0 || find(oldId).length === 0).toBe(true);
    }, WAIT);
    first.child.kill('SIGKILL');
    await Promise.all(victims.map((name) => restart({ source, target }[name] ?? name)));
    await cluster.waitUntilHealthy();

    const second = mesozoo('ignore', 'volume', 'move', NAME, '--to', target);
    expect(await second.exit, second.output).toBe(0);
    expect(second.output).toContain(`${NAME} is on ${target}`);
    const directory = join(cluster.directory, target, 'volumes', (await getVolume()).id);
    await vi.waitFor(
      () => expect([...find('db_data*'), ...find('.moving/*/*')]).toEqual([directory]),
      WAIT,
    );
    expect(runIn(directory, DESCRIBE)).toBe(before);
    expect(statSync(join(directory, 'files/sparse')).blocks).toBeLessThan(10_000);
    log += 'stop\nstart\n';
    await vi.waitFor(() => expect(readFileSync(join(directory, 'log'), 'utf8')).toBe(log), WAIT);
  }
}, 600_000);
