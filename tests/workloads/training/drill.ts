/** Takes a job of examples/pytorch/train.sbatch through the events of a long training. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFailed, onTestFinished, vi } from 'vitest';
import type { createTrainingHosts } from './hosts.ts';

type Lab = ReturnType<typeof createTrainingHosts>;

/** A line that programs/journal.py writes. */
interface Entry {
  readonly event: 'start' | 'step' | 'warning' | 'save' | 'end' | 'overlap' | 'worker-signal';
  readonly step: number;
  readonly rank: number;
  readonly restarts: number;
  readonly host: 'gpu1' | 'gpu2';
}

/** As in train.sbatch. */
const WARNING_SECONDS = 120;
const RANKS = [0, 1];
const journalPolling = { timeout: 240_000, interval: 200 };
const commandPolling = { timeout: 240_000, interval: 1000 };

export class TrainingDrill {
  private readonly lab: Lab;
  private readonly directory: string;
  private jobId = '';
  private restarts = 0;

  /** `program` names a file in programs/, which takes the place of the example's train.py. */
  constructor(lab: Lab, program: string) {
    this.lab = lab;
    this.directory = lab.getPath(program);
    mkdirSync(this.directory);
    cpSync(lab.getPath('train.py'), this.getPath('example.py'));
    cpSync(join(import.meta.dirname, 'programs/journal.py'), this.getPath('journal.py'));
    cpSync(join(import.meta.dirname, `programs/${program}.py`), this.getPath('train.py'));
    writeFileSync(this.getPath('journal'), '');
  }

  /** `bin` is the directory of `python`. */
  async start(bin: string): Promise<void> {
    const { lab, directory } = this;
    const output = await lab.run(`cd ${directory}; sbatch --parsable ../train.sbatch .`, {
      PATH: `${bin}:$PATH`,
    });
    this.jobId = output.split('\n').at(-1)!;
    onTestFailed(async () => {
      const report = `mesozoo explain ${this.jobId}; sacct -D; cd ${directory}
        grep -v '"step",' journal; tail -n 60 train.out stacks-*; scancel ${this.jobId}; true`;
      console.log(await lab.run(report));
    });
    await this.waitForStep(2);
  }

  /**
   * Lowers the limit of the running job, because a short one could pass while the program loads.
   * The limit is raised again for the next attempt.
   */
  reachTimeLimit(): Promise<void> {
    const setLimit = (limit: string) =>
      this.lab.run(`scontrol update JobId=${this.jobId} TimeLimit=${limit}`);
    return this.expectResumed(async () => {
      const elapsedSeconds = Number(await this.readField('ElapsedRaw'));
      await setLimit(`0:${elapsedSeconds + WARNING_SECONDS + 3}`);
      const isWarned = () => this.list('warning').at(-1)?.restarts === this.restarts;
      await vi.waitUntil(isWarned, journalPolling);
      await setLimit('4:00:00');
    });
  }

  preempt(): Promise<void> {
    return this.expectResumed(() =>
      this.lab.run(`set -e; mesozoo policy capacity; mesozoo role set urgent --guarantee gpus=8
        timeout 240 sbatch --wait -p urgent -N2 --gres=gpu:4 --wrap true`),
    );
  }

  drain(rank: number): Promise<void> {
    const { name } = this.getHost(rank);
    return this.expectResumed(async () => {
      await this.lab.run(`mesozoo agent drain ${name} --within ${WARNING_SECONDS}s`);
      const readState = () => this.lab.run(`squeue -hj ${this.jobId} -o %T`);
      await expect.poll(readState, commandPolling).toBe('PENDING');
      await this.lab.run(`mesozoo agent undrain ${name}`);
    });
  }

  /** The rank's host reaches neither the cluster nor the other rank, but the shared directory. */
  async cut(rank: number, seconds: number): Promise<void> {
    const host = this.getHost(rank);
    const readState = async () =>
      (await this.readCluster()).agents.find(({ hostname }) => hostname === host.name)?.state;
    host.partition();
    onTestFinished(() => host.heal());
    await pause(seconds * 1000);
    await expect.poll(readState, commandPolling).not.toBe('active');
    host.heal();
    await expect.poll(readState, commandPolling).toBe('active');
    await this.waitForStep(this.getLastStep() + 2);
  }

