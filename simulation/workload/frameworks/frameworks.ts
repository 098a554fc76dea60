/**
 * Workload of an external framework, with one or two instances under one id, and the checks of its
 * tasks.
 */

import { decode } from '#protocol/core/codec.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { checkDismissals, checkFrameworkTasks } from '../../checkers/framework-tasks.ts';
import type { Message } from '../../network/server.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LaunchOracle } from '../../oracles/launch-oracle.ts';
import type { ProcessOracle } from '../../oracles/process-oracle.ts';
import { FrameworkRecords } from '../../records/framework-records.ts';
import type { World } from '../../world/world.ts';
import type { Workload } from '../workload.ts';
import { CALL_SUBJECT, injectCallFaults } from './faulty-calls.ts';
import { FrameworkClient } from './framework-client.ts';

/** Interval at which the framework reconciles in the recovery phase. */
const PROBE_MS = 500;
/** Time that abandoned attempts may keep running after the last terminal status. */
const SETTLE_MS = 30_000;

export interface FrameworkWorkloadOptions {
  readonly world: World;
  readonly launches: LaunchOracle;
  readonly processes: ProcessOracle;
  readonly agentTotal: Resources;
  /** Hostnames of the agents. */
  readonly agents: readonly string[];
  /** The framework launches on revocable cpus whenever it is offered enough. */
  readonly borrows: boolean;
  /** Calls are duplicated, or arrive after the framework has reconnected. */
  readonly hasFaultyCalls: boolean;
}

export class FrameworkWorkload implements Workload {
  readonly records: FrameworkRecords;
  readonly nodes: readonly ClusterNode<FrameworkClient>[];
  private readonly options: FrameworkWorkloadOptions;
  private readonly tearsDown: boolean;
  private stopped = false;
  private probedAtMs = 0;
  private endedAtMs: number | undefined;

  constructor(options: FrameworkWorkloadOptions) {
    const { world } = options;
    this.options = options;
    this.records = new FrameworkRecords('framework1', () => world.nowMs);
    const random = world.random.fork('framework workload');
    const common = {
      tearsDown: random.chance(0.2),
      slowestMs: random.pick([20, 80, 300]),
      tasksMax: random.pick([20, 50, 100]),
      dropChance: random.pick([0, 0.3, 1]),
      capabilities: [
        ...['PARTITION_AWARE', 'TASK_KILLING_STATE'].filter(() => random.chance(0.5)),
        ...(options.borrows ? ['REVOCABLE_RESOURCES'] : []),
      ],
    };
    this.tearsDown = common.tearsDown;
    this.nodes = Array.from({ length: random.pick([1, 2]) }, (_, index) =>
      this.makeInstance(`framework1${'ab'[index]}`, common),
    );
    this.observeSubscribes();
    if (options.hasFaultyCalls) injectCallFaults(world, this.nodes, () => !this.stopped);
  }

  stopIssuing(): void {
    this.stopped = true;
    this.records.offeredWhole.clear();
    const [first, ...others] = this.nodes;
    first?.process.actor?.stopIssuing();
    for (const { process } of others) process.actor?.leave();
  }

  probe(): void {
    const { nowMs } = this.options.world;
    if (nowMs - this.probedAtMs < PROBE_MS) return;
    this.probedAtMs = nowMs;
    this.nodes[0]?.process.actor?.probe();
  }

  isDone(): boolean {
    if (this.listIncomplete().length > 0) return false;
    const { nowMs } = this.options.world;
    this.endedAtMs ??= nowMs;
    return nowMs - this.endedAtMs > SETTLE_MS || !this.isAnythingLeftRunning();
  }

  describeIncomplete(): string {
    const state = this.nodes[0]?.process.actor?.state;
    return `${this.records.id} (${state}): ${this.listIncomplete().slice(0, 5).join(', ')}`;
  }

  check(): void {
    const { launches, processes, world } = this.options;
    checkFrameworkTasks(this.records, launches, processes, world.violations);
    checkDismissals(this.records, world.violations);
  }

  private observeSubscribes(): void {
    const { world } = this.options;
    const random = world.random.fork('framework contention');
    const { onSent, onDelivered } = world.server;
    world.server.onSent = (from, message) => {
      onSent?.(from, message);
      const instance = readSubscriber(message);
      if (instance === undefined) return;
      this.records.instances.set(from, instance);
      // Instances that react to the same failure subscribe at the same time.
      if (random.chance(0.5)) for (const { process } of this.nodes) process.actor?.contend();
    };
    world.server.onDelivered = (to, message, queue) => {
      onDelivered?.(to, message, queue);
      const instance = readSubscriber(message);
      if (instance !== undefined) this.records.subscribes.push(instance);
    };
  }

  private listIncomplete(): readonly string[] {
    const { launches } = this.options;
    const remaining = [...launches.getLaunches(this.records.id).values()]
      .flat()
      .filter(({ deletedMs }) => deletedMs === undefined)
      .map(({ attemptId, node }) => `${attemptId} still has a znode in state ${node.chart.value}`);
    return [...remaining, ...(this.tearsDown ? this.listTeardownGaps() : this.listOpenWork())];
  }

  private listTeardownGaps(): readonly string[] {
    return this.records.isRefused ? [] : ['its id was not rejected after the teardown'];
  }

  private listOpenWork(): readonly string[] {
    const { records } = this;
    const open = records
      .open()
      .map(
        ({ taskId, statuses: recordStatus }) =>
          `${taskId} is open, last status ${recordStatus.at(-1)?.status.state}`,
      );
    const notOffered = this.options.agents
      .filter((host) => !records.offeredWhole.has(host))
      .map((host) => `${host} was never offered in full`);
    const notMet = records.isLastRequestMet ? [] : ['its last request was not met'];
    return [...open, ...notOffered, ...notMet];
  }

  private isAnythingLeftRunning(): boolean {
    const { processes } = this.options;
    return [...this.records.tasks.keys()].some((key) => processes.listLive(key).length > 0);
  }

  private makeInstance(
    name: string,
    {
      slowestMs,
      ...common
    }: {
      readonly slowestMs: number;
      readonly tearsDown: boolean;
      readonly tasksMax: number;
      readonly dropChance: number;
      readonly capabilities: readonly string[];
    },
  ): ClusterNode<FrameworkClient> {
    const { world, agentTotal } = this.options;
    const random = world.random.fork(`framework workload ${name}`);
    return makeClientNode(world, name, (ports, run) => {
      const client = new FrameworkClient(ports, {
        name,
        cluster: CLUSTER,
        records: this.records,
        random: random.fork(run),
        thinkMs: [10, slowestMs],
        ...common,
        agentTotal,
        run,
      });
      if (this.stopped) client.stopIssuing();
      return client;
    });
  }
}

/** Returns the inbox of a SUBSCRIBE without the number of the attempt. */
function readSubscriber({ subject, payload }: Message): string | undefined {
  if (subject !== CALL_SUBJECT) return undefined;
  const { type, events } = decode(payload).value;
  return type === 'SUBSCRIBE' ? String(events).replace(/\.\d+$/, '') : undefined;
}
