/** Three years of jobs in the history of the previous release, as the benchmark generates them. */
import { copyFileSync, globSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { DAY_MS, generateJobs } from '#bench/history/jobs.ts';
import { fillHistory } from '#bench/history/records.ts';
import type { HistoryView } from '#protocol/tasks/history-api.ts';
import { type DrillCluster, SERVERS } from '../drill/cluster.ts';
import { waitFor } from '../drill/timeline.ts';
import { DATA, type LabHost } from '../host.ts';

const JOBS = 100_000;
const PATIENT = { timeoutMs: 900_000, intervalMs: 5000 };

export class LargeHistory {
  private readonly cluster: DrillCluster;
  private readonly nowMs = Date.now();
  private readonly jobs = generateJobs(JOBS, this.nowMs);
  private oldDay: string | undefined;

  constructor(cluster: DrillCluster) {
    this.cluster = cluster;
  }

  /** Runs one real job on a new cluster, stops that, and replaces the job with its variations. */
  async create(head: LabHost): Promise<void> {
    await head.runOk(`set -e
      MESOZOO_ENDED_TASKS_IN_TREE=0 mesozoo up --detach --no-example --data ${DATA}
      printf '#!/bin/sh\\n#SBATCH --time 60 --mem 100\\necho "$1"\\n' >job.sh
      "$(mesozoo slurm path)"/sbatch --wait job.sh input
      until mesozoo status history --json | grep -q '"tasksInTree": *0'; do sleep 1; done
      mesozoo down`);
    // SQLite would resolve the link in /proc through which this process sees the host's disk.
    const work = join(this.cluster.lab.directory, 'history');
    const [first, second] = globSync(`${head.path(DATA)}/master-*/history.sqlite`);
    mkdirSync(work);
    for (const file of globSync(`${first}*`))
      copyFileSync(file, join(work, file.slice(first!.lastIndexOf('/'))));
    fillHistory(join(work, 'history.sqlite'), this.jobs, false);
    for (const file of [first!, second!]) {
      for (const part of globSync(`${file}*`)) rmSync(part);
      copyFileSync(join(work, 'history.sqlite'), file);
    }
    rmSync(work, { recursive: true });
  }

  /** Waits until every master has all jobs. One old day must read as it did at the first call. */
  async check(): Promise<void> {
    await this.waitForCopies('every master has the history', ({ tasks }) => tasks >= JOBS);
    const [start, end] = [730, 729].map((daysAgo) =>
      new Date(this.nowMs - daysAgo * DAY_MS).toISOString().slice(0, 10),
    );
    const day = await this.cluster.runOk(
      `sacct -aP -S ${start} -E ${end} -o JobID,JobName,User,AllocCPUS,State,ExitCode,Start,End`,
    );
    expect(day.split('\n').length).toBeGreaterThan(50);
    this.oldDay ??= day;
    expect(day).toBe(this.oldDay);
  }

  waitUntilCompacted(): Promise<void> {
    const due = this.jobs.filter(({ endedAtMs }) => endedAtMs < this.nowMs - 8 * DAY_MS).length;
    return this.waitForCopies(
      'the old jobs are compacted',
      ({ compactedTasks = 0 }) => compactedTasks >= due,
    );
  }

  private waitForCopies(
    goal: string,
    isDone: (copy: HistoryView['copies'][number]) => boolean,
  ): Promise<void> {
    const listObstacles = async () => {
      const { out, all } = await this.cluster.run('mesozoo status history --json');
      const { copies = [] }: Partial<HistoryView> = JSON.parse(out || '{}');
      const isComplete = copies.length >= SERVERS.length && copies.every(({ missing }) => !missing);
      return isComplete && copies.every(isDone) ? [] : [all];
    };
    return waitFor(goal, listObstacles, PATIENT);
  }
}
