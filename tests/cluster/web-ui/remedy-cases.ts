/** Browser tests of the buttons with which the Overview remedies a problem. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { AgentReplies } from '#protocol/cluster/agent-api.ts';
import type { AgentRow } from '#protocol/cluster/overview-api.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { SearchReply } from '#protocol/tasks/task-search.ts';
import { getProgramArgs } from '#runtime/process/programs.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { isListening } from '../../support/nats-server.ts';
import { longTimeout, pause } from '../harness.ts';
import { Publisher } from '../publisher.ts';
import { type Fixture, testOptions } from './fixture.ts';

const OUTCOME = '.problems > [role=status]';

export function remedyCases(fixture: () => Fixture): void {
  const call: Fixture['call'] = (name, request) => fixture().call(name, request);
  const resources = { cpus: 0.01, mem: 16 };
  const submit = async (request: SubmitInput) =>
    (await call<{ number: number }>('task.submit', { resources, ...request })).number;
  const count = async (search: string) =>
    (await call<SearchReply>('task.search', { search, limit: 0 })).found;
  /** The search fails while there is no leader. */
  const waitForCount = (search: string, expected: number) =>
    expect.poll(() => count(search), longTimeout).toBe(expected);
  const killAtEnd = (search: string) =>
    onTestFinished(async () => void (await call('task.bulk', { do: 'kill', search })));
  const listAgentStates = async () =>
    (await call<AgentReplies['agents']>('cluster.agents')).agents
      .map(({ hostname, state }) => `${hostname === 'spare' ? 'spare' : 'first'} ${state}`)
      .sort();

  let spare: ChildProcess | undefined;
  /** Starts an agent on a second host, unless it runs. */
  async function startSpare(): Promise<void> {
    const { directory, natsUrl } = fixture().cluster;
    const secrets = new DataDirectory(directory).loadSecrets();
    const options = ['--nats', natsUrl, '--name', 'spare', '--hostname', 'spare', '--http', 'off'];
    spare ??= spawn(
      process.execPath,
      [...getProgramArgs('agent'), ...options, '--data', join(directory, 'spare')],
      {
        env: {
          PATH: process.env.PATH,
          MESOZOO_AGENT_SECRET: secrets.agent,
          MESOZOO_SYSTEM_SECRET: secrets.system,
        },
        stdio: 'ignore',
      },
    );
    await expect.poll(listAgentStates, longTimeout).toEqual(['first active', 'spare active']);
  }
  // An earlier case may have killed the master that serves the pages.
  beforeAll(async () => {
    while (!(await isListening(fixture().cluster.httpPorts.masters[0]!))) await pause(50);
  }, testOptions.timeout);
  afterAll(async () => {
    if (spare === undefined) return;
    await Promise.all([once(spare, 'exit'), spare.kill('SIGTERM'), spare.kill('SIGCONT')]);
  });

  test('one task that was lost too often is released', testOptions, async () => {
    const cwd = fixture().cluster.directory;
    const command = 'test -e mended || kill -KILL $PPID';
    killAtEnd('name:lossy');
    const first = await submit({ name: 'lossy', command, cwd });
    const second = await submit({ name: 'lossy', command, cwd });
    const { page, see } = await fixture().open('');
    for (const number of [first, second]) await see(`Task ${number} (lossy) of local is held`);
    writeFileSync(join(cwd, 'mended'), '');
    await page.locator(`.problems li:has([href="#/task/${second}"]) button`).click();
    await waitForCount(`id:${second} state:finished`, 1);
    await page.waitForSelector(`.problems [href="#/task/${second}"]`, { hidden: true });
    await see('1 released.', OUTCOME);
    expect(await count(`id:${first} state:blocked`)).toBe(1);
  });

  /** Lets three tasks fail on the spare host, while two others succeed on the first. */
  async function failOnSpare(name: string): Promise<void> {
    const cwd = fixture().cluster.directory;
    await withFirstFull(async () => {
      await Promise.all([1, 2, 3].map(() => submit({ name, command: `test -e ${name}`, cwd })));
      await waitForCount(`name:${name} state:failed`, 3);
    });
    await Promise.all([1, 2].map(() => submit({ name: 'sound', command: 'true' })));
    writeFileSync(join(cwd, name), '');
  }

  /** A drain would not do: a host is judged only by tasks that could have run on another. */
  async function withFirstFull(run: () => Promise<void>): Promise<void> {
    const { agents } = await call<{ agents: AgentRow[] }>('cluster.search', { agentId: 'agent-1' });
    const { agentId, total, allocated } = agents[0]!;
    await submit({
      name: 'filler',
      command: 'sleep 600',
      resources: { cpus: total.cpus! - (allocated.cpus ?? 0), mem: 16 },
      constraints: [{ attribute: 'agentId', equals: agentId }],
    });
    await waitForCount('name:filler state:TASK_RUNNING', 1);
    await run();
    await call('task.bulk', { do: 'kill', search: 'name:filler' });
    await waitForCount('name:filler state:running', 0);
  }

  test("a bad host's tasks are retried, and it is used again or drained", testOptions, async () => {
    await startSpare();
    const { page, see, press } = await fixture().open('');
    await failOnSpare('victim');
    await press('Retry 3 tasks');
    await see('3 resubmitted.', OUTCOME);
    await waitForCount('name:victim state:finished', 3);
    await page.waitForSelector('.problems button::-p-text(Retry)', { hidden: true });
    expect(await count('name:victim')).toBe(6);
    await press('Use the host again');
    await press('Yes, use the host again');
    await page.waitForSelector('.problems h3::-p-text(Host spare)', { hidden: true });
    await see('no longer count against it', OUTCOME);

    await failOnSpare('casualty');
    await press('Drain');
    await press('Yes, drain');
    await see('spare gets no new tasks.', OUTCOME);
    expect(await listAgentStates()).toEqual(['first active', 'spare drained']);
    await page.evaluate(`location.hash = '#/agents/spare'`);
    await press('Undrain');
    await see('Active since');
  });

  test('unreachable tasks are requeued, or their agent is given up', testOptions, async () => {
    await startSpare();
    const stranded = { name: 'stranded', command: 'sleep 600' };
    killAtEnd('name:stranded');
    await withFirstFull(async () => {
      await submit(stranded);
      await submit({ ...stranded, requeue: false });
      await waitForCount('name:stranded state:TASK_RUNNING', 2);
    });
    spare!.kill('SIGSTOP');
    await waitForCount('name:stranded state:unreachable', 2);
    const { page, see, press } = await fixture().open('');
    await press('Requeue 1 task');
    await see('will run twice. 1 will be skipped');
    await press('Yes, requeue 1 task');
    await see('1 requeued; 1 skipped: ', OUTCOME);
    await waitForCount('name:stranded state:TASK_RUNNING', 1);
    await see('Mark as gone', '.problems');
    await page.evaluate(`location.hash = '#/agents/spare'`);
    await see('Unreachable since');
    await press('Mark as gone');
    await see('spare can never register again');
    await press('Yes, mark as gone');
    await see('permanently removed. spare is marked as gone. It had ');
    expect(await listAgentStates()).toEqual(['first active', 'spare gone']);
    await waitForCount('name:stranded state:lost', 1);
    expect(await count('name:stranded state:TASK_RUNNING')).toBe(1);
  });

  test('tasks that may repeat a request are released, and no others', testOptions, async () => {
    const { cluster, open } = fixture();
    const publisher = new Publisher(await cluster.client(), 'repeated', 'true');
    const waitForCandidates = (expected: number) =>
      expect
        .poll(async () => (await call('znode.children', { path: '/mesos' })).children, longTimeout)
        .toHaveLength(expected);
    killAtEnd('name:kept');
    await submit({ name: 'kept', command: 'true', held: true });
    // A standby that has missed requests cannot tell later equal ones from their late copies.
    await waitForCandidates(2);
    const leader = await cluster.leadingMaster();
    const standby = leader === 'master-1' ? 'master-2' : 'master-1';
    await cluster.kill(standby);
    await waitForCandidates(1);
    let hasStandby = false;
    const publishing = publisher.publishWhile(() => !hasStandby);
    cluster.start(standby);
    await waitForCandidates(2);
    // It listens only after a few reads, which take fewer round trips than a task.
    await waitForCount(`id:${await submit({ name: 'sound', command: 'true' })} state:finished`, 1);
    hasStandby = true;
    await publishing;
    const handled = publisher.published;
    await waitForCount('name:repeated state:finished', handled);
    await cluster.kill(leader);
    await publisher.publishWhile(() => publisher.published < handled + 3);
    cluster.start(leader);
    await waitForCount('name:repeated state:blocked', 3);
    await waitForCandidates(2);

    const { page, see, press } = await open('');
    await see('Release 3 tasks');
    await page.click('.problems [href="#/tasks?q=cause:repeat"]');
    await see('3 tasks in 3 rows');
    await press('Overview');
    await press('Release 3 tasks');
    await press('Yes, release 3 tasks');
    await waitForCount('name:repeated state:finished', handled + 3);
    await page.waitForSelector('.problems h3::-p-text(are held)', { hidden: true });
    await see('3 released.', OUTCOME);
    expect(await count('name:kept state:blocked')).toBe(1);
  });
}
