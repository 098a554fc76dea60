/** Runs faults one at a time, and checks the cluster after each. A problem is recorded, and the run continues. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { version } from '#runtime/process/version.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import type { Host } from '../hosts/network.ts';
import {
  type ClusterState,
  checkAcknowledged,
  checkErrors,
  checkFinalStates,
  checkLocks,
  checkOrders,
  checkProgress,
  checkRestarts,
  checkTasks,
  checkUnsuccessful,
  listIrregularOrders,
  listUnsuccessful,
  type Shipments,
} from './checks.ts';
import { listProcesses, type SoakCluster, TIMEOUT_MS, waitFor } from './cluster.ts';
import { type Fault, quiet } from './faults.ts';
import { type Entries, workloads } from './journal.ts';
import { formatStep, writeReport } from './report.ts';
import { listStorePids, STORES } from './stack.ts';

const SAMPLE_INTERVAL_MS = 20_000;
/** On both sides of the timeouts of sessions (10 s) and agents (10 s, then 30 s). */
const DURATIONS_MS = [2000, 6000, 15_000, 50_000];
const REST_MAX_MS = 15_000;

export interface SoakOptions {
  readonly minutes: number;
  readonly seed: string;
  readonly faults: readonly Fault[];
}

export class Runner {
  private readonly cluster: SoakCluster;
  private readonly options: SoakOptions;
  private readonly random: SeededRandom;
  private readonly violations = new Set<string>();
  private tasks: ClusterState['tasks'] = {};
  private shipments: Shipments = {};
  private stepCount = 0;
  /** When the cluster last recovered. No request may fail from then until the next fault. */
  private recoveredMs = 0;

  constructor(cluster: SoakCluster, options: SoakOptions) {
    this.cluster = cluster;
    this.options = options;
    this.random = new SeededRandom(`soak/${options.seed}`);
  }

  /** Returns the problems of all steps. Throws if the cluster does not start. */
  async run(): Promise<string[]> {
    const { cluster, options } = this;
    let sampler: NodeJS.Timeout | undefined;
    try {
      await cluster.start();
      cluster.journal.append('start', { seed: options.seed, version });
      await this.waitForRecovery();
      await cluster.sample();
      sampler = setInterval(() => cluster.sample().catch(console.error), SAMPLE_INTERVAL_MS);
      await this.runPhases();
      await this.runFinalCheck();
      return cluster.journal.read().step.flatMap(({ problems }) => problems);
    } finally {
      clearInterval(sampler);
      await cluster.saveLogs('end');
    }
  }

  private async runPhases(): Promise<void> {
    const { minutes, faults } = this.options;
    const startMs = Date.now();
    const getMsUntil = (share: number) => startMs + share * minutes * 60_000 - Date.now();
    const injectUntil = async (share: number, choices: readonly Fault[], spared?: Host) => {
      while (choices.length > 0 && getMsUntil(share) > 0)
        for (const fault of this.random.shuffle(choices))
          if (getMsUntil(share) > 0) await this.runStep(fault, { spared });
    };
    const restUntil = async (share: number) => {
      if (getMsUntil(share) > 0)
        await this.runStep(quiet, { durationMs: Math.ceil(getMsUntil(share) / 1000) * 1000 });
    };
    for (const fault of this.random.shuffle(faults)) await this.runStep(fault, {});
    await injectUntil(0.45, faults);
    await restUntil(0.55);
    // A restart hides a leak, so from here on one host keeps its processes.
    await injectUntil(
      0.8,
      faults.filter(({ isClusterWide }) => !isClusterWide),
      this.cluster.hosts[0],
    );
    await restUntil(1);
  }

  private async runStep(fault: Fault, options: { spared?: Host; durationMs?: number }) {
    const { cluster } = this;
    const random = this.random.fork(++this.stepCount);
    const { spared, durationMs = random.pick(DURATIONS_MS) } = options;
    const { name, restarts = [], unaffected = [] } = fault;
    const pids = await this.readPids();
    await pause(Math.min(REST_MAX_MS, this.options.minutes * 200));
    const leader = fault.leader && (await cluster.findLeader(fault.leader));
    const candidates = random.shuffle(
      cluster.hosts.filter((each) => each !== spared || restarts.length === 0),
    );
    const host = candidates.find((each) => each === leader) ?? candidates[0]!;
    const victims = (fault.isClusterWide ? cluster.hosts : [host]).map((each) => each.name);
    const problems: string[] = [];
    const recordFailure = (error: Error) => void problems.push(error.message);

    const fromMs = Date.now();
    problems.push(...checkErrors(cluster.journal.read(), workloads, this.recoveredMs, fromMs));
    const outcome = await fault.run({ cluster, random, host, durationMs }).catch(recordFailure);
    const healedMs = Date.now();
    await this.waitForRecovery().catch(recordFailure);
    const recoveryMs = Date.now() - healedMs;
    if (!unaffected.includes('order')) cluster.journal.append('disruption', { step: name, fromMs });

    const violations = await this.check(name, host, fromMs - TIMEOUT_MS).catch(recordFailure);
    const expected = victims.flatMap((victim) => restarts.map((each) => `${victim}/${each}`));
    const taskEnds = fault.listTaskEnds?.(durationMs) ?? [];
    // The victim of a partition is not always the host that loses its tasks.
    if (fault.restartsStores || taskEnds.length > 0)
      expected.push(
        ...cluster.hosts.flatMap((each) => STORES.map((store) => `${each.name}/${store}`)),
      );
    const detail = [...(fault === quiet ? [] : victims), outcome?.detail]
      .filter(Boolean)
      .join(', ');
    await this.record({
      name,
      detail,
      fromMs,
      recoveryMs,
      problems: [
        ...problems,
        ...(outcome?.violations ?? []),
        ...(violations ?? []),
        ...checkErrors(cluster.journal.read(), unaffected, fromMs, this.recoveredMs),
        ...checkUnsuccessful(cluster.journal.read(), taskEnds, fromMs),
        ...checkRestarts(pids, await this.readPids(), expected),
      ],
    });
  }

