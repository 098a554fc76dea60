/**
 * Workload of calls: a service with functions that is deployed again and again, and its users. After
 * the faults, the log must shrink around the calls that still wait. Then all calls must end and be
 * archived, and the service must leave nothing behind.
 */
import type { TasksFramework } from '#actors/framework/tasks/tasks-framework.ts';
import type { MasterActor } from '#actors/master/master.ts';
import { decode } from '#protocol/core/codec.ts';
import { isWorker } from '#protocol/services/spec/worker-command.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { CallChecker } from '../../checkers/calls/call-checker.ts';
import { CallReceiptChecker } from '../../checkers/calls/receipts.ts';
import type { StoredCall } from '../../checkers/calls/segment-checker.ts';
import type { SeededRandom } from '../../core/random.ts';
import { isLeadingMaster } from '../../nodes/master.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import { VirtualWorker } from '../../nodes/worker.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { type CallInput, CallRecords } from '../../records/call-records.ts';
import type { World } from '../../world/world.ts';
import { type Command, CommandClient } from '../services/command-client.ts';
import type { TaskWorkload } from '../tasks.ts';
import type { Workload } from '../workload.ts';
import { CallClient, HOLDER } from './call-client.ts';
import { CUT_OFF_MS, crashCutOffWorkers } from './cut-off-worker.ts';
import { CallDrawer, declareFunctions } from './submissions.ts';
import { order } from './workflow.ts';

const SERVICE = 'functions';
const DIRECTORY = '/project';
const PROBE_MS = 500;
/** A segment counts as more waste than this, and a call is allowed less than one segment. */
const SEGMENT_LENGTH_MIN = 4000;
/** The share of the requests without a key during which the leader crashes, in some seeds. */
const CRASH_CHANCE = 0.15;
/** A leader shrinks the log in one turn, so this is the time for its election. */
const SHRINKING_PROBES_MAX = 60;
const WAITED_MAX = 50;
/** The share of the seeds in which a worker dies on a host that is cut off, among the other faults. */
const CUT_OFF_CHANCE = 0.2;
/** The share of the holders of a key that lose their worker after the faults, before any kill. */
const HOLDER_FAULT_CHANCE = 0.85;
/** Most failovers complete only after the faults, and the new leader must first hear its workers. */
const HOLDER_PROBES = 3;

export class CallWorkload implements Workload {
  readonly nodes: readonly ClusterNode[];
  private readonly world: World;
  private readonly tasks: TaskWorkload;
  private readonly random: SeededRandom;
  private readonly records = new CallRecords();
  private readonly checker: CallChecker;
  private readonly user: ClusterNode<CallClient>;
  private readonly deployments: Command[] = [];
  private stage: 'issuing' | 'shrinking' | 'ending' | 'removing' = 'issuing';
  private release = 0;
  private probedAtMs = 0;
  private shrinkingProbes = 0;
  private holderProbes = 0;
  private killsHolderAtMs = Infinity;

  constructor(world: World, logOracle: LogOracle, tasks: TaskWorkload) {
    const random = world.random.fork('call workload');
    const { records } = this;
    const checker = new CallChecker(world, records);
    this.world = world;
    this.tasks = tasks;
    this.random = random;
    this.checker = checker;
    logOracle.onSlot((slot) => checker.log.slot(slot));
    const receipts = new CallReceiptChecker(world);
    logOracle.onSlot((slot) => receipts.slot(slot));
    tasks.stateListeners.push({ onState: (id, { state }) => checker.commandStates.set(id, state) });
    const drawer = new CallDrawer(random.fork('calls'));
    const options = {
      world,
      name: 'caller',
      random: random.fork('user'),
      records,
      checker,
      drawer,
    };
    this.user = makeClientNode(world, options.name, (ports) => new CallClient(ports, options));
    const queues = [this.deployments];
    this.nodes = [
      this.user,
      makeClientNode(world, 'deployer', (ports) => new CommandClient(ports, queues)),
    ];
    this.hostWorkers();
    this.observeKeylessRequests();
    this.deploy();
    if (random.chance(0.6)) this.repeat(12_000, () => this.deploy());
    if (random.chance(0.3)) this.repeat(12_000, () => this.crashWorker());
    this.cutOffAtStart();
  }