  async failOver(): Promise<void> {
    const { leader } = await this.readCluster();
    const path = this.lab.getHost('head').path('/var/lib/mesozoo/processes.json');
    const children: { name: string; pid: number }[] = JSON.parse(
      readFileSync(path, 'utf8'),
    ).children;
    const { pid } = children.find(({ name }) => leader.masterId.startsWith(`${name}-`))!;
    await this.lab.run(`kill -9 ${pid}`);
    await vi.waitFor(async () => {
      const cluster = await this.readCluster();
      expect(cluster.leader.epoch).toBeGreaterThan(leader.epoch);
      expect(cluster.agents.map(({ state }) => state)).toEqual(['active', 'active', 'active']);
    }, commandPolling);
    await this.waitForStep(this.getLastStep() + 2);
  }

  /** Lets the training end, and checks its whole journal. */
  async finish(): Promise<void> {
    writeFileSync(this.getPath('finish'), '');
    await expect.poll(() => this.readField('State'), commandPolling).toBe('COMPLETED');
    expect(this.list('end').map(({ restarts }) => restarts)).toEqual(
      RANKS.map(() => this.restarts),
    );
    expect(this.list('overlap', 'worker-signal')).toEqual([]);
    expect(this.list('start')).toHaveLength(RANKS.length * (this.restarts + 1));
    let [savedStep, restarts] = [0, 0];
    for (const entry of this.list('start', 'step', 'save')) {
      expect(entry.restarts, 'an earlier attempt still runs').toBeGreaterThanOrEqual(restarts);
      restarts = entry.restarts;
      if (entry.event === 'step') continue;
      expect(entry.step, `a ${entry.event} behind the checkpoint`).toBeGreaterThanOrEqual(
        savedStep,
      );
      if (entry.event === 'save') savedStep = entry.step;
    }
    for (const host of this.lab.hosts)
      await expect.poll(() => host.runOk('ps -eo args'), commandPolling).not.toContain('train.py');
  }

  /** Expects one restart, which keeps all steps from before `interrupt`. */
  private async expectResumed(interrupt: () => Promise<unknown>): Promise<void> {
    const step = this.getLastStep();
    await interrupt();
    this.restarts++;
    await this.waitForStep(0);
    const resumedStep = this.list('start').at(-1)!.step;
    expect(resumedStep, 'the step of the restart').toBeGreaterThanOrEqual(step);
    await this.waitForStep(resumedStep + 2);
  }

  /** Waits until all ranks have reached `step`. Throws if the job restarts unexpectedly. */
  private async waitForStep(step: number): Promise<void> {
    await vi.waitUntil(() => {
      const entries = this.list('step').filter(({ restarts }) => restarts >= this.restarts);
      expect(entries.find(({ restarts }) => restarts > this.restarts)).toBeUndefined();
      return RANKS.every((rank) => entries.some((each) => each.rank === rank && each.step >= step));
    }, journalPolling);
  }

  private list(...events: Entry['event'][]): Entry[] {
    const lines = readFileSync(this.getPath('journal'), 'utf8').split('\n').slice(0, -1);
    return lines
      .map((line): Entry => JSON.parse(line))
      .filter(({ event }) => events.includes(event));
  }

  private getLastStep(): number {
    return this.list('step').findLast(({ rank }) => rank === 0)!.step;
  }

  private getHost(rank: number) {
    return this.lab.getHost(this.list('start').findLast((entry) => entry.rank === rank)!.host);
  }

  private getPath(name: string): string {
    return join(this.directory, name);
  }

  private readField(field: string): Promise<string> {
    return this.lab.run(`sacct -XnP -j ${this.jobId} -o ${field} 2>/dev/null`);
  }

  private async readCluster(): Promise<{
    leader: { masterId: string; epoch: number };
    agents: { hostname: string; state: string }[];
  }> {
    // The exit code is not 0 while the cluster is unhealthy.
    return JSON.parse((await this.lab.getHost('head').run('mesozoo status --json')).out).state;
  }
}