  /** Stops the workloads, waits for their tasks and jobs, and checks every host's replica. */
  private async runFinalCheck(): Promise<void> {
    const { cluster } = this;
    const fromMs = Date.now();
    writeFileSync(join(cluster.directory, 'stop'), '');
    const toProblems = (error: Error) => [error.message];
    let problems = await waitFor(async () => {
      const { tasks } = await cluster.readState(cluster.hosts[0]!);
      const shipments = await cluster.stack.readShipments(cluster.hosts[0]!);
      const history = cluster.journal.read();
      const unshipped = listIrregularOrders(history, shipments, Infinity).filter(
        (each) => each.shipments === 0 && each.disruption === undefined,
      );
      return [
        ...history.task
          .filter(({ taskId }) => tasks[taskId] && !isFinal(tasks[taskId].state))
          .map(({ taskId }) => `${taskId} has not ended`),
        ...unshipped.map(({ id }) => `the order ${id} is not shipped`),
      ];
    }).then((): string[] => [], toProblems);
    for (const host of cluster.hosts)
      problems = problems.concat(await this.check('final-check', host, fromMs).catch(toProblems));
    problems.push(...checkUnsuccessful(cluster.journal.read(), [], fromMs));
    problems.push(...checkErrors(cluster.journal.read(), workloads, this.recoveredMs));
    for (const { disruption, ...order } of listIrregularOrders(
      cluster.journal.read(),
      this.shipments,
      fromMs,
    ))
      cluster.journal.append('irregular', { ...order, step: disruption?.step ?? 'none' });
    const byState = Map.groupBy(
      cluster.journal.read().task,
      ({ taskId }) => this.tasks[taskId]?.state,
    );
    const detail = [...byState].map(([state, { length }]) => `${length} ${state}`).join(', ');
    await this.record({ name: 'final-check', detail, fromMs, recoveryMs: 0, problems });
  }

  /** Waits until the cluster is healthy, every workload succeeds on every host, and orders are shipped. */
  private async waitForRecovery(): Promise<void> {
    const { hosts, journal, stack } = this.cluster;
    const waitForProgress = (sinceMs = Date.now()) =>
      waitFor(() =>
        checkProgress(
          journal.read(),
          hosts.map(({ name }) => name),
          sinceMs,
        ),
      );
    try {
      await waitForProgress();
      await waitFor(() => this.cluster.listHealthProblems());
      const healthyMs = Date.now();
      await waitForProgress();
      await waitFor(async () => {
        const shipments = await stack.readShipments(hosts[0]!).catch((): Shipments => ({}));
        const isShipping = journal
          .read()
          .order.some(({ id, atMs }) => atMs >= healthyMs && shipments[id]);
        return isShipping ? [] : ['no new order is shipped'];
      });
    } finally {
      this.recoveredMs = Date.now();
    }
  }

  /** Returns the violations that no earlier call has returned. */
  private async check(step: string, host: Host, dueMs: number): Promise<string[]> {
    const beforeMs = Date.now();
    const state = await this.cluster.readState(host);
    this.shipments = await this.cluster.stack.readShipments(host);
    const history = this.cluster.journal.read();
    for (const task of listUnsuccessful(history, state))
      this.cluster.journal.append('unsuccessful', { ...task, step });
    const found = [
      ...checkAcknowledged(history, state, beforeMs),
      ...checkTasks(history, state, dueMs),
      ...checkFinalStates(this.tasks, state.tasks),
      ...checkLocks(history),
      ...checkOrders(history, this.shipments, beforeMs, dueMs),
    ].filter((each) => !this.violations.has(each));
    for (const each of found) this.violations.add(each);
    this.tasks = state.tasks;
    return found;
  }

  private async readPids(): Promise<Map<string, number>> {
    const processes = this.cluster.hosts.flatMap(listProcesses);
    const stores = await Promise.all(this.cluster.hosts.map(listStorePids));
    return new Map([
      ...processes.map(({ host, name, pid }) => [`${host}/${name}`, pid] as const),
      ...stores.flat(),
    ]);
  }

  private async record(step: Entries['step']): Promise<void> {
    const { journal, directory } = this.cluster;
    journal.append('step', step);
    const history = journal.read();
    console.log(formatStep(step, history.step.length - 1));
    if (step.problems.length > 0) await this.cluster.saveLogs(String(history.step.length));
    writeReport(history, directory);
  }
}