  stopIssuing(): void {
    this.stage = 'shrinking';
    this.user.process.actor!.isIssuing = false;
  }

  probe(): void {
    const client = this.user.process.actor!;
    if (this.world.nowMs - this.probedAtMs < PROBE_MS || client.openRequests > 0) return;
    this.probedAtMs = this.world.nowMs;
    const { log } = this.checker;
    const stored = [...log.calls.values()].filter(({ isRemoved }) => !isRemoved);
    const spare = 2 + this.tasks.retention!.segmentWasteLength! / SEGMENT_LENGTH_MIN;
    if (this.stage === 'shrinking' && log.segments.size <= spare + stored.length)
      this.stage = 'ending';
    if (this.stage === 'shrinking' && ++this.shrinkingProbes > SHRINKING_PROBES_MAX) {
      const text = `${log.segments.size} segments stay for ${stored.length} calls`;
      this.world.violations.report('liveness', text);
    }
    for (const call of stored) {
      const { id, node, input, endedMs } = call;
      if (endedMs !== undefined || node.chart.killRequested) continue;
      if (node.run?.error?.name === 'WorkerDiedError') client.retryRun(id);
      // A standby can forward a request long after its sender has given up, and no worker is left.
      else if (this.stage === 'removing') client.command('kill', id);
      else if (input.label === HOLDER) this.endHolder(call);
      else if (input.ms === undefined) client.command('kill', id);
      else if (node.chart.held && this.stage === 'ending') client.command('release', id);
    }
    if (this.stage !== 'ending' || stored.length > 0) return;
    // The results now come from the history.
    const unseen = [...log.calls.values()].filter(({ id }) => !client.seenEnds.has(id));
    if (unseen.length > 0) client.wait(unseen.slice(0, WAITED_MAX).map(({ id }) => id));
    else {
      this.stage = 'removing';
      const request = { name: SERVICE };
      this.deployments.push({ endpoint: 'service.remove', request, refusals: ['NO_SERVICE'] });
    }
  }

  isDone(): boolean {
    return this.stage === 'removing' && this.listIncomplete().next().done === true;
  }

  describeIncomplete(): string {
    return `calls are ${this.stage}: ${[...this.listIncomplete().take(5)].join(', ')}`;
  }

  check(): void {
    const { records, checker, tasks, world } = this;
    checker.checkRuns();
    const ended = new Map(checker.log.calls.values().map(({ id, ...call }) => [id, call]));
    for (const { spec, startedMs } of tasks.processes.byAttempt.values()) {
      const taskId = spec.env.MESOZOO_TASK_ID!;
      const call = ended.get(records.commands.get(taskId) ?? '');
      if (call !== undefined && !(call.node.state === 'TASK_FINISHED' && call.endedMs! < startedMs))
        world.violations.report('task-start-allowed', `${taskId} starts before its dependency`);
    }
  }

  private *listIncomplete(): Generator<string> {
    const { checker, records } = this;
    for (const { id, node, endedMs } of checker.log.calls.values())
      if (endedMs === undefined) yield `${id} is ${node.chart.value}`;
    for (const taskId of records.commands.keys())
      if (!isFinal(checker.getState(taskId) ?? 'TASK_QUEUED')) yield `${taskId} has not ended`;
    if (checker.log.segments.size > 0) yield `${checker.log.segments.size} segments are left`;
    for (const { sandbox, hostname } of this.listWorkers()) yield `${sandbox} runs on ${hostname}`;
    const leader = this.tasks.nodes.find(isLeadingMaster)?.process.actor as MasterActor | undefined;
    // biome-ignore lint/complexity/useLiteralKeys: the fields are private.
    const framework = leader?.['leadership']?.['bundled'] as TasksFramework | undefined;
    // biome-ignore lint/complexity/useLiteralKeys: the field is private.
    const workerIds = framework?.['parts'].calls.registry.all.keys() ?? [];
    for (const id of workerIds) yield `the leader keeps ${id}`;
  }

  private listWorkers() {
    const processes = this.tasks.agents.flatMap(({ taskProcesses }) => taskProcesses.running());
    return processes.filter(({ spec }) => isWorker(spec));
  }

