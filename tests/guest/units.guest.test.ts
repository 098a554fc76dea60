/**
 * The system unit, its slice and the scope of its tasks. The cases run in order on one cluster, whose
 * task `survivor` must outlive all of them.
 */
import { expect, test } from 'vitest';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { useGuest } from './harness/guest.ts';

const guest = useGuest();
const SLICE = '/sys/fs/cgroup/mesozoo.slice';
const SUBMIT = 'mesozoo submit --cpus 0.1';
const EXCEED = `${SUBMIT} --mem 32 -- dd if=/dev/zero of=/dev/null bs=100M count=1`;
const AGENT_PID = `pgrep -f -- '--name agent-[1]'`;
const run = (script: string) => guest.run('root', script);
const readMainPid = () => run('systemctl show --property=MainPID --value mesozoo');
/** Succeeds once the agent has registered again. */
const awaitAgent = () => guest.waitUntil('root', `${SUBMIT} -- true`);

async function restart(before = 'true'): Promise<void> {
  await run(`${before}; systemctl restart mesozoo`);
  await awaitAgent();
}

async function readOffer() {
  return (await guest.readJson<AgentEntry[]>('root', 'mesozoo agent ls --json'))[0]!.total!;
}

/** Starts a task that writes its pid to `NAME.pid`, and returns its cgroup. */
async function startTask(name: string): Promise<string> {
  await run(
    `${SUBMIT} --detach --mem 50 --name ${name} -- 'echo $$ >${name}.pid; exec sleep 9999'`,
  );
  return guest.waitUntil('root', `cut -d: -f3 /proc/$(cat ${name}.pid)/cgroup`);
}

async function expectRunning(name: string): Promise<void> {
  const tasks = await guest.readJson<TaskView[]>('root', 'mesozoo ps --json');
  expect(tasks.find((task) => task.name === name)).toMatchObject({
    state: 'TASK_RUNNING',
    attempts: 1,
  });
  await run(`kill -0 $(cat ${name}.pid)`);
}

async function expectLimitEnforced(): Promise<void> {
  const { exitCode, stderr } = await guest.tryRun('root', EXCEED);
  expect(stderr).toContain('Memory limit exceeded: limit 32 MiB');
  expect(exitCode).toBe(137);
}

let survivorCgroup: string;

test('a task that exceeds --mem fails, and the unit stays', async () => {
  // Without this variable, the agent offers the cpus that it finds.
  await run('env -u MESOZOO_CPUS mesozoo up --at-boot --coords 1 --masters 1');
  const pid = await readMainPid();
  await expectLimitEnforced();
  expect(await readMainPid()).toBe(pid);
  expect(await run('mesozoo doctor')).toMatch(/✓ cgroups/);
});

test('the scope for tasks comes back after it has ended with a killed launcher', async () => {
  await run(`echo 1 | tee ${SLICE}/mesozoo-tasks-*/cgroup.kill`);
  await guest.waitUntil('root', `! ls -d ${SLICE}/mesozoo-tasks-*`);
  await expectLimitEnforced();
  survivorCgroup = await startTask('survivor');
  expect(survivorCgroup).toMatch(/^\/mesozoo\.slice\/mesozoo-tasks-\w+\.scope\/mesozoo-\w+\/task-/);
});

test('the unit gets nine tenths of the cpu against a busy task', async () => {
  await run(`${SUBMIT} --detach --name busy -- 'touch busy; while [ -e busy ]; do :; done'`);
  await guest.waitUntil('root', 'ls busy');
  const output = await run(`
    usage() { awk '/^usage_usec/ { print $2 }' ${SLICE}/{mesozoo.service,mesozoo-tasks-*}/cpu.stat; }
    sh -c 'echo 0 >${SLICE}/mesozoo.service/cgroup.procs; while :; do :; done' &
    sleep 2; usage; sleep 20; usage; kill $!; rm busy`);
  const [unitBefore, tasksBefore, unitAfter, tasksAfter] = output.split('\n').map(Number);
  const [unit, tasks] = [unitAfter! - unitBefore!, tasksAfter! - tasksBefore!];
  console.log(`The unit got ${((100 * unit) / (unit + tasks)).toFixed(1)} % of the cpu.`);
  expect(tasks).toBeGreaterThan(0);
  // The weights give 90.3 %; the rest is a margin for the scheduler's time slices.
  expect(unit / (unit + tasks)).toBeGreaterThan(0.87);
});

