/**
 * The rounds that have the cluster to themselves. A job that meets two faults may fail, and any
 * success of a user on a host clears that host (docs/design/scheduling.md#comparing-hosts). Beside
 * other rounds, the checks here would therefore hold only by luck.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Account } from '../accounts.ts';
import { requireSuccess } from '../shell.ts';
import { breakages } from './breakages.ts';
import { CPUS_PER_HOST, type DrillCluster } from './cluster.ts';
import type { Jobs, Submission } from './jobs.ts';
import {
  type BreakageRound,
  type CutRound,
  formatRound,
  type OwnFaultsRound,
  SHORT_WAIT_PARTITION,
  type SoloRound,
} from './plan.ts';
import { type Timeline, waitFor } from './timeline.ts';

const SHORT_WAIT_SECONDS = 2;
/** A master removes a silent agent after 30 s, and has noticed the silence after 10 s. */
const UNTIL_REMOVAL_MS = 22_000;
const BLAME =
  /^host (\S+) .* tasks of (\S+) have failed there .*"(mesozoo explain \S+)".*"(mesozoo agent undrain \S+)"(?:.*"(mesozoo retry [\d_ ]+)")?/;
/** Three failures make a host suspect, and it may have started further jobs by then. */
const LOST_JOBS_MAX = 3 + CPUS_PER_HOST;

export class SoloRounds {
  private readonly cluster: DrillCluster;
  private readonly timeline: Timeline;
  private readonly jobs: Jobs;

  constructor(cluster: DrillCluster, timeline: Timeline, jobs: Jobs) {
    this.cluster = cluster;
    this.timeline = timeline;
    this.jobs = jobs;
  }

  async run(round: SoloRound): Promise<void> {
    await this.jobs.waitUntilEnded();
    await this.cluster.waitUntilHealthy();
    this.timeline.note(`${formatRound(round)} begins`);
    if ('queue' in round) await this.runBreakage(round);
    else if (round.kind === 'own-faults') await this.runOwnFaults(round);
    else await this.runCut(round);
    await this.cluster.waitUntilHealthy();
  }

  /** The host keeps its homes, so its jobs go on after the master has given them up. */
  private async runCut(round: CutRound): Promise<void> {
    const { cluster, jobs } = this;
    const { consumer, cleaner, bystanders } = round;
    const host = cluster.getHost(round.host);
    const input = `the only copy of the input of ${consumer.name}`;
    await cluster.runOk(
      `mesozoo role set ${SHORT_WAIT_PARTITION} --unreachable-seconds ${SHORT_WAIT_SECONDS}`,
    );
    await host.runOk(`echo ${input} >input-${consumer.name}`, consumer.owner);
    await Promise.all([consumer, cleaner, ...bystanders].map((job) => jobs.startHeld(job)));
    const [consumerId, cleanerId] = [jobs.getId(consumer), jobs.getId(cleaner)];
    await jobs.submit({ ...round.dependent, options: `-d afterok:${consumerId}` });

    await cluster.avoid(host.name);
    await host.disconnect();
    const squeue = `squeue -h -j ${consumerId},${cleanerId} -o "%j %T %R"`;
    await waitFor('the master has given up both jobs', async () => {
      const { all } = await cluster.run(squeue);
      return all.match(/ PENDING /g)?.length === 2 ? [] : [all];
    });
    // The consumer can run only on this host, so no later attempt supersedes its success.
    jobs.release(consumer);
    await this.show(`${squeue}; mesozoo explain ${consumerId}`, consumer.owner);
    await this.show(
      `scontrol update JobId=${cleanerId} ReqNodeList=${round.successorHost}`,
      cleaner.owner,
    );
    await jobs.waitForEvent(consumer, 'end');
    await jobs.waitForEvent(cleaner, 'overlap');
    if (round.kind === 'long-cut') await pause(UNTIL_REMOVAL_MS);

    this.timeline.note(`${formatRound(round)} is being healed`);
    await host.reconnect();
    // The successor must still need the work directory when the first attempt is stopped.
    await jobs.waitUntilFirstRunIsGone(cleaner);
    for (const job of [cleaner, ...bystanders]) jobs.release(job);
    await cluster.waitUntilRecovered(host.name, true);
    cluster.useAgain(host.name);
    await jobs.waitUntilEnded();

    const output = await this.show(
      `cat slurm-${consumerId}.out; mesozoo explain ${consumerId}
      sacct -DXP -j ${consumerId},${cleanerId} -o JobName,State,ExitCode,NodeList`,
      consumer.owner,
    );
    if (!output.startsWith(`${input}\n`))
      this.timeline.fail(`${consumer.name} has lost its output`);
    if (!output.includes('the agent reported its success later'))
      this.timeline.fail(`explain does not mention the late success of ${consumer.name}`);
    const trapHosts = jobs.listEvents(cleaner, 'trap').map((each) => each.host);
    if (trapHosts.join() !== round.successorHost)
      this.timeline.fail(`the trap of ${cleaner.name} has run on [${trapHosts}]`);
  }

