/** Ages a cluster by a day every few seconds, and checks that it can be left alone. See ../README.md. */
import { setTimeout as pause } from 'node:timers/promises';
import { getProblemKey } from '#protocol/cluster/problems.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { saveEvidence } from '../drill/drill.ts';
import { Timeline, waitFor } from '../drill/timeline.ts';
import { Lab } from '../lab.ts';
import { AgingCluster } from './cluster.ts';
import { type Decay, type DecayName, decays, hasRestart } from './decays.ts';
import { listOversizedFiles, measureGrowth, type Sample, takeSample } from './growth.ts';
import { Inbox } from './inbox.ts';
import { Work } from './work.ts';

const YEAR_DAYS = 365;
export const THREE_YEARS_DAYS = 3 * YEAR_DAYS + 1;
/** Hosts poll for due backups and renewals in real seconds, which must not be months here. */
const DAY_MS_MIN = 1000;
const FIRST_DECAY_DAY = 3;
const SAMPLE_INTERVAL_DAYS = 24;
/** Generous: it only catches a post that never comes. */
const POST_TIMEOUT_MS = 480_000;

export interface TimeLapsePlan {
  /** At least this many days pass. Growth is checked only in a drill of three years. */
  readonly days: number;
  /** In an order that the seed chooses. The decays of one group happen at once. */
  readonly groups: readonly (readonly DecayName[])[];
}

/** Rejects with the failed checks, and then keeps the logs. */
export async function runTimeLapse(seed: number, plan: TimeLapsePlan): Promise<void> {
  const lab = await Lab.open();
  const cluster = new AgingCluster(lab, plan.days >= THREE_YEARS_DAYS);
  const timeline = new Timeline();
  try {
    timeline.note(`seed ${seed}`);
    await new TimeLapse(cluster, timeline, seed).run(plan).catch((error) => timeline.fail(error));
    if (timeline.failures.length === 0) return;
    const directory = await saveEvidence(lab, timeline, `time-lapse-${seed}`);
    const summary = `DRILL_SEED=${seed} has failed by day ${cluster.clocks.day}; see ${directory}`;
    throw new Error([summary, ...timeline.failures].join('\n'));
  } finally {
    await lab.close();
    cluster.clocks.close();
  }
}

class TimeLapse {
  private readonly cluster: AgingCluster;
  private readonly timeline: Timeline;
  private readonly random: SeededRandom;
  private readonly work: Work;
  private readonly inbox: Inbox;
  private readonly samples: Sample[] = [];
  private lastRestartDay = 0;

  constructor(cluster: AgingCluster, timeline: Timeline, seed: number) {
    this.cluster = cluster;
    this.timeline = timeline;
    this.random = new SeededRandom(seed).fork('decays');
    this.work = new Work(cluster, timeline, new SeededRandom(seed).fork('work'));
    this.inbox = new Inbox(cluster, timeline);
  }

  private get day(): number {
    return this.cluster.clocks.day;
  }

  async run({ days, groups }: TimeLapsePlan): Promise<void> {
    const { cluster, random, work, inbox, timeline } = this;
    await cluster.start();
    await work.begin();
    // The last third is left for measuring growth. Restarts are due in the first, because they would
    // hide a leak, and a new process needs a year of this load to fill its caches.
    const planned = groups.map((group) => ({
      group,
      day: random.between(FIRST_DECAY_DAY, (days * (hasRestart(group) ? 1 : 1.8)) / 3),
    }));
    for (const { group, day } of planned.sort((a, b) => a.day - b.day)) {
      await this.runUntilDay(day);
      await this.runDecays(group);
    }
    await this.runUntilDay(days);
    if (days >= THREE_YEARS_DAYS) await this.checkGrowth();
    await work.finish();
    await this.waitUntilHealthy();
    inbox.read();
    if (inbox.countHeartbeats() === 0) timeline.fail('the outside monitor was never called');
    this.note(`the end, after ${inbox.postCount} posts and ${inbox.countHeartbeats()} heartbeats`);
  }

  private async runUntilDay(day: number): Promise<void> {
    while (this.day < day) await this.runDay();
  }

  private async runDay(): Promise<void> {
    this.cluster.clocks.advanceOneDay();
    await Promise.all([this.work.runDay(), pause(DAY_MS_MIN)]);
    this.inbox.read();
    if (this.day % SAMPLE_INTERVAL_DAYS !== 0) return;
    const sample = await takeSample(this.cluster);
    this.samples.push(sample);
    const totals = Object.entries(sample).filter(([name]) => !name.endsWith('live MiB'));
    this.note(totals.map(([name, value]) => `${name} ${value}`).join(', '));
  }

  private async runDecays(names: readonly DecayName[]): Promise<void> {
    const { cluster, work, random, inbox } = this;
    const group: Decay[] = names.map((name) => decays[name]({ cluster, work, random }));
    const keys = group.flatMap(({ problems }) => problems);
    // No day passes while a server is away, because the day's checks need every server's files.
    const restartsServers = hasRestart(names);
    const waitForPosts = (goal: string, doDaysPass: boolean, listMissing: () => string[]) => {
      const poll = async () => {
        await (doDaysPass ? this.runDay() : pause(DAY_MS_MIN));
        inbox.read();
        return listMissing();
      };
      return waitFor(goal, poll, { timeoutMs: POST_TIMEOUT_MS, intervalMs: 0 });
    };

    inbox.allow([...keys, ...group.flatMap(({ consequences = [] }) => consequences)]);
    this.note(`injecting ${names.join(', ')}`);
    for (const decay of group) await decay.inject();
    await waitForPosts('the problems are posted', !restartsServers, () =>
      keys.filter((key) => !inbox.open.has(key)),
    );
    const listed = (await cluster.listProblems()).map(getProblemKey);
    for (const key of keys) if (!listed.includes(key)) this.timeline.fail(`status lacks ${key}`);

    this.note(`repairing ${names.join(', ')}`);
    for (const decay of group) await decay.repair();
    if (restartsServers) {
      await this.waitUntilHealthy();
      await cluster.waitUntilServing();
      this.lastRestartDay = this.day;
    }
    await waitForPosts('their ends are posted', true, () => [...inbox.open]);
    inbox.allow([]);
  }

  private waitUntilHealthy(): Promise<void> {
    return waitFor('the list of problems is empty', () =>
      this.cluster.listProblems().then(
        (problems) => problems.map(({ message }) => message),
        (error: Error) => [error.message],
      ),
    );
  }

  private async checkGrowth(): Promise<void> {
    await this.runUntilDay(this.lastRestartDay + YEAR_DAYS);
    const series = measureGrowth(this.samples.slice(-Math.floor(YEAR_DAYS / SAMPLE_INTERVAL_DAYS)));
    for (const { text, isGrowing } of series)
      if (isGrowing) this.timeline.fail(`growth in the last year: ${text}`);
      else this.note(`in the last year: ${text}`);
    for (const host of this.cluster.servers) {
      for (const kind of ['supervisor', 'coord', 'master', 'agent'])
        if (!series.some(({ text }) => text.startsWith(`${host.name} ${kind} `)))
          this.timeline.fail(`the memory of the ${kind} on ${host.name} was not measured`);
      for (const text of await listOversizedFiles(host)) this.timeline.fail(text);
    }
  }

  private note(text: string): void {
    this.timeline.note(`day ${this.day}: ${text}`);
  }
}
