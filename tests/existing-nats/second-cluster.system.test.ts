/** Two clusters of `mesozoo up` in one NATS account. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { openShell } from '../operations/shell.ts';
import { PATIENT, startNode } from './deployment.ts';

vi.setConfig({ testTimeout: 300_000 });

async function openHost(natsHost: string) {
  const shell = await openShell();
  shell.env.MESOZOO_NATS = `nats://${natsHost}`;
  const data = new DataDirectory(join(shell.directory, '.mesozoo'));
  return {
    ...shell,
    up: `mesozoo up --detach --no-link --no-example --masters 1 --nats ${natsHost}`,
    readId: () => data.readCluster()!.clusterId,
    readLog: (name: string) => readFileSync(data.logPath(name), 'utf8'),
    signalServers(signal: NodeJS.Signals) {
      for (const { pid } of data.readProcesses().children) process.kill(pid, signal);
    },
  };
}

test('a second cluster is refused, and does no harm if the first was away', async () => {
  const { host } = await startNode();
  const [first, second] = [await openHost(host), await openHost(host)];
  await first.run(first.up);
  const job = `echo run >> runs; until [ -e done ]; do sleep 0.2; done`;
  await first.run(`mesozoo zk create /owner first && mesozoo submit --detach -- sh -c '${job}'`);
  const members = await first.run('mesozoo zk get /zookeeper/config');

  expect(await second.fail(second.up)).toMatch(
    new RegExp(`another cluster \\(${first.readId()}\\).*another account.*add this host`),
  );
  expect(readdirSync(second.directory)).toEqual([]);

  first.signalServers('SIGSTOP');
  onTestFinished(() => first.signalServers('SIGCONT'));
  await second.run(second.up);
  first.signalServers('SIGCONT');
  const readStatus = async () => (await first.attempt('mesozoo status')).output;
  await expect
    .poll(readStatus, PATIENT)
    .toMatch(/the cluster c-\w+ shares its NATS account with the cluster c-/);
  const ignoring = (id: string) => new RegExp(`${id}.*ignoring a server of another cluster`);
  for (const name of ['coord-1', 'master-1'])
    await expect.poll(() => first.readLog(name), PATIENT).toMatch(ignoring(second.readId()));
  await expect.poll(() => second.readLog('coord-1'), PATIENT).toMatch(ignoring(first.readId()));
  for (const change of ['remove 3 --data elsewhere', `add --nats ${host}`])
    expect(await second.fail(`mesozoo coord ${change}`)).toContain('either could get this change');

  await second.run('mesozoo down');
  expect(await first.run('touch done && mesozoo wait 1 >/dev/null 2>&1 && cat runs')).toBe('run\n');
  expect(await first.run('mesozoo zk get /owner')).toContain('first');
  expect(await first.run('mesozoo zk get /zookeeper/config')).toBe(members);
  expect((await first.run('mesozoo agent ls --json')).match(/"agentId"/g)).toHaveLength(1);

  // The second has kept its own data too.
  await second.fail(second.up);
  await first.run('mesozoo down');
  await second.run(`${second.up} && ! mesozoo zk get /owner && mesozoo submit -- true </dev/null`);
  expect(await second.run('mesozoo coord remove 3')).toContain('members: 1, 2');
});

test('of two clusters that start together, one runs', async () => {
  const { host } = await startNode();
  const hosts = [await openHost(host), await openHost(host)];
  const starts = await Promise.all(hosts.map(({ attempt, up }) => attempt(`${up} --coords 1`)));
  const refused = starts.filter(({ isSuccess }) => !isSuccess).map(({ output }) => output);
  expect(refused).toEqual([expect.stringContaining('another cluster')]);
  await hosts[0]!.run('mesozoo submit -- true </dev/null');
});

test.each([
  ['MESOZOO_CLUSTER', 'export MESOZOO_CLUSTER=staging; mesozoo up --detach'],
  ['--cluster', 'mesozoo --cluster staging up --detach'],
  ['MESOZOO_CLUSTER', 'export MESOZOO_CLUSTER=staging; mesozoo join token'],
])('a name in %s is refused at once: %s', async (source, command) => {
  const { fail, directory } = await openShell();
  expect(await fail(command)).toContain(`${source} is "staging"`);
  expect(readdirSync(directory)).toEqual([]);
});
