/** Checks that a host's fault neither loses a job nor repeats one unasked. See ../README.md. */
import { cpSync, existsSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { SeededRandom } from '#simulation/core/random.ts';
import { Lab } from '../lab.ts';
import { repackOnce } from '../packages.ts';
import { CPUS_PER_HOST, DrillCluster, namesHost, SERVERS } from './cluster.ts';
import { type Fault, faults, NEXT_VERSION, upgrade } from './faults.ts';
import { Jobs, type Submission } from './jobs.ts';
import { type FaultRound, formatRound, isSolo, planRounds, type Round } from './plan.ts';
import { SoloRounds } from './solo-rounds.ts';
import { Timeline, waitFor } from './timeline.ts';

/** With more, no server might be left for commands. */
const CONCURRENT_FAULTS_MAX = 2;
const SYMPTOM_TIMEOUT_MS = 60_000;

/** Rejects with the failed checks, and then keeps the logs. */
export async function runDrill(seed: number, entries: readonly string[]): Promise<void> {
  const random = new SeededRandom(seed);
  const rounds = planRounds(random.fork('plan'), entries);
  const hasUpgrade = rounds.some(({ kind }) => kind === 'upgrade');
  const nextPackage = hasUpgrade ? await repackOnce(NEXT_VERSION) : undefined;
  const lab = await Lab.open({ sharesBootId: random.chance(0.5), cpusPerHost: CPUS_PER_HOST });
  const timeline = new Timeline();
  try {
    timeline.note(`seed ${seed}: ${rounds.map(formatRound).join(', ')}`);
    timeline.note(`the boot id ${lab.sharesBootId ? 'never changes' : 'is new at each boot'}`);
    const cluster = new DrillCluster(lab, random.fork('commands'));
    await new Drill(cluster, timeline, nextPackage)
      .run(rounds)
      .catch((error) => timeline.fail(error));
    if (timeline.failures.length === 0) return;
    const directory = await saveEvidence(lab, timeline, `drill-${seed}`);
    const settings = `DRILL_SEED=${seed} DRILL_FAULTS=${entries}`;
    throw new Error([`${settings} has failed; see ${directory}`, ...timeline.failures].join('\n'));
  } finally {
    await lab.close();
  }
}

class Drill {
  private readonly cluster: DrillCluster;
  private readonly timeline: Timeline;
  private readonly jobs: Jobs;
  private readonly nextPackage: string | undefined;

  constructor(cluster: DrillCluster, timeline: Timeline, nextPackage: string | undefined) {
    this.cluster = cluster;
    this.timeline = timeline;
    this.jobs = new Jobs(cluster, timeline);
    this.nextPackage = nextPackage;
  }

  async run(rounds: readonly Round[]): Promise<void> {
    await this.cluster.start();
    this.timeline.note('the hosts have joined, and the services are deployed');
    try {
      await this.runRounds(rounds);
      await this.jobs.waitUntilEnded();
      await this.retryAfterFullDisk(rounds);
      await this.cluster.waitUntilHealthy();
      await this.cluster.waitForServices();
      this.timeline.note('the cluster is healthy, and the services answer on every host');
    } catch (error) {
      this.timeline.fail(error);
    }
    await this.jobs.check();
  }

  /** A round may overtake those that must wait, but not the upgrade. */
  private async runRounds(rounds: readonly Round[]): Promise<void> {
    const waiting = new Set(rounds);
    const running = new Map<Round, Promise<Round>>();
    try {
      while (waiting.size + running.size > 0) {
        for (const round of waiting) {
          if (mayOverlap([...running.keys(), round])) {
            waiting.delete(round);
            running.set(round, this.runRound(round));
          }
          if (round.kind === 'upgrade') break;
        }
        running.delete(await Promise.race(running.values()));
      }
    } finally {
      await Promise.allSettled(running.values());
    }
  }

  private async runRound(round: Round): Promise<Round> {
    if (isSolo(round)) await new SoloRounds(this.cluster, this.timeline, this.jobs).run(round);
    else {
      await this.jobs.startHeld(round.heldJob);
      await this.submitAll(round.jobsBefore);
      await (round.kind === 'upgrade'
        ? this.runUpgrade(round)
        : this.runFault(round, faults[round.kind]));
    }
    this.note(round, 'is over');
    return round;
  }

  private async runFault(round: FaultRound, { inject, symptom }: Fault): Promise<void> {
    const { cluster, jobs } = this;
    await cluster.avoid(round.host);
    this.note(round, 'begins');
    const heal = await inject(cluster.getHost(round.host), cluster);
    jobs.release(round.heldJob);
    await Promise.all([
      jobs.submit(round.pinnedJob),
      symptom && this.waitForSymptom(round, symptom).catch((error) => this.timeline.fail(error)),
    ]);
    await Promise.all([this.submitAll(round.jobsDuring), pause(round.lastsMs)]);
    this.note(round, 'is being healed');
    await heal();
    await cluster.waitUntilRecovered(round.host, takesServers(round));
    cluster.useAgain(round.host);
  }

  private async runUpgrade(round: FaultRound): Promise<void> {
    const { cluster, jobs } = this;
    await cluster.waitUntilHealthy();
    this.note(round, 'begins');
    await Promise.all([
      upgrade(cluster.getHost(round.host), this.nextPackage!),
      this.submitAll([round.pinnedJob, ...round.jobsDuring], round.lastsMs),
    ]).finally(() => jobs.release(round.heldJob));
    if (jobs.countStarts(round.heldJob) > 1)
      this.timeline.fail(`the upgrade has restarted ${round.heldJob.name}`);
    await cluster.waitUntilHealthy();
  }

  /** A held job writes to its host's disk. If that is full, it fails, and its owner retries it. */
  private async retryAfterFullDisk(rounds: readonly Round[]): Promise<void> {
    const { cluster, jobs, timeline } = this;
    for (const round of rounds) {
      if (isSolo(round)) continue;
      const failed = await jobs.listFailed([round.heldJob]);
      for (const { id } of failed) {
        const script = `mesozoo explain ${id} | grep -m1 'disk.* full' && mesozoo retry ${id}`;
        const { code, all } = await cluster.run(script, round.heldJob.owner);
        if (code === 0) timeline.note(`    ${script}\n${all}`);
        else timeline.fail(`job ${id} has failed, and explain names no full disk: ${all}`);
      }
      jobs.noteRetried(failed);
    }
    await jobs.waitUntilEnded();
  }

  private async waitForSymptom(round: Round, symptom: RegExp): Promise<void> {
    const startMs = performance.now();
    const listObstacles = async () => {
      const { problems } = await this.cluster.readStatus();
      const found = problems.find((each) => namesHost(each, round.host) && symptom.test(each));
      if (found === undefined) return [`it says: ${problems.join('; ') || 'healthy'}`];
      const seconds = Math.round((performance.now() - startMs) / 1000);
      this.note(round, `is named after ${seconds} s: ${found}`);
      return [];
    };
    await waitFor(`status names ${formatRound(round)}`, listObstacles, {
      timeoutMs: SYMPTOM_TIMEOUT_MS,
    });
  }

  private async submitAll(jobs: readonly Submission[], intervalMs = 0): Promise<void> {
    for (const job of jobs) {
      await pause(intervalMs);
      await this.jobs.submit(job);
    }
  }

  private note(round: Round, text: string): void {
    this.timeline.note(`${formatRound(round)} ${text}`);
  }
}

const takesServers = ({ kind, host }: FaultRound) =>
  kind === 'upgrade' || (SERVERS.includes(host) && !faults[kind].sparesServers);

/** The quorum needs two of the three servers, and an upgrade needs a healthy cluster. */
function mayOverlap(rounds: readonly Round[]): boolean {
  if (rounds.some((round) => round.kind === 'upgrade' || isSolo(round))) return rounds.length === 1;
  return (
    rounds.length <= CONCURRENT_FAULTS_MAX &&
    new Set(rounds.map(({ host }) => host)).size === rounds.length &&
    rounds.filter((round) => !isSolo(round) && takesServers(round)).length <= 1
  );
}

/** Returns a new directory with the timeline, the homes and all logs. */
export async function saveEvidence(lab: Lab, timeline: Timeline, label: string): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), `mesozoo-${label}-`));
  writeFileSync(join(directory, 'timeline.txt'), timeline.text);
  await lab.saveLogs(directory);
  for (const name of ['jobs.log', 'exports/home'])
    if (existsSync(join(lab.outside, name)))
      cpSync(join(lab.outside, name), join(directory, name), { recursive: true });
  for (const host of lab.hosts.filter(({ isOn }) => isOn)) {
    const { all } = await host.run('ps -ef --forest; mesozoo status; mesozoo host ls');
    writeFileSync(join(directory, host.name, 'state.txt'), all);
  }
  return directory;
}
