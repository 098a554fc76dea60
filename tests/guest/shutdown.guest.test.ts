/**
 * Reboots, a power cut, and changes of the clock and the host. Root and anna each have a cluster, so
 * that one reboot tries two ways of starting it. The cases run in order, with the same clusters.
 */
import { expect, test } from 'vitest';
import type { AgentView } from '#protocol/cluster/cluster-api.ts';
import type { ScheduleView } from '#protocol/tasks/cron-api.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { type Account, useGuest } from './harness/guest.ts';

const guest = useGuest();
const UP = 'mesozoo up --coords 1 --masters 1 --no-example';
const upCommands = { root: UP, anna: `${UP} --port-offset 100` };
const BOOT_ID = '/proc/sys/kernel/random/boot_id';
/** Defines `submit NAME FIRST-BOOT [OPTION…]`: the task runs that script, or finishes in a later boot. */
const SUBMIT = `submit() {
  mesozoo submit --detach --cpus 0.1 --name "$1" "\${@:3}" -- \\
    "grep -q $(cat ${BOOT_ID}) ${BOOT_ID} || exit 0; touch $1.started; $2"
}`;

/** Submits tasks that run until the host goes down, and waits until they have started. */
async function startTasks(account: Account, tasks: Record<string, string>): Promise<void> {
  const lines = Object.entries(tasks).map(([name, rest]) => `submit ${name} ${rest}`);
  const started = Object.keys(tasks).map((name) => `${name}.started`);
  await guest.run(account, [SUBMIT, ...lines].join('\n'));
  await guest.waitUntil(account, `ls ${started.join(' ')}`);
}

/** Waits until the tasks have ended, and returns them by name. */
async function awaitTasks(account: Account, ...names: string[]): Promise<Record<string, TaskView>> {
  await guest.waitUntil(account, 'mesozoo ps');
  await guest.tryRun(account, `mesozoo wait --timeout 5m ${names.join(' ')}`);
  const tasks = await guest.readJson<TaskView[]>(account, 'mesozoo ps --all --json');
  return Object.fromEntries(tasks.map((task) => [task.name, task]));
}

async function expectRequeued(account: Account, ...names: string[]) {
  const tasks = await awaitTasks(account, ...names);
  for (const name of names) {
    expect(tasks[name], name).toMatchObject({ state: 'TASK_FINISHED' });
    const reasons = tasks[name]!.history.map(({ reason }) => reason);
    expect(reasons, JSON.stringify(tasks[name])).toContain('REASON_AGENT_RESTARTED');
  }
  return tasks;
}

function readSchedule(name: string): Promise<ScheduleView> {
  return guest.readJson('root', `mesozoo cron show ${name} --json`);
}

test("anna cannot use root's new cluster without credentials", async () => {
  await guest.run('root', `${upCommands.root} --detach; mesozoo submit --cpus 0.1 -- true`);
  const request = JSON.stringify({ command: 'id', resources: { cpus: 0.1 } });
  const answer = await guest.run(
    'anna',
    "exec 3<>/dev/tcp/127.0.0.1/4222; cat >&3; grep -m 1 -E '^(-ERR|PONG)' <&3",
    `CONNECT {"verbose":false}\r\nPUB mz.task.submit ${request.length}\r\n${request}\r\nPING\r\n`,
  );
  expect(answer).toMatch(/^-ERR .*Violation/);
  // The command line logs her in as herself.
  expect(await guest.run('anna', 'mesozoo submit --cpus 0.1 -- id -un')).toBe('anna');
});

test('a reboot requeues tasks after up --detach, and after a takeover by the unit', async () => {
  await startTasks('root', { adopted: "'sleep 9999'" });
  await guest.run('root', `${upCommands.root} --at-boot`);
  await guest.run('anna', `${upCommands.anna} --detach`);
  await startTasks('anna', {
    plain: "'sleep 9999'",
    traps0: `'trap "exit 0" TERM HUP; sleep 9999 & wait'`,
    traps3: `'trap "exit 3" TERM HUP; sleep 9999 & wait'`,
    gang: "'sleep 9999' --nodes 1 --tasks-per-node 2",
    array: "'sleep 9999' --array 1-2",
    once: "'sleep 9999' --no-requeue",
  });
  await guest.run('anna', 'mesozoo submit --detach --cpus 0.1 -n after --depends-on plain -- true');

  await guest.reboot();
  await expectRequeued('root', 'adopted');
  await guest.run('anna', `${upCommands.anna} --detach`);
  await expectRequeued('anna', 'plain', 'traps0', 'traps3', 'gang');
  expect(await awaitTasks('anna', 'array', 'after', 'once')).toMatchObject({
    array: { state: 'TASK_FINISHED', array: { finished: 2, unsuccessful: 0 } },
    after: { state: 'TASK_FINISHED' },
    once: { state: 'TASK_LOST', reason: 'REASON_AGENT_RESTARTED' },
  });
});