test('a task without --mem that would fill the host kills no server and no other task', async () => {
  const listServers = `grep -v -x -F "$(pgrep mesozoo-)" ${SLICE}/mesozoo.service/cgroup.procs`;
  const servers = await run(listServers);
  await run(`${SUBMIT} --detach --name greedy -- '
    for i in $(seq 60); do dd if=/dev/zero bs=50M count=1 | sleep 999 & done; wait'`);
  const parent = `/sys/fs/cgroup${survivorCgroup}/..`;
  await guest.waitUntil('root', `grep -E '^oom_kill [1-9][0-9]' ${parent}/memory.events`);
  const peakMib = Number(await run(`cat ${parent}/memory.peak`)) / 1024 ** 2;
  await guest.waitUntil('root', 'mesozoo kill greedy');
  expect(peakMib).toBeLessThanOrEqual((await readOffer()).mem + 1);
  expect((await run(listServers)).split('\n')).toEqual(expect.arrayContaining(servers.split('\n')));
  await expectRunning('survivor');
  expect(await run(`cat /proc/$(${AGENT_PID})/oom_score_adj`)).toBe('-900');
});

test('tasks, their limits and the proxy stay through restart, stop and daemon-reload', async () => {
  const server =
    '$s = IO::Socket::INET->new(LocalPort => $ENV{PORT0}, Listen => 9); while ($c = $s->accept) { print $c "hi\\n"; close $c }';
  const service = {
    name: 'hi',
    argv: ['perl', '-MIO::Socket::INET', '-e', server],
    resources: { cpus: 0.1, mem: 32, ports: 1 },
    listen: 8700,
    update: { minReadySeconds: 1 },
  };
  await guest.run('root', 'mesozoo service apply -', JSON.stringify(service));
  const ask = 'head -1 </dev/tcp/127.0.0.1/8700 | grep hi';
  await guest.waitUntil('root', ask);
  for (const command of ['daemon-reload', 'restart mesozoo', 'stop mesozoo', 'daemon-reexec'])
    expect(
      await run(`systemctl ${command}; ${ask}; cat /sys/fs/cgroup${survivorCgroup}/memory.max`),
      command,
    ).toBe(`hi\n${50 * 1024 ** 2}`);
  await restart();
  await expectRunning('survivor');
});

test('with limits on the unit, it restarts twice and after a crash, and offers no more', async () => {
  await restart('systemctl set-property mesozoo MemoryMax=1500M CPUQuota=90% TasksMax=200');
  expect(await readOffer()).toMatchObject({ cpus: 0.9, mem: 750 });
  expect(await run(`cat /sys/fs/cgroup${survivorCgroup}/../{memory.max,cpu.max}`)).toBe(
    `${750 * 1024 ** 2}\n90000 100000`,
  );
  await restart();
  const agent = await run(`${AGENT_PID}; kill -9 ${await readMainPid()}`);
  // The next supervisor replaces the orphaned agent.
  await guest.waitUntil('root', `! kill -0 ${agent}`);
  await awaitAgent();
  await expectLimitEnforced();
  await expectRunning('survivor');
});

test('limits on the slice bound the offer, and leave room for the servers', async () => {
  await restart(`systemctl revert mesozoo; systemctl daemon-reload
    systemctl set-property mesozoo.slice MemoryMax=1200M CPUQuota=80% TasksMax=1000`);
  expect(await readOffer()).toMatchObject({ cpus: 0.8, mem: 600 });
  expect(await run(`cat /sys/fs/cgroup${survivorCgroup}/../{cpu.max,pids.max}`)).toBe(
    'max 100000\n744',
  );
  await expectRunning('survivor');
});

test('a unit with a limit and without a slice restarts', async () => {
  // systemd moves a unit to another slice only once its cgroup is empty.
  await run(`mesozoo service rm hi; systemctl stop mesozoo
    echo 1 >${SLICE}/mesozoo.service/cgroup.kill || true
    sed -i -E '/^(Slice|CPUWeight|OOMScoreAdjust)=/d' /etc/systemd/system/mesozoo.service`);
  await restart('systemctl daemon-reload; systemctl set-property mesozoo MemoryMax=1500M');
  expect(await startTask('beside')).toMatch(/^\/system\.slice\/mesozoo-tasks-\w+\.scope\//);
  expect(await run('mesozoo doctor')).toContain('mesozoo.service has no slice of its own');

  await restart();
  await expectRunning('survivor');
  await expectRunning('beside');
});

test('up --at-boot replaces that unit while its tasks run', async () => {
  expect(await run('mesozoo up --at-boot')).toContain('Settings: --masters 1');
  await expectLimitEnforced();
  await expectRunning('beside');
});

test('down ends the tasks of all scopes, and with them the scopes', async () => {
  await run('mesozoo down --not-at-boot');
  await guest.waitUntil('root', "! systemctl list-units --all 'mesozoo-*.scope' | grep mesozoo-");
  expect((await guest.tryRun('root', 'kill -0 $(cat survivor.pid)')).exitCode).toBe(1);
});
