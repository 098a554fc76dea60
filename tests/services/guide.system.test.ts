/**
 * Runs the commands of deploying.md and applications.md on a real cluster, in a copy of examples/services/.
 * Only the two ports differ. In a guide's output, "…" matches any text, and alone any lines.
 */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import { createCommandRunners } from '../cluster/command-runner.ts';
import { readLoginEnv, startCluster, type TestCluster } from '../cluster/harness.ts';
import { listGuideSteps } from '../guide-steps.ts';
import { natsCommandPath } from '../hosts/latest-nats.ts';
import { reservePort, reservePortRange } from '../support/nats-server.ts';

const root = resolve(import.meta.dirname, '../..');
const read = (path: string) => readFileSync(join(root, path), 'utf8');
const ports = [await reservePort(), await reservePort()];
let cluster: TestCluster;
let directory: string;
const { mesozoo } = createCommandRunners(() => cluster.natsUrl);

const replacePorts = (text: string) => text.replace(/\b870([01])\b/g, (_, at) => `${ports[at]}`);

beforeAll(async () => {
  const taskPorts = await reservePortRange(8);
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, taskPorts, auth: 'required' });
  directory = join(cluster.directory, 'example');
  mkdirSync(directory);
  for (const name of readdirSync(join(root, 'examples/services')))
    writeFileSync(join(directory, name), replacePorts(read(`examples/services/${name}`)));
}, 120_000);
afterAll(() => cluster.stop());

function runInShell(command: string): Promise<{ isSuccess: boolean; output: string }> {
  const script = `exec 2>&1
mesozoo() { "${process.execPath}" "${root}/cli/launcher/mesozoo.mjs" "$@"; }
nats() { "${natsCommandPath}" "$@"; }
command -v curl > /dev/null ||
  curl() { "${process.execPath}" -e "fetch('$2').then((reply) => reply.text()).then(console.log)"; }
${command}`;
  const { natsUrl } = cluster;
  const env = {
    ...process.env,
    ...readLoginEnv(cluster),
    MESOZOO_NATS: natsUrl,
    NATS_URL: natsUrl,
    no_proxy: '*',
  };
  return new Promise((done) =>
    execFile('sh', ['-c', script], { cwd: directory, env, timeout: 120_000 }, (error, output) =>
      done({ isSuccess: error === null, output: removeSlowNotices(output) }),
    ),
  );
}

test.each([
  ['deploying.md', 'greeter.yaml', 20],
  ['applications.md', 'app.yaml', 5],
])(
  '%s quotes %s, and its commands print what it shows',
  async (page, example, stepsMin) => {
    const guide = read(`docs/services/${page}`);
    expect(guide).toContain(read(`examples/services/${example}`).replace(/^#.*\n/, ''));
    const steps = listGuideSteps(replacePorts(guide));
    expect(steps.length).toBeGreaterThan(stepsMin);
    for (const { command, pattern } of steps) {
      const { isSuccess, output } = await runInShell(command);
      expect(output, command).toMatch(pattern);
      expect(isSuccess, command).toBe(true);
    }
  },
  600_000,
);

test('the command of service run ends with it, and that of a schedule at its time limit', async () => {
  const command = 'echo pid $$; exec sleep 1000';
  const host = {
    command: 'exec sleep 1000',
    resources: { cpus: 0.1 },
    update: { minReadySeconds: 0 },
  };
  const schedules = { hang: { cron: '@yearly', service: 'host', command, timeoutSeconds: 1 } };
  const apply = mesozoo('pipe', 'service', 'apply', '-');
  apply.child.stdin!.end(JSON.stringify({ name: 'ends', services: { host }, schedules }));
  expect(await apply.exit, apply.output).toBe(0);

  const endBy = async (signal: NodeJS.Signals) => {
    const run = mesozoo('ignore', 'service', 'run', 'ends-host', '--', 'sh', '-c', command);
    await run.waitForOutput(/pid \d+\n/);
    const path = `/proc/${/pid (\d+)/.exec(run.output)![1]}`;
    expect(existsSync(path)).toBe(true);
    run.child.kill(signal);
    await expect.poll(() => existsSync(path), { timeout: 90_000, message: signal }).toBe(false);
  };
  await Promise.all((['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGKILL'] as const).map(endBy));

  const scheduled = mesozoo('ignore', 'cron', 'run', '--wait', 'ends-hang');
  expect(await scheduled.exit).not.toBe(0);
  expect(scheduled.output).toMatch(/\(ends-hang\).*(time limit|timed out)/);
  expect(await mesozoo('ignore', 'service', 'rm', '--application', 'ends').exit).toBe(0);
}, 240_000);

test('apply and logs --follow continue after the master is killed', async () => {
  const gate = join(directory, 'gate');
  const spec = {
    name: 'gated',
    command: 'seq 30000; exec sleep 1000',
    resources: { cpus: 0.1 },
    readinessCheck: { command: `test -e ${gate}`, startIntervalSeconds: 0.5 },
    update: { minReadySeconds: 1 },
  };
  const apply = mesozoo('pipe', 'service', 'apply', '-');
  apply.child.stdin!.end(JSON.stringify(spec));
  await apply.waitForOutput(/v1 starting: .*exit/);
  const logs = mesozoo('ignore', 'service', 'logs', '-f', '--tail', '5000', 'gated');
  await logs.waitForOutput(/v1 \S+ 30000\n/);

  await cluster.kill('master-1');
  await apply.waitForOutput('no master answers');
  writeFileSync(gate, '');
  cluster.start('master-1');
  expect(await apply.exit, apply.output).toBe(0);

  expect(await mesozoo('ignore', 'service', 'restart', 'gated').exit).toBe(0);
  await logs.waitForOutput(/v2 \S+ 30000\n/);
  expect(await mesozoo('ignore', 'service', 'rm', 'gated').exit).toBe(0);
  expect(await logs.exit).toBe(0);
  expect(logs.output.match(/ v1 \S+ \d+\n/g)).toHaveLength(5000);
  expect(logs.output.match(/ v2 \S+ \d+\n/g)).toHaveLength(30_000);
}, 300_000);