test('a reboot requeues tasks after systemctl stop, and of a cluster in the foreground', async () => {
  await startTasks('root', {
    stopped: "'sleep 9999'",
    stopped0: `'trap "exit 0" TERM HUP; sleep 9999 & wait'`,
    ends: "'until [ -e end ]; do sleep 1; done; exit 7'",
    signalled: "'echo $$ >pid; exec sleep 9999'",
  });
  // These two end while no agent runs, but before the shutdown.
  await guest.run('root', 'systemctl stop mesozoo; touch end; kill $(cat pid)');
  await guest.waitUntil('root', "find .mesozoo -name '*exit' -lname '1?3 *' | grep .");
  await guest.waitUntil('root', "find .mesozoo -name '*exit' -lname '7 *' | grep .");

  await guest.run('anna', 'mesozoo down');
  const foreground = guest.tryRun('anna', upCommands.anna);
  await guest.waitUntil('anna', 'mesozoo status');
  const attached = guest.tryRun(
    'anna',
    'mesozoo submit --cpus 0.1 -n attached -- "[ -e began ] || { touch began; sleep 9999; }"',
  );
  await guest.waitUntil('anna', 'ls began');

  await guest.reboot();
  await Promise.all([foreground, attached]);
  await expectRequeued('root', 'stopped', 'stopped0');
  expect(await awaitTasks('root', 'ends', 'signalled')).toMatchObject({
    ends: { state: 'TASK_FAILED', exitCode: 7, attempts: 1 },
    signalled: { state: 'TASK_FAILED', signal: 'SIGTERM', attempts: 1 },
  });
  await guest.run('anna', `${upCommands.anna} --at-boot`);
  await expectRequeued('anna', 'attached');
});

test('under the unit, a reboot requeues tasks and brings a service back', async () => {
  const server =
    '$s = IO::Socket::INET->new(LocalPort => $ENV{PORT0}, Listen => 5, ReuseAddr => 1);' +
    'while ($c = $s->accept) { 1 while <$c> =~ /\\S/; print $c "HTTP/1.0 200 OK\\r\\n\\r\\nhi"; close $c }';
  const service = {
    name: 'web',
    argv: ['perl', '-MIO::Socket::INET', '-e', server],
    resources: { cpus: 0.1, ports: 1 },
    listen: 8700,
    update: { minReadySeconds: 1 },
  };
  await guest.run('root', 'mesozoo service apply -', JSON.stringify(service));
  for (const account of ['root', 'anna'] as const)
    await startTasks(account, { unit: `'trap "exit 0" TERM; sleep 9999 & wait'` });

  await guest.reboot();
  await expectRequeued('root', 'unit');
  await expectRequeued('anna', 'unit');
  expect(await guest.waitUntil('root', 'curl -fsS http://127.0.0.1:8700')).toBe('hi');
});

test('a power cut requeues tasks, does not count as run time, and one run catches up', async () => {
  await guest.run('anna', 'mesozoo down --not-at-boot');
  await startTasks('root', { cut: "'sleep 9999'" });
  // Every second, so that many runs are missed.
  await guest.run(
    'root',
    "mesozoo cron add '* * * * * *' -n often -c 0.1 -- 'echo $MESOZOO_DUE_AT >>due'",
  );
  await guest.waitUntil('root', '[ $(wc -l <due) -ge 8 ]');
  await guest.run('root', 'sync');

  await guest.cutPower();
  const cutAtMs = Date.now();
  await guest.powerOn();
  const bootedAtMs = Date.now();
  const { cut } = await expectRequeued('root', 'cut');
  const { startedAtMs, endedAtMs } = cut!.earlierAttempts![0]!;
  expect(endedAtMs).toBeGreaterThan(startedAtMs!);
  expect(endedAtMs).toBeLessThan((cutAtMs + bootedAtMs) / 2);
  expect(await guest.waitUntil('root', 'curl -fsS http://127.0.0.1:8700')).toBe('hi');

  const readDueTimes = async () => (await guest.run('root', 'cat due')).split('\n').map(Date.parse);
  await expect.poll(async () => (await readDueTimes()).at(-1)).toBeGreaterThan(bootedAtMs);
  await guest.run('root', 'mesozoo cron rm often');
  // The catch-up run has the due time of the first missed run; the others are dropped.
  const isMissed = (dueMs: number) => dueMs > cutAtMs + 3000 && dueMs < bootedAtMs - 10_000;
  expect((await readDueTimes()).filter(isMissed)).toEqual([]);
});

test('a schedule for every minute goes on after the clock is set forward, and then back', async () => {
  const readLastRunMs = async () => (await readSchedule('tick')).lastRun?.dueAtMs ?? 0;
  const HOUR_MS = 3_600_000;
  await guest.run(
    'root',
    "mesozoo cron add '* * * * *' -n tick -c 0.1 -- true; date -s '+2 hours'",
  );
  await expect.poll(readLastRunMs).toBeGreaterThan(Date.now() + HOUR_MS);
  await guest.run('root', "date -s '-2 hours'");
  await expect.poll(readLastRunMs).toBeLessThan(Date.now() + HOUR_MS);
  await guest.run('root', 'mesozoo submit --cpus 0.1 -- true');
});

test('the agent keeps its id and tasks when the host gets another name and fewer cpus', async () => {
  const listAgents = () => guest.readJson<AgentView[]>('root', 'mesozoo agent ls --json');
  const [{ agentId }] = (await listAgents()) as [AgentView];
  await startTasks('root', { renamed: "'until [ -e go ]; do sleep 1; done'" });
  await guest.run(
    'root',
    `hostname other; sed -i '/^MESOZOO_CPUS=/s/4/2/' .mesozoo/at-boot.env
    mv /opt/mesozoo/.mesozoo/bin/nats-server /usr/local/bin/
    systemctl restart mesozoo`,
  );
  await guest.waitUntil('root', 'mesozoo submit --cpus 0.1 --on other -- touch go');
  expect(await listAgents()).toMatchObject([
    { agentId, hostname: 'guest', alias: 'other', total: { cpus: 2 } },
  ]);
  const { renamed } = await awaitTasks('root', 'renamed');
  expect(renamed).toMatchObject({ state: 'TASK_FINISHED', attempts: 1 });
});