  /** `Jobs.check` checks the exit codes, and how often each job has started. */
  private async runOwnFaults({ failingJobs, diskFiller }: OwnFaultsRound): Promise<void> {
    // The full disk would be a second fault for the others.
    for (const group of [failingJobs, [diskFiller]]) {
      for (const job of group) await this.jobs.submit(job);
      await this.jobs.waitUntilEnded(group);
      for (const [message] of await this.listBlames())
        this.timeline.fail(`status blames a host for a job's own fault: ${message}`);
      await this.show(`mesozoo explain ${this.jobs.getId(group[0]!)}`, group[0]!.owner);
    }
  }

  private async runBreakage(round: BreakageRound): Promise<void> {
    const { cluster } = this;
    const { host, queue, clearingJob } = round;
    const { owner } = queue[0]!;
    await this.runQueue(round.soundJobs);
    await cluster.avoid(host);
    const repair = await breakages[round.kind](cluster.getHost(host));
    await this.runQueue(queue);

    const blames = await this.listBlames();
    const [message, blamedHost, blamedOwner, explain, undrain, retry] = blames[0] ?? [];
    if (blames.length !== 1 || blamedHost !== host || blamedOwner !== owner)
      throw new Error(
        `status does not name ${formatRound(round)} alone: [${blames.map(([text]) => text)}]`,
      );
    this.timeline.note(`${formatRound(round)} is named: ${message}`);
    const agent = undrain!.split(' ').at(-1)!;
    if (!(await this.show(explain!, owner)).includes(agent))
      this.timeline.fail(`"${explain}" does not name the agent ${agent}`);
    await this.retryFailed(queue, retry);

    await repair();
    cluster.useAgain(host);
    if (clearingJob === undefined) await this.show(undrain!, 'root');
    else await this.runQueue([clearingJob]);
    await waitFor('status names no host', async () =>
      (await this.listBlames()).map(([text]) => text),
    );
  }

  /** Runs the command from `status`, which must name exactly the jobs that have failed. */
  private async retryFailed(
    queue: readonly Submission[],
    retry: string | undefined,
  ): Promise<void> {
    const { jobs, timeline } = this;
    const { owner, attempts } = queue[0]!;
    const failed = await jobs.listFailed(queue);
    const labels = failed.map(({ label }) => label).sort();
    timeline.note(`the host has cost ${failed.length} jobs with ${attempts ?? 1} attempts each`);
    if (failed.length > (attempts === undefined ? LOST_JOBS_MAX : 0))
      timeline.fail(`one bad host has cost the jobs [${labels}]`);
    if ((retry?.split(' ').slice(2).sort() ?? []).join() !== labels.join())
      timeline.fail(`status advises "${retry}", but the failed jobs are [${labels}]`);
    if (retry === undefined) return;
    await this.show(retry, owner);
    jobs.noteRetried(failed);
    await jobs.waitUntilEnded(queue);
  }

  /**
   * The jobs are held until all are submitted. They then fill the sound hosts, so that the broken
   * one gets the three jobs that it takes to name it, wherever the scheduler would rather put them.
   */
  private async runQueue(queue: readonly Submission[]): Promise<void> {
    const { jobs } = this;
    for (const job of queue) {
      jobs.hold(job);
      await jobs.submit(job);
    }
    for (const job of queue) jobs.release(job);
    await jobs.waitUntilEnded(queue);
  }

  private async listBlames(): Promise<RegExpExecArray[]> {
    const { health } = await this.cluster.readStatus();
    if (health === undefined) throw new Error('status does not answer');
    return health.problems.map(({ message }) => BLAME.exec(message)).filter((one) => one !== null);
  }

  /** Runs a script, notes what its user sees, and returns its stdout. Throws if it fails. */
  private async show(script: string, account: Account): Promise<string> {
    const result = await this.cluster.run(script, account);
    const subject = `${account} on ${result.host}: ${script}`;
    this.timeline.note(`    ${subject}\n${result.all}`.trimEnd());
    return requireSuccess(subject, result);
  }
}
