/** Submits the drill's jobs, and checks what has become of them. */
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import type { Colleague } from '../accounts.ts';
import type { DrillCluster } from './cluster.ts';
import { type Timeline, waitFor } from './timeline.ts';

export interface Submission {
  readonly name: string;
  readonly owner: Colleague;
  /** See job.sh. `steps` is held inside its step, and `late-steps` before it. */
  readonly kind: 'plain' | 'gpu' | 'steps' | 'late-steps' | 'chain';
  readonly seconds: number;
  readonly elements?: number;
  readonly hosts?: readonly string[];
}

type JobRecord = Record<'id' | 'name' | 'state', string>;
const DESCRIBED_JOBS_MAX = 5;

export class Jobs {
  private readonly cluster: DrillCluster;
  private readonly timeline: Timeline;
  private readonly accepted: Submission[] = [];

  constructor(cluster: DrillCluster, timeline: Timeline) {
    this.cluster = cluster;
    this.timeline = timeline;
    copyFileSync(join(import.meta.dirname, 'job.sh'), this.path('job.sh'));
    for (const name of ['locks', 'held']) mkdirSync(this.path(name));
    writeFileSync(this.path('jobs.log'), '');
    for (const name of ['job.sh', 'locks', 'jobs.log']) chmodSync(this.path(name), 0o777);
  }

  /** Tries once, as a workflow does. Resolves with whether the job was accepted. */
  async submit(job: Submission): Promise<boolean> {
    const options = [
      `-J ${job.name}`,
      job.elements && `-a 1-${job.elements}`,
      job.hosts && `-N ${job.hosts.length} -w ${job.hosts}`,
      job.kind === 'gpu' && '--gres=gpu:1',
    ];
    const command = `sbatch ${options.filter(Boolean).join(' ')} /mnt/job.sh ${job.kind} ${job.seconds}`;
    const { code, all, host } = await this.cluster.run(command, job.owner);
    const text = `${job.owner} on ${host}: ${command}: ${all.trim()}`;
    if (code === 0) {
      this.accepted.push(job);
      this.timeline.note(`    ${text}`);
    } else this.timeline.fail(`refused: ${text}`);
    return code === 0;
  }

  /** Resolves when the job runs on all its hosts. It does not end before `release`. */
  async startHeld(job: Submission): Promise<void> {
    writeFileSync(this.path('held', job.name), '');
    if (!(await this.submit(job))) return;
    const parts = job.kind === 'steps' ? ['rank0', 'rank1'] : ['batch'];
    const listMissing = () => parts.filter((part) => this.countStarts(job, part) === 0);
    await waitFor(`${job.name} has started`, listMissing, { intervalMs: 250 });
  }

  release({ name }: Submission): void {
    rmSync(this.path('held', name), { force: true });
  }

  countStarts({ name }: Submission, part = 'batch'): number {
    return this.readLog().filter(
      (each) => each.event === 'start' && each.name === name && each.part === part,
    ).length;
  }

  waitUntilEnded(jobs: Iterable<{ name: string }> = this.listExpected()): Promise<void> {
    // squeue also lists the instances of services.
    const names = [...jobs].map(({ name }) => name);
    return waitFor('all jobs have ended', async () => {
      const { all } = await this.cluster.run(`squeue -h -n ${names} -o "%i %j %T %R"`);
      return all.split('\n').filter(Boolean);
    });
  }

  async check(): Promise<void> {
    const table = await this.cluster.runOk('sacct -aXnP -S now-1days -o JobIDRaw,JobName,State');
    const records = table.split('\n').map((line) => {
      const [id, name, state] = line.split('|');
      return { id, name, state } as JobRecord;
    });
    let describedJobs = 0;
    for (const { name, owner, countMin, countMax } of this.listExpected()) {
      const found = records.filter((record) => record.name === name);
      if (found.length < countMin || found.length > countMax)
        this.timeline.fail(`sacct lists ${found.length} jobs named ${name}, and not ${countMin}`);
      for (const record of found) {
        const problem = this.findProblem(record, owner);
        if (problem === undefined) continue;
        this.timeline.fail(`job ${record.id} (${name}) ${problem}`);
        describedJobs += 1;
        if (describedJobs <= DESCRIBED_JOBS_MAX) await this.describe(record, owner);
      }
    }
    const completed = records.filter(({ state }) => state === 'COMPLETED');
    const starts = this.readLog().filter(
      ({ event, part }) => event === 'start' && part === 'batch',
    );
    this.timeline.note(`${completed.length} jobs have completed, after ${starts.length} starts`);
  }

  private *listExpected() {
    for (const job of this.accepted) {
      const { name, owner, elements = 1 } = job;
      yield { name, owner, countMin: elements, countMax: elements };
      // A job that is requeued after its sbatch submits another successor.
      if (job.kind === 'chain')
        yield { name: `${name}-successor`, owner, countMin: 1, countMax: this.countStarts(job) };
    }
  }

  private findProblem({ id, name, state }: JobRecord, owner: Colleague): string | undefined {
    if (this.readLog().some((each) => each.id === id && each.event === 'overlap'))
      return 'has run twice at once';
    if (state !== 'COMPLETED') return `is ${state}`;
    const file = this.path('exports/home', owner, `result-${id}`);
    const hasResult = existsSync(file) && readFileSync(file, 'utf8') === `${name} ${owner}\n`;
    return hasResult ? undefined : `has no result in the home of ${owner}`;
  }

  private async describe({ id }: JobRecord, owner: Colleague): Promise<void> {
    const { all } = await this.cluster.run(
      `sacct -DP -j ${id} -o JobID,State,ExitCode,NodeList,Start,End; mesozoo explain ${id}
      tail "$(scontrol show job ${id} | sed -n 's/^ *StdOut=//p')"; awk '$3 == ${id}' /mnt/jobs.log`,
      owner,
    );
    this.timeline.note(`the record of job ${id}:\n${all}`);
  }

  private readLog() {
    return readFileSync(this.path('jobs.log'), 'utf8')
      .split('\n')
      .map((line) => {
        const [, event, id, name, part] = line.split(' ');
        return { event, id, name, part };
      });
  }

  private path(...names: string[]): string {
    return join(this.cluster.lab.outside, ...names);
  }
}
