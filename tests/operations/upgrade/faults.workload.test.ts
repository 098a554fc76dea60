/** Upgrades under load, with faulty releases, interruptions, and hosts of two versions. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { version } from '#runtime/process/version.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { findLocalCluster } from '#supervisor/coords/local.ts';
import { isAlive, signalProcess } from '#supervisor/core/process-identity.ts';
import { useLatestNats } from '../../hosts/latest-nats.ts';
import { openShell } from '../shell.ts';
import { type Shell, startLoad } from './load.ts';
import { buildRelease } from './release.ts';

await useLatestNats();

const UP = 'mesozoo up --detach --no-example';
const UPGRADE = 'mesozoo upgrade next.tgz';
const PATIENT = { timeout: 240_000, interval: 500 };
/** Each program first runs `NAME.fault` of its working directory; NAME is `test-run` in a test run. */
const FAULT_HOOK = `
const name = process.env.MESOZOO_HANDOVER ? 'supervisor'
  : /([\\w-]+)\\.started$/.exec(process.argv.at(-1))?.[1] ?? process.argv.at(-1);
const file = process.cwd() + '/' + name + '.fault';
if (require('fs').existsSync(file)) {
  require('fs').writeFileSync('reached', '');
  eval(require('fs').readFileSync(file, 'utf8'));
}`;
/** Blocks until the fault's file is deleted. */
const HANG =
  'while (require("fs").existsSync(file)) require("child_process").execSync("sleep 0.2")';

const getData = ({ directory }: Shell) => new DataDirectory(join(directory, '.mesozoo'));
const buildNext = ({ directory }: Shell) =>
  buildRelease(join(directory, 'next.tgz'), '99.0.0', FAULT_HOOK);
const inject = (host: Shell, name: string, code: string) =>
  host.run(`rm -f *.fault reached; echo '${code}' > ${name}.fault`);
const waitForFault = ({ directory }: Shell) =>
  expect.poll(() => existsSync(join(directory, 'reached')), PATIENT).toBe(true);
const listClientPorts = (host: Shell) =>
  getData(host)
    .readCoords()
    .present.map(findLocalCluster(getData(host))!.clientPort);

/** Returns the release of the supervisor and all servers, by their command lines: old, new or both. */
function findRelease(host: Shell): string {
  const { supervisor, children } = getData(host).readProcesses();
  const releases = [supervisor!, ...children.filter(({ name }) => !name.startsWith('nats'))].map(
    ({ pid }) =>
      readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('/.mesozoo/releases/') ? 'new' : 'old',
  );
  return [...new Set(releases)].join();
}

test('a single host survives faulty releases, and never stops two of its three coords', async () => {
  const host = await openShell();
  const { run, fail } = host;
  await buildNext(host);
  await run(UP);
  const before = getData(host).readProcesses();
  expect(await fail('head -c 99999 next.tgz > cut; mesozoo upgrade cut')).toContain(
    'cannot unpack',
  );
  await inject(host, 'test-run', 'throw new Error("no such module")');
  expect(await fail(UPGRADE)).toContain('fails its test run (Error: no such module)');
  expect(await run('rm *.fault; ls .mesozoo/releases')).toBe('');
  await buildRelease(join(host.directory, 'older.tgz'), '0.0.1');
  expect(await fail('mesozoo upgrade older.tgz')).toContain('only a backup leads back');
  expect(getData(host).readProcesses()).toEqual(before);

  const frozen = before.children.find(({ name }) => name === 'coord-3')!;
  signalProcess(frozen, 'SIGSTOP');
  expect(await fail(`${UPGRADE} --timeout 30`)).toContain('degraded (coord 3 does not answer');
  signalProcess(frozen, 'SIGCONT');
  expect(findRelease(host)).toBe('old');

  const checkLoad = await startLoad(host, listClientPorts(host));
  const coordCounts = new Set<number>();
  const sampler = setInterval(() => {
    const { children } = getData(host).readProcesses();
    coordCounts.add(
      children.filter((each) => each.name.startsWith('coord') && isAlive(each)).length,
    );
  }, 10);
  onTestFinished(() => clearInterval(sampler));
  for (const [name, code, reason, timeout] of [
    [
      'supervisor',
      'process.argv.push("--unknown"); process.prependListener("exit", () => process.argv.pop())',
      'the supervisor exited with code 2',
      120,
    ],
    ['coord-2', HANG, 'coord-2 is not ready', 40],
    ['agent-1', 'process.exit(70)', 'agent-1 has exited', 120],
  ] as const) {
    await inject(host, name, code);
    expect(await fail(`${UPGRADE} --timeout ${timeout}`)).toContain(
      `returned to ${version}, because ${reason}`,
    );
    expect(findRelease(host)).toBe('old');
  }
  expect(await fail('mesozoo upgrade finalize')).toContain('is not complete');
  await run(`rm *.fault; ${UPGRADE}`);
  expect(findRelease(host)).toBe('new');
  await checkLoad();
  expect(Math.min(...coordCounts)).toBe(2);
  const { supervisor, children } = getData(host).readProcesses();
  expect(supervisor).toEqual(before.supervisor);
  expect(children[0]).toEqual(before.children[0]);
  expect(await run(`ps -o stat= --ppid ${supervisor!.pid}`)).not.toContain('Z');

  // The adopted nats-server is still supervised.
  signalProcess(children[0]!, 'SIGKILL');
  await expect.poll(() => run('mesozoo status'), PATIENT).toContain('99.0.0');
  await run(`mesozoo down && ${UP}`);
  expect(findRelease(host)).toBe('new');
  await run(`mesozoo upgrade rollback --force && mesozoo down && ${UP}`);
  expect(findRelease(host)).toBe('old');
}, 1_500_000);

