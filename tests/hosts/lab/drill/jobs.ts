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
import { quote, run } from '../shell.ts';
import type { DrillCluster } from './cluster.ts';
import { Ledger, type Written } from './ledger.ts';
import { type Timeline, waitFor } from './timeline.ts';

export interface Submission extends Written {
  readonly name: string;
  readonly owner: Colleague;
  /** See job.sh. `steps` is held inside its step, and `late-steps` before it. */
  readonly kind:
    | 'plain'
    | 'gpu'
    | 'steps'
    | 'late-steps'
    | 'chain'
    | 'convert'
    | 'consumer'
    | 'cleaner'
    | 'fail'
    | 'fill-disk';
  readonly seconds: number;
  readonly elements?: number;
  readonly hosts?: readonly string[];
  /** Further options of sbatch. */
  readonly options?: string;
  /** The job fails by its own fault, with this code. */
  readonly exitCode?: number;
  /** How often the job, or each of its elements, may start, even if it is interrupted. */
  readonly startsMax?: number;
}

/** The label of an array's element is `12_3`. That of any other job is its id. */
type JobRecord = Record<'id' | 'label' | 'name' | 'state' | 'exitCode', string>;
const DESCRIBED_JOBS_MAX = 5;

export class Jobs {
  private readonly cluster: DrillCluster;
  private readonly timeline: Timeline;
  private readonly ledger: Ledger;
  private readonly accepted: Submission[] = [];
  /** The ids of the failed jobs that their owners have submitted again. */
  private readonly retried = new Set<string>();

  constructor(cluster: DrillCluster, timeline: Timeline) {
    this.cluster = cluster;
    this.timeline = timeline;
    copyFileSync(join(import.meta.dirname, 'job.sh'), this.path('job.sh'));
    copyFileSync(join(import.meta.dirname, 'convert.py'), this.path('exports/srv/convert.py'));
    chmodSync(this.path('exports/srv/convert.py'), 0o755);
    for (const name of ['locks', 'held']) mkdirSync(this.path(name));
    this.ledger = new Ledger(this.path('jobs.log'));
    for (const name of ['job.sh', 'locks']) chmodSync(this.path(name), 0o777);
  }

  /** Tries once, as a workflow does. Resolves with whether the job was accepted. */
  async submit(job: Submission): Promise<boolean> {
    const command = buildCommand(job);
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
    this.hold(job);
    if (!(await this.submit(job))) return;
    const parts = job.kind === 'steps' ? ['rank0', 'rank1'] : ['batch'];
    const listMissing = () => parts.filter((part) => this.countStarts(job, part) === 0);
    await waitFor(`${job.name} has started`, listMissing, { intervalMs: 250 });
  }

  /** The job may start, but does not end before `release`. */
  hold({ name }: Submission): void {
    writeFileSync(this.path('held', name), '');
  }

  release({ name }: Submission): void {
    rmSync(this.path('held', name), { force: true });
  }

  /** Returns the id of a job that has started. */
  getId(job: Submission): string {
    const [start] = this.listEvents(job, 'start');
    if (start === undefined) throw new Error(`${job.name} has not started`);
    return start.id!;
  }

  /** Returns what job.sh has recorded. */
  listEvents({ name }: Submission, event: string) {
    return this.ledger.read().filter((each) => each.event === event && each.name === name);
  }

  countStarts(job: Submission, part = 'batch'): number {
    return this.listEvents(job, 'start').filter((each) => each.part === part).length;
  }

  waitForEvent(job: Submission, event: string): Promise<void> {
    const listMissing = () => (this.listEvents(job, event).length > 0 ? [] : ['it has not']);
    return waitFor(`${job.name} has recorded "${event}"`, listMissing, { intervalMs: 250 });
  }

  /** Of two runs at once, only the first has the job's lock, which its trap would keep too. */
  waitUntilFirstRunIsGone(job: Submission): Promise<void> {
    const script = `flock --nonblock ${quote(this.path('locks', `${this.getId(job)}.batch`))} true`;
    const listObstacles = async () => ((await run(script)).code === 0 ? [] : ['it has its lock']);
    return waitFor(`the first run of ${job.name} is gone`, listObstacles, { intervalMs: 500 });
  }

  async waitUntilEnded(jobs: Iterable<{ name: string }> = this.listExpected()): Promise<void> {
    // squeue also lists the instances of services.
    const names = [...jobs].map(({ name }) => name);
    if (names.length === 0) return;
    await waitFor('all jobs have ended', async () => {
      const { all } = await this.cluster.run(`squeue -h -n ${names} -o "%i %j %T %R"`);
      return all.split('\n').filter(Boolean);
    });
  }

  /** Lists the jobs and elements that have ended without completing, and were not retried. */
  async listFailed(jobs: readonly Submission[]): Promise<JobRecord[]> {
    return (await this.listRecords()).filter(
      ({ id, name, state }) =>
        state === 'FAILED' && !this.retried.has(id) && jobs.some((job) => job.name === name),
    );
  }

