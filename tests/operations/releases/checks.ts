/** What must hold once this release runs the cluster of an earlier one. */
import { expect, vi } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { ELEMENTS, listBusyTasks } from './busy-tasks.ts';
import { compareListings, isInBackup } from './comparison.ts';
import {
  type Contents,
  hasNamedSecrets,
  hasRequeues,
  INPUTS,
  planWeb,
  type Run,
  TASK,
  toTag,
  waitForServices,
} from './contents.ts';
import { runCommands } from './listing.ts';
import type { Recorded } from './recordings.ts';

/** `expect.poll` does not work in concurrent tests. */
const waitFor = (check: () => Promise<void>) =>
  vi.waitFor(check, { timeout: 240_000, interval: 2000 });
const HELD_BY_OWNER = /^(held|reader|named)-/;
const isHeld = ({ held, array }: TaskView) => held === true || array?.held === true;
const listUnfinished = async (run: Run): Promise<TaskView[]> =>
  JSON.parse(await run('mesozoo ps --json'));
const WAIT = 'mesozoo wait --timeout 240';

export interface OpenedCluster {
  readonly run: Run;
  /** A time between the end of the earlier release and the start of this one. */
  readonly openedAtMs: number;
  /** A restored cluster has neither the output nor the volumes of tasks. */
  readonly isRestored: boolean;
  /** Replaces `mesozoo` in the commands that need the cluster's files. */
  readonly maintenance?: string | undefined;
}

export async function checkCluster(cluster: OpenedCluster, recorded: Recorded): Promise<void> {
  const { contents, busyTasks } = recorded;
  for (const each of contents) await checkServices(cluster, each);
  await checkListing(cluster, recorded);
  if (busyTasks) await checkBusyTasks(cluster.run, busyTasks);
  await cluster.run(`${cluster.maintenance ?? 'mesozoo'} upgrade finalize`);
  // From now on, the stores convert their records.
  if (cluster.isRestored) await releaseRestoredTasks(cluster.run);
  else await checkListing(cluster, recorded);
  for (const each of contents) await checkServiceFile(cluster.run, each);
  for (const each of contents) await runWaitingWork(cluster, each);
}

async function checkListing(
  { run, isRestored }: OpenedCluster,
  { listing }: Recorded,
): Promise<void> {
  const commands = Object.keys(listing).filter((command) => !isRestored || isInBackup(command));
  const differences = compareListings(listing, await runCommands(run, commands), isRestored);
  expect(differences).toEqual([]);
}

async function checkServices(
  { run, openedAtMs, isRestored }: OpenedCluster,
  { release }: Contents,
): Promise<void> {
  const tag = toTag(release);
  const openedAt = Math.floor(openedAtMs / 1000);
  const readStart = async (service: string) => {
    const output = await run(`mesozoo service logs ${service} || true`);
    const [, time, rest] = /started (\d+) (.*)/.exec(output) ?? [];
    return Number(time) >= openedAt ? rest : `no new instance: ${output}`;
  };
  await waitFor(async () => expect(await readStart(`web-${tag}`)).toBe(`${INPUTS} Hello`));
  if (isRestored) return;
  await waitFor(async () => expect(+(await readStart(`store-${tag}`))!).toBeLessThan(openedAt));
  await waitForServices(run);
}

/** A deployment from the user's unchanged file must not restart the service. */
async function checkServiceFile(run: Run, { release }: Contents): Promise<void> {
  const plans = [JSON.parse(await run(planWeb(toTag(release))))].flat();
  expect(plans).toMatchObject([{ instances: { keep: [0], replace: [] }, errors: [] }]);
}

async function checkBusyTasks(run: Run, recorded: readonly TaskView[]): Promise<void> {
  const names = recorded.filter(({ name }) => !/^busy-(killing|array.)/.test(name));
  await run(`${WAIT} ${[...new Set(names.map(({ name }) => name))].join(' ')}`);
  const tasks = await listBusyTasks(run);
  for (const { taskId, name, state, attempt } of recorded)
    expect(
      tasks.find((task) => task.taskId === taskId),
      name,
    ).toMatchObject({
      state: state === 'TASK_KILLING' ? 'TASK_KILLED' : 'TASK_FINISHED',
      // What had finished, or was being killed, has not started again.
      ...((state === 'TASK_FINISHED' || state === 'TASK_KILLING') &&
        attempt && { attempt: { attemptId: attempt.attemptId } }),
    });
  const array = tasks.find(({ array }) => array !== undefined);
  if (array) expect(array.array).toMatchObject({ finished: ELEMENTS });
}

async function releaseRestoredTasks(run: Run): Promise<void> {
  const batch = (await listUnfinished(run)).filter(({ name }) => !/^(web|store)-/.test(name));
  expect(batch).not.toEqual([]);
  expect(batch.filter((task) => !isHeld(task))).toEqual([]);
  await run('mesozoo release --cause restore');
  // The holds of users stay.
  const held = (await listUnfinished(run)).filter(isHeld);
  expect(held.map(({ name }) => name)).toEqual(
    batch.map(({ name }) => name).filter((name) => HELD_BY_OWNER.test(name)),
  );
}

async function runWaitingWork(
  { run, isRestored }: OpenedCluster,
  contents: Contents,
): Promise<void> {
  const tag = toTag(contents.release);
  const outputs = Object.entries({
    held: INPUTS,
    blocked: INPUTS,
    queued: Array(3).fill(INPUTS).join('\n'),
    ...(!isRestored && { reader: 'kept\nproduced' }),
    ...(contents.hasLogins && { owned: 'nobody' }),
    ...(hasNamedSecrets(contents) && { named: 'named' }),
    ...(hasRequeues(contents) && { 'held-again': '1', 'held-word': '<a  $b>' }),
  }).map(([name, output]) => ({ task: `${name}-${tag}`, output }));
  const tasks = outputs.map(({ task }) => task);
  await run(`mesozoo role set paused-${tag} --tasks-max 10
    mesozoo release ${tasks.filter((task) => HELD_BY_OWNER.test(task)).join(' ')}
    ${WAIT} ${tasks.join(' ')}`);
  for (const { task, output } of outputs)
    expect(await run(`mesozoo logs ${task}`), task).toBe(output);

  await run(`mesozoo cron run --wait leap-${tag}`);
  expect(await run(`mesozoo logs leap-${tag}`)).toBe(INPUTS);
  expect(await run(`mesozoo zk create -s /${tag}/item- next`)).toMatch(/item-0000000003$/);
  expect(await run(`mesozoo zk get /${tag}/private --auth me:secret`)).toBe('hidden');
  const repeat = `mesozoo submit --detach --json --name repeat --key key-${tag} ${TASK} -- true`;
  expect(await run(`! ${repeat} 2>&1`)).toContain('was used for another request');
}
