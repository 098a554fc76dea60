/** A default cluster whose history the previous release has created, and which may then be upgraded. */
import { copyFileSync, globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { MeasuredCluster, waitFor } from '../scale/measured-cluster.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';
import { type Contender, prepareRealJob, sumFileBytes } from './contender.ts';
import { DAY_MS, type PastJob } from './jobs.ts';
import { fillHistory } from './records.ts';

const NO_SIZE_LIMIT = 'MESOZOO_HISTORY_MIB=100000';

export interface OurContender extends Contender {
  readonly cluster: MeasuredCluster;
}

/** `upgradeTo` is an installed package. Resolves when the old jobs are compacted. */
export async function startOurs(
  jobs: readonly PastJob[],
  { upgradeTo, omitsOldPayloads = false }: { upgradeTo?: string; omitsOldPayloads?: boolean } = {},
): Promise<OurContender> {
  let { installation } = await buildEarlierRelease(PREVIOUS_RELEASE);
  const cluster = await MeasuredCluster.start(installation);
  const { directory, natsUrl } = cluster.release;
  const run = (...argv: string[]) =>
    runProgram(argv, {
      XDG_CONFIG_HOME: directory,
      MESOZOO_NATS: natsUrl,
      PATH: `${installation}/cli:${installation}/cli/slurm/bin:${process.env.PATH}`,
    });
  const data = ['--data', cluster.data.path];
  const down = () => run('mesozoo', 'down', ...data);
  const up = (...variables: string[]) =>
    run('env', ...variables, 'mesozoo', 'up', '--detach', '--no-example', '--no-link', ...data);
  const findFiles = (pattern: string) => globSync(join(cluster.data.path, pattern));
  try {
    // The previous release stores the environment, so a large one would flatter the comparison.
    const kept = ['PATH', 'XDG_CONFIG_HOME', 'MESOZOO_NATS'].map((name) => `${name}="$${name}"`);
    await run('sh', '-c', `env -i ${kept.join(' ')} "$@"`, 'sh', ...prepareRealJob(directory));
    await down();
    await up('MESOZOO_ENDED_TASKS_IN_TREE=0');
    await waitFor(
      'the real job in the history',
      async () => (await readHistory(cluster)).tasksInTree === 0,
    );
    await down();
    const [first, second] = findFiles('master-*/history.sqlite');
    fillHistory(first!, jobs, omitsOldPayloads);
    for (const file of globSync(`${second}*`)) rmSync(file);
    copyFileSync(first!, second!);
    installation = upgradeTo ?? installation;
    await up(NO_SIZE_LIMIT);
    if (upgradeTo !== undefined) await run('mesozoo', 'upgrade', 'finalize', ...data);
    await waitForConversion(cluster, jobs);
    await down();
    const bytes = sumFileBytes(findFiles('master-1/history.sqlite*'));
    await up();
    const listServerPids = () => cluster.listPids(/./);
    return { cluster, bytes, run, listServerPids, stop: cluster.stop };
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

function readHistory(cluster: MeasuredCluster): Promise<TaskReplies['history']> {
  return cluster.ask('task.history');
}

/** Rejects if the masters make no progress for ten minutes. */
async function waitForConversion(
  cluster: MeasuredCluster,
  jobs: readonly PastJob[],
): Promise<void> {
  const startedMs = performance.now();
  const due = jobs.filter(({ endedAtMs }) => endedAtMs < Date.now() - 8 * DAY_MS).length;
  for (let done = 0; done < due;) {
    const readProgress = async () => {
      const { copies } = await readHistory(cluster);
      const least = Math.min(...copies.map(({ compactedTasks = 0 }) => compactedTasks));
      return copies.length === 2 && least >= Math.min(due, done + 50_000) && least;
    };
    done = await waitFor('the conversion', readProgress, 1000);
    console.error(
      `  ${done} jobs converted in ${Math.round((performance.now() - startedMs) / 1000)} s`,
    );
  }
}