  private hostWorkers(): void {
    const { world, checker } = this;
    for (const { taskProcesses } of this.tasks.agents) {
      taskProcesses.directories.set(DIRECTORY, 'project');
      taskProcesses.startWorker = (process, exit) => {
        const { argv, env } = process.spec;
        const functions = declareFunctions(Number(env.RELEASE));
        return new VirtualWorker({
          world,
          random: this.random.fork(process.sandbox),
          process,
          declaration: { concurrency: Number(argv[1]), functions },
          workflow: order,
          exit,
          onStart: (start) => checker.onStart(start),
        });
      };
    }
  }

  /** No master can tell a copy of a request without a key from an equal request. */
  private observeKeylessRequests(): void {
    const { server } = this.world;
    const { onDelivered } = server;
    const heard = new Set<string>();
    const splitsCommits = this.world.tuning.masterLimits?.multiOperationsMax !== undefined;
    server.onDelivered = (to, message, queue) => {
      onDelivered?.(to, message, queue);
      if (message.subject !== `${CLUSTER}.task.submit` || queue !== undefined) return;
      const { input, idempotencyKey } = decode(message.payload).value;
      if (input === undefined || idempotencyKey !== undefined) return;
      const { label } = input as CallInput;
      if (heard.has(`${to} ${label}`)) this.records.duplicated.add(label);
      heard.add(`${to} ${label}`);
      if (splitsCommits && this.random.chance(CRASH_CHANCE)) this.crashDuringWrites(to);
    };
  }

  /** A random crash hardly ever falls between the multis of one request. */
  private crashDuringWrites(name: string): void {
    const master = this.tasks.nodes.find((node) => node.name === name);
    if (this.stage !== 'issuing' || master === undefined || !isLeadingMaster(master)) return;
    master.process.crashAfterCalls('process', this.random.integer(1, 4), () =>
      this.world.scheduler.after(200_000, () => master.process.start()),
    );
  }

  private deploy(): void {
    const { random } = this;
    if (this.deployments.length > 0) return;
    const request = {
      name: SERVICE,
      cwd: DIRECTORY,
      functions: ['functions.ts'],
      concurrency: random.pick([1, 4, 16]),
      count: random.pick([1, 2, 2, 3]),
      env: { RELEASE: String(++this.release) },
      resources: { cpus: 0.125, mem: 32 },
      killGraceSeconds: random.pick([0.3, 2, 8]),
      update: { minReadySeconds: 0, autoRollback: false },
    };
    this.deployments.push({ endpoint: 'service.apply', request });
  }

  private crashWorker(): void {
    const { taskProcesses } = this.random.pick(this.tasks.agents);
    const worker = taskProcesses.running().find(({ spec }) => isWorker(spec));
    if (worker !== undefined) taskProcesses.crashProcess(worker);
  }

  private cutOffAtStart(): void {
    const random = this.world.random.fork('cut-off worker');
    if (!random.chance(CUT_OFF_CHANCE)) return;
    let startsLeft = random.integer(1, 3);
    this.world.events.listen((hostname, event) => {
      if (event === 'function started' && --startsLeft === 0 && this.stage === 'issuing')
        crashCutOffWorkers(this.world, this.tasks, random, hostname);
    });
  }

  private endHolder({ id, node, request }: StoredCall): void {
    const { world, tasks } = this;
    if (tasks.nodes.some(isLeadingMaster) && ++this.holderProbes === HOLDER_PROBES) {
      const random = world.random.fork('fault of the holder');
      const agent = tasks.agents.find(({ name }) => name === node.attempt?.hostname);
      const hasFault = agent !== undefined && random.chance(HOLDER_FAULT_CHANCE);
      this.killsHolderAtMs = world.nowMs + (hasFault ? 2 * CUT_OFF_MS : 0);
      // After a power cut, only a call without requeues shows whether its start was forgotten.
      if (hasFault && request.requeue === false) {
        agent.process.crash('host');
        agent.process.start();
      } else if (hasFault) crashCutOffWorkers(world, tasks, random, agent.name);
    }
    if (world.nowMs >= this.killsHolderAtMs) this.user.process.actor!.command('kill', id);
  }

  private repeat(intervalMaxMs: number, action: () => void): void {
    this.world.scheduler.after(this.random.between(0, intervalMaxMs * 1000), () => {
      if (this.stage !== 'issuing') return;
      action();
      this.repeat(intervalMaxMs, action);
    });
  }
}