  /** Call when the owner has run `mesozoo retry` for these. Their successors must then complete. */
  noteRetried(records: readonly JobRecord[]): void {
    for (const { id } of records) this.retried.add(id);
  }

  async check(): Promise<void> {
    const records = await this.listRecords();
    let describedJobs = 0;
    for (const { name, job, countMin, countMax } of this.listExpected()) {
      const found = records.filter((record) => record.name === name);
      const count = found.filter(({ id }) => !this.retried.has(id)).length;
      if (count < countMin || count > countMax)
        this.timeline.fail(`sacct lists ${count} jobs named ${name}, and not ${countMin}`);
      for (const record of found) {
        const problem = (await this.findRepeat(record, job)) ?? this.findWrongResult(record, job);
        if (problem === undefined) continue;
        this.timeline.fail(`job ${record.id} (${name}) ${problem}`);
        describedJobs += 1;
        if (describedJobs <= DESCRIBED_JOBS_MAX) await this.describe(record, job.owner);
      }
    }
    const completed = records.filter(({ state }) => state === 'COMPLETED');
    const starts = this.ledger.listStarts();
    const failed = records.filter(({ state }) => state === 'FAILED');
    this.timeline.note(
      `${completed.length} jobs have completed and ${failed.length} have failed, after ${starts.length} starts`,
    );
  }

  private async listRecords(): Promise<JobRecord[]> {
    const table = await this.cluster.runOk(
      'sacct -aXnP -S now-1days -o JobIDRaw,JobID,JobName,State,ExitCode',
    );
    return table.split('\n').map((line) => {
      const [id, label, name, state, exitCode] = line.split('|');
      return { id, label, name, state, exitCode } as JobRecord;
    });
  }

  private *listExpected() {
    for (const job of this.accepted) {
      const { name, elements = 1 } = job;
      yield { name, job, countMin: elements, countMax: elements };
      // A job that is requeued after its sbatch submits another successor.
      if (job.kind === 'chain')
        yield { name: `${name}-successor`, job, countMin: 1, countMax: this.countStarts(job) };
    }
  }

  private async findRepeat({ id, label }: JobRecord, job: Submission): Promise<string | undefined> {
    const starts = this.ledger.listStarts().filter((each) => each.id === id).length;
    if (starts > (job.startsMax ?? starts)) return `has started ${starts} times`;
    const readRequeues = async () =>
      JSON.parse(await this.cluster.runOk(`mesozoo explain --json ${label}`)).requeues;
    return this.ledger.findRepeat(id, job, readRequeues);
  }

  private findWrongResult(record: JobRecord, job: Submission): string | undefined {
    const { id, name, state, exitCode } = record;
    const { owner } = job;
    if (this.retried.has(id)) return undefined;
    if (job.exitCode !== undefined) {
      // The agent kills a job that fills its disk, unless that has exited first.
      const isStopped = job.kind === 'fill-disk' && exitCode === '0:9';
      const isOwnFailure = state === 'FAILED' && (isStopped || exitCode === `${job.exitCode}:0`);
      return isOwnFailure
        ? undefined
        : `is ${state} with ${exitCode}, and not FAILED with ${job.exitCode}`;
    }
    if (state !== 'COMPLETED') return `is ${state}`;
    const file = this.path('exports/home', owner, `result-${id}`);
    const hasResult = existsSync(file) && readFileSync(file, 'utf8') === `${name} ${owner}\n`;
    return hasResult ? undefined : `has no result in the home of ${owner}`;
  }

  private async describe({ id, label }: JobRecord, owner: Colleague): Promise<void> {
    const { all } = await this.cluster.run(
      `sacct -DP -j ${id} -o JobID,State,ExitCode,NodeList,Start,End; mesozoo explain ${label}
      tail "$(scontrol show job ${id} | sed -n 's/^ *StdOut=//p')"; awk '$3 == "${id}"' /mnt/jobs.log`,
      owner,
    );
    this.timeline.note(`the record of job ${id}:\n${all}`);
  }

  private path(...names: string[]): string {
    return join(this.cluster.lab.outside, ...names);
  }
}

/** sbatch has no retries. A job with some is a task, which gets the variables that job.sh needs. */
function buildCommand(job: Submission): string {
  const { name, elements, attempts, hosts } = job;
  const script = `/mnt/job.sh ${job.kind} ${job.seconds} ${job.exitCode ?? ''}`.trim();
  if (attempts !== undefined) {
    const id = `$MESOZOO_TASK_NUMBER${elements ? '"_$MESOZOO_INDEX"' : ''}`;
    const command = quote(`SLURM_JOB_ID=${id} SLURM_JOB_NAME=${name} exec ${script}`);
    const array = elements ? ` --array 1-${elements}` : '';
    return `mesozoo submit -d -n ${name} --retry ${attempts}${array} -- ${command}`;
  }
  const options = [
    `-J ${name}`,
    elements && `-a 1-${elements}`,
    hosts && `-N ${hosts.length} -w ${hosts}`,
    job.kind === 'gpu' && '--gres=gpu:1',
    job.options,
  ];
  return `sbatch ${options.filter(Boolean).join(' ')} ${script}`;
}
