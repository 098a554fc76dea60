/**
 * A user's MapReduce jobs on two hosts, of which the second has only an agent. Each host has room
 * for one NodeManager with two containers. The tests build on each other.
 */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { Host } from '../../hosts/network.ts';
import { createHadoopHosts, EXAMPLES, poll } from './hosts.ts';

const example = createHadoopHosts(
  { hostCount: 2, upOptions: '--coords 1 --masters 2', hasNoNames: true },
  // The nodes stay between the jobs, which saves their starts.
  { NODE_CPUS: 1.2, NODE_MEM: 1024, IDLE_SECONDS: 600 },
);
const { hosts, directory, listNodeManagers } = example;
const TIMEOUT_MS = 1_800_000;
const ROWS = 100_000;
const APPLICATION_MASTER = 'MRAppMaste[r]';
const login: Record<string, string> = {};
let generatedChecksum: bigint;

const run = (command: string) => example.run(command, login);
const listRunning = async () =>
  (await listNodeManagers()).filter(({ state }) => state === 'TASK_RUNNING');
const listRunningIds = async () => (await listRunning()).map(({ taskId }) => taskId);
const findPids = async (host: Host, pattern: string) =>
  (await host.run(`pgrep -f '${pattern}'`)).out.trim();

/**
 * Runs a job whose reducers wait before their JVM starts. When the maps have finished and all
 * reducers wait, it calls `inMidJob` with their hosts.
 */
async function runJob(
  [program, input, output]: readonly [string, string, string],
  reducers: number,
  inMidJob: (reducerHosts: readonly string[]) => unknown,
): Promise<void> {
  const gate = join(directory, 'gates', output);
  mkdirSync(gate, { recursive: true });
  writeFileSync(
    `${gate}.sh`,
    `touch ${gate}/$(uname -n).$$; until [ -e ${gate}.open ]; do sleep 0.5; done
    echo -XX:TieredStopAtLevel=1 -XX:+UseSerialGC`,
  );
  const options = [
    `mapreduce.job.reduces=${reducers}`,
    'mapreduce.job.reduce.slowstart.completedmaps=1',
    // A reducer's first report comes only after the gate.
    'mapreduce.task.stuck.timeout-ms=0',
    'mapreduce.task.timeout=0',
    `mapreduce.reduce.java.opts=$(sh ${gate}.sh)`,
  ].map((option) => `-D '${option}'`);
  const log = `${output.slice(1)}.out`;
  const status = `${gate}.status`;
  await run(
    `(${EXAMPLES} ${program} ${options.join(' ')} ${input} ${output}; echo $? > ${status}) > ${log} 2>&1 &`,
  );
  await poll(() => readdirSync(gate).length >= reducers || existsSync(status)).toBe(true);
  expect(existsSync(status)).toBe(false);
  await inMidJob([...new Set(readdirSync(gate).map((name) => name.split('.')[0]!))].sort());
  writeFileSync(`${gate}.open`, '');
  await poll(() => existsSync(status)).toBe(true);
  expect(await run(`cat ${status}`)).toBe('0');
}

async function expectCounts(output: string): Promise<void> {
  const expected = await run(`cat words/* | sort | uniq -c | sed -E 's/ *(.*) (.*)/\\2\\t\\1/'`);
  expect(await run(`./hadoop fs -cat '${output}/part-*' | sort`)).toBe(expected);
}

async function expectSorted(output: string): Promise<void> {
  await run(`${EXAMPLES} teravalidate ${output} ${output}-report`);
  // The report has a further line for each key that is out of order.
  const report = await run(`./hadoop fs -cat '${output}-report/part-*'`);
  expect(report).toMatch(/^checksum\t[0-9a-f]+$/);
  expect(BigInt(`0x${report.split('\t')[1]}`)).toBe(generatedChecksum);
}