test('a host in the foreground can be stopped during its restart, and rolled back by hand', async () => {
  const host = await openShell();
  const { run, fail } = host;
  const options = '--no-example --coords 1 --masters 1';
  await buildNext(host);
  const foreground = run(`mesozoo up ${options}`);
  await expect.poll(() => run('mesozoo status'), PATIENT).toContain('healthy');
  await inject(host, 'master-1', HANG);
  const interrupted = fail(UPGRADE);
  await waitForFault(host);
  const { children } = getData(host).readProcesses();
  await run('mesozoo down; rm *.fault');
  expect(children.filter(isAlive)).toEqual([]);
  expect(await foreground).toMatch(/mesozoo 99\.0\.0.*restarted coord-1.*stopped/s);
  await run(`${UP} ${options}`);
  expect(findRelease(host)).toBe('old');
  expect(await interrupted).toContain('the supervisor was stopped');

  await run(
    `${UPGRADE} && mesozoo down && cd .mesozoo && cp -PT releases/previous releases/current`,
  );
  await run(`${UP} ${options}`);
  expect(findRelease(host)).toBe('old');
  expect(await run('mesozoo upgrade rollback')).toMatch(/^the upgrade to .* is rolled back/);
});

test('four hosts serve with two versions, and resume after kill -9 of the command or a host', async () => {
  const hosts = [
    await openShell(),
    await openShell(),
    await openShell(),
    await openShell(),
  ] as const;
  const [first, second, third, worker] = hosts;
  const invite = async (options: string) =>
    JSON.parse(
      await first.run(`mesozoo host invite --json --address 127.0.0.1 ${options} 2>/dev/null`),
    );
  await buildNext(first);
  await first.run(`${UP} --coords 1 --masters 1; cp next.tgz ${second.directory}`);
  // All hosts share the loopback interface, so each proxy needs its own address.
  for (const [index, roles] of ['--coord --master', '--coord', ''].entries())
    await hosts[index + 1]!.run(
      `mesozoo join ${(await invite(roles)).token} --name host-${index + 2} --proxy-host 127.0.0.${index + 2}`,
    );
  expect(await worker.fail('mesozoo upgrade status')).toContain('only an agent');
  await worker.run('mesozoo down');
  expect(await first.fail(`${UPGRADE} --timeout 20`)).toContain('no report from host-4');
  await worker.run(UP);
  const [late, { token }] = [await openShell(), await invite('')];
  const checkLoad = await startLoad(first, hosts.flatMap(listClientPorts));

  await inject(third, 'coord-3', HANG);
  const launcher = join(import.meta.dirname, '../../../cli/mesozoo');
  const pid = await first.run(`${launcher} upgrade next.tgz > output 2>&1 & echo $!`);
  await waitForFault(third);
  await third.run(`kill -9 ${pid.trim()}; rm *.fault`);
  await expect.poll(() => findRelease(third), PATIENT).toBe('new');
  expect(findRelease(worker)).toBe('old');
  expect(await late.fail(`mesozoo join ${token}`)).toContain('no host can join');
  for (const name of ['host-3', 'host-4'])
    await first.run(`mesozoo submit --cpus 0.1 --on ${name} -- true`);
  await second.run(UPGRADE);
  expect(hosts.map(findRelease)).toEqual(hosts.map(() => 'new'));
  await third.run('mesozoo upgrade rollback');
  expect(hosts.map(findRelease)).toEqual(hosts.map(() => 'old'));
  await checkLoad();

  await inject(third, 'agent-1', HANG);
  const interrupted = first.fail(UPGRADE);
  await waitForFault(third);
  const { supervisor, children } = getData(third).readProcesses();
  for (const each of [supervisor!, ...children]) signalProcess(each, 'SIGKILL');
  await expect.poll(() => isAlive(supervisor!), PATIENT).toBe(false);
  await third.run(`rm *.fault; ${UP}`);
  expect(findRelease(third)).toBe('old');
  expect(await interrupted).toContain('host host-3: the supervisor was stopped');
  await first.run(`${UPGRADE} && mesozoo upgrade finalize`);
  for (const host of hosts)
    expect(() => getData(host).readCluster()).toThrow('cluster version 99.0.0');

  // The join command now installs the new release, and the next upgrade starts from it.
  const { command } = await invite('');
  await late.run(
    `MESOZOO_PREFIX=$PWD/prefix ${command} --name late --data .mesozoo --port-offset ${late.portOffset} --proxy-host 127.0.0.5`,
  );
  await first.run(`tar -xzf next.tgz && sed -i s/99.0.0/99.1.0/ package/package.json`);
  await first.run('mesozoo upgrade package && mesozoo upgrade finalize');
  const latest = expect.stringMatching(/^99\.1\.0/);
  expect(JSON.parse(await second.run('mesozoo upgrade status --json'))).toMatchObject({
    state: 'idle',
    // A renumbered copy of this checkout stores no later cluster version than the checkout does.
    clusterVersion: `${LATEST_CLUSTER_VERSION}.0`,
    hosts: Array(5).fill({ version: latest }),
  });
}, 1_800_000);