/** Kills the ResourceManager, the leading master and the scaler. No NodeManager may notice. */
async function killManagers(): Promise<void> {
  const head = hosts[0]!;
  const before = await listRunningIds();
  const findMasters = () => Promise.all(hosts.map((host) => findPids(host, APPLICATION_MASTER)));
  const applicationMasters = await findMasters();
  const readYarn = async (path: string) =>
    JSON.parse(await run(`curl -sf http://127.0.0.1:8088/ws/v1/cluster/${path} || echo {}`));
  const [{ id }] = (await readYarn('apps?states=RUNNING')).apps.app;
  expect(await run('mesozoo zk ls /rmstore/ZKRMStateRoot/RMAppRoot')).toContain(id);

  const readLeader = async () =>
    JSON.parse(await head.runOk('mesozoo status --json || [ $? = 4 ]')).masters.find(
      ({ isLeader }: { isLeader: boolean }) => isLeader,
    ).id as string;
  const leader = await readLeader();
  const { children } = JSON.parse(await run('cat /var/lib/mesozoo/processes.json'));
  const { pid } = children.find(({ name }: { name: string }) => leader.startsWith(name));
  const others = await findPids(head, 'resourcemanager.ResourceManage[r]|scaler/main.t[s]');
  await run(`kill -9 ${pid} ${others.replaceAll('\n', ' ')}`);

  await poll(readLeader).not.toBe(leader);
  await poll(() => readYarn('metrics')).toMatchObject({
    clusterMetrics: { activeNodes: 2, appsRunning: 1, containersAllocated: 3 },
  });
  await poll(() => run('mesozoo service ls')).toMatch(/^yarn-scaler +ada +healthy/m);
  expect(await listRunningIds()).toEqual(before);
  expect(await findMasters()).toEqual(applicationMasters);
}

async function killNodeManager({ hasApplicationMaster }: { hasApplicationMaster: boolean }) {
  const before = await listRunning();
  const isOnFirst = (await findPids(hosts[0]!, APPLICATION_MASTER)) !== '';
  const host = hosts[isOnFirst === hasApplicationMaster ? 0 : 1]!;
  await host.runOk(`kill -9 ${await findPids(host, 'nodemanager.NodeManage[r]')}`);
  const { taskId } = before.find(({ attempt }) => attempt!.hostname === host.name)!;
  await poll(listRunningIds).not.toContain(taskId);
}

test('a user starts Hadoop, and stores the input', { timeout: TIMEOUT_MS }, async () => {
  await run('mesozoo user add ada --account root');
  const { password } = JSON.parse(await run('mesozoo user password ada --json'));
  login.MESOZOO_NATS = `nats://ada:${password}@127.0.0.1:4222`;
  await example.runSection('Start it', login);
  await run(`mkdir words; seq 30000 | cut -c 1-3 > words/a; seq 7 7 90000 | cut -c 1-4 > words/b
    ./hadoop fs -put words /words`);
  const log = await run(`${EXAMPLES} teragen -D mapreduce.job.maps=2 ${ROWS} /rows`);
  generatedChecksum = BigInt(/CHECKSUM=(\d+)/.exec(log)![1]!);
  for (const { owner } of await listNodeManagers()) expect(owner).toBe('ada');
});

const expectBothHosts = (names: readonly string[]) => expect(names).toEqual(['node1', 'node2']);

test('word count shuffles between the hosts', { timeout: TIMEOUT_MS }, async () => {
  await runJob(['wordcount', '/words', '/counts'], 3, expectBothHosts);
  await expectCounts('/counts');
});

test('TeraSort shuffles between the hosts', { timeout: TIMEOUT_MS }, async () => {
  await runJob(['terasort', '/rows', '/sorted'], 3, expectBothHosts);
  await expectSorted('/sorted');
});

test("word count outlives the managers, and its ApplicationMaster's node", {
  timeout: TIMEOUT_MS,
}, async () => {
  await runJob(['wordcount', '/words', '/counts-again'], 2, async () => {
    await killManagers();
    await killNodeManager({ hasApplicationMaster: true });
  });
  await expectCounts('/counts-again');
});

test('TeraSort outlives the managers, and the node of a reducer', {
  timeout: TIMEOUT_MS,
}, async () => {
  await runJob(['terasort', '/rows', '/sorted-again'], 2, async () => {
    await killManagers();
    await killNodeManager({ hasApplicationMaster: false });
  });
  await expectSorted('/sorted-again');
});

test('removing the services leaves no NodeManager', async () => {
  expect(await listRunning()).not.toEqual([]);
  await example.runSection('Remove it', login);
  await example.expectNothingLeft();
});
