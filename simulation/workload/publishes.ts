/**
 * Workload of published task requests: equal and unique ones, invalid ones, and those with a key or a
 * reply subject. There are no agents, so the tasks stay queued. In the mode `masterFaults` the
 * workload injects the faults itself, and always leaves one master unharmed.
 */
import type { MasterActor } from '#actors/master/master.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { holdCauseTexts } from '#protocol/tasks/hold-causes.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import {
  checkHeard,
  checkOutcomes,
  type HeardPublish,
  type HeardPublishes,
  type Publish,
  type PublishRecord,
} from '../checkers/publishes.ts';
import { Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Profile } from '../faults/profile.ts';
import { SimulatedConnection } from '../network/connection.ts';
import type { Fate, Message } from '../network/server.ts';
import { makeMasterNode } from '../nodes/master.ts';
import { CLUSTER, type ClusterNode } from '../nodes/node.ts';
import { appliedOperations } from '../oracles/applied-operations.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import type { World } from '../world/world.ts';
import type { Workload } from './workload.ts';

type Master = ClusterNode<MasterActor>;

const PUBLISHERS = 2;
const POLL_MS = 50;
/** A standby listens within this time after it has become a candidate. */
const JOIN_MS = 400;
/** A healthy leader commits a request within this time. */
const COMMIT_MS = 300;
/** A broken connection or route works again within this time. */
const REPAIR_MS = 10_000;
const REPEAT_MS = 1_000;
/** Long enough for a leader to forget the unmatched receipts of a flow that has paused. */
const QUIET_MS = 18_000;
/** A request and then its receipt may each be late, and a master waits for a late copy after that. */
const LATE_MS = 15_000;
/** The bursts take turns, so each name pauses for about `QUIET_MS`. */
const BURSTS = { names: 8, durationMs: 2_500 };
/** After the faults, forwarded requests and late duplicates have this long to appear. */
const SETTLE_MS = 18_000;
/** NATS orders only the messages of one publisher, so a receipt can overtake its request. */
const SKEW = { chance: 0.3, msMax: 10 };
/** Almost what the contract allows; the network adds its own latency. */
const LONG_DELAY = { chance: 0.5, msMax: limits.requestDelayMs - 100 };
const FORM_WEIGHTS = { equal: 2, burst: 4, unique: 2, asked: 2, keyed: 1, repeated: 1 };
const ROLE_CHANGE = /^chart retention /;
/** The latency of a master that has just started, so that the leader overtakes its reads. */
const SLOW_START = { latenciesUs: [0, 20_000, 20_000], durationMs: 1_000 };
const TASK_PATH = new RegExp(`^${treePaths.tasks}/../([^/]+)(/state)?$`);
const subjects = createSubjects(CLUSTER);

export class PublishWorkload implements Workload {
  readonly nodes: readonly Master[];
  private readonly world: World;
  private readonly random: SeededRandom;
  private readonly injectsFaults: boolean;
  private readonly records = new Map<string, PublishRecord>();
  /** By process: what it has heard, and when. */
  private readonly heard = new Map<
    MasterActor,
    Map<Publish, HeardPublish & { heardAtMs: number }>
  >();
  /** By payload, of which each publish has its own. */
  private readonly sentAtMs = new WeakMap<Uint8Array, number>();
  private readonly owed: HeardPublishes[] = [];
  private stoppedAtMs: number | undefined;
  /** The route to this master drops requests, or holds them back until `untilMs`. */
  private brokenRoute: { to: string; untilMs: number; drops: boolean } | undefined;

  constructor(world: World, logOracle: LogOracle, profile: Profile) {
    this.world = world;
    this.random = world.random.fork('publishes');
    this.injectsFaults = profile.publishes === 'masterFaults';
    this.nodes = Array.from({ length: this.random.pick([2, profile.masters]) }, (_, index) =>
      makeMasterNode(world, index + 1, logOracle),
    );
    const recordsByTask = new Map<string, PublishRecord>();
    logOracle.onSlot((slot) => {
      for (const operation of appliedOperations(slot)) {
        if (operation.kind !== 'create') continue;
        const [, taskId, isState] = TASK_PATH.exec(operation.path) ?? [];
        if (taskId === undefined) continue;
        const { request, holdCause, chart } = JSON.parse(Buffer.from(operation.data!).toString());
        if (!isState) {
          recordsByTask.set(taskId, this.records.get(request.name)!);
          recordsByTask.get(taskId)!.outcomes.set(taskId, world.nowMs);
        } else if (holdCause === 'repeat' && chart.held)
          recordsByTask.get(taskId)!.inDoubt.add(taskId);
      }
    });
    world.server.intercept = ({ subject, to, payload }) =>
      subject === subjects.endpoint('task.submit') ? this.route(to, payload) : 'deliver';
    this.recordDeliveries();
    world.events.listen((name, event) => {
      if (event === 'process started') this.slowDownIfRestarted(name);
    });
    this.whenHealthy(JOIN_MS, () => {
      for (let number = 1; number <= PUBLISHERS; number++) this.startPublisher(number);
      if (this.injectsFaults) this.injectFault();
    });
  }

  stopIssuing(): void {
    this.stoppedAtMs = this.world.nowMs;
  }

  probe(): void {
    // The publishers repeat their own requests.
  }

  isDone(): boolean {
    return this.world.nowMs - this.stoppedAtMs! > SETTLE_MS && this.isHealthy();
  }

  describeIncomplete(): string {
    return `masters: ${this.nodes.map(getState).join(', ')}`;
  }

  check(): void {
    const { violations } = this.world;
    for (const master of this.nodes) this.recordOwed(master);
    for (const record of this.records.values()) checkOutcomes(record, violations);
    for (const heard of this.owed) checkHeard(heard, !this.injectsFaults, violations);
  }

  private recordDeliveries(): void {
    const { world } = this;
    const publishes = new Map<Message, Publish>();
    world.server.onSent = (_, message) => {
      if (message.subject !== subjects.endpoint('task.submit')) return;
      const record = this.records.get(decode(message.payload).value.name as string)!;
      record.publishedAtMs.push(world.nowMs);
      this.sentAtMs.set(message.payload, world.nowMs);
      publishes.set(message, { record, atMs: world.nowMs });
    };
    const announcedAtMs = new Map<string, number>();
    world.server.onDelivered = (to, message, queue) => {
      const { nowMs } = world;
      if (
        message.subject === subjects.submissions() &&
        decode(message.payload).value.type === 'handled'
      )
        announcedAtMs.set(to, nowMs);
      const publish = publishes.get(message);
      // The leader's queue group serves only service discovery.
      if (publish === undefined || queue !== undefined) return;
      const { actor, connectedAtMs } = this.nodes.find(({ name }) => name === to)!.process;
      const informedAtMs = Math.max(connectedAtMs, announcedAtMs.get(to) ?? 0);
      const heard = { ...publish, informedAtMs, heardAtMs: nowMs };
      this.heard.getOrInsertComputed(actor!, () => new Map()).set(publish, heard);
    };
  }

  /** Notes that all that this master has heard, also as a standby, must have an outcome. */
  private recordOwed({ name, process }: Master): void {
    const publishes = [...(this.heard.get(process.actor!)?.values() ?? [])].filter(
      ({ heardAtMs }) => this.world.nowMs - heardAtMs >= COMMIT_MS,
    );
    this.owed.push({ master: name, publishes });
  }

  private startPublisher(number: number): void {
    const node = `publisher${number}`;
    const inbox = `_INBOX.${node}`;
    const random = this.random.fork(node);
    const connection = new SimulatedConnection(this.world.server, new Lifetime(node), {
      node,
      inbox,
    });
    connection.subscribe(subjects.taskEvents('*'), ({ payload }) => {
      const { state, name, taskId, message } = decode(payload).value as Record<string, string>;
      const record = this.records.get(name!);
      if (state !== 'TASK_ERROR' || record === undefined || record.outcomes.has(taskId!)) return;
      record.outcomes.set(taskId!, this.world.nowMs);
      if (message!.includes(holdCauseTexts.repeat)) record.inDoubt.add(taskId!);
    });
    connection.subscribe(`${inbox}.*`, ({ subject, payload, status }) => {
      const { taskId, error } = decode(payload).value as {
        taskId?: string;
        error?: { code: string };
      };
      if (status === undefined && error?.code !== 'CONNECTION_LOST')
        this.records.get(subject.slice(inbox.length + 1))!.answers.add(taskId ?? error!.code);
    });
    const slowestMs = random.pick([200, 600]);
    let count = 0;
    const publish = (form = random.weighted(FORM_WEIGHTS)!) => {
      const kind = form === 'equal' || form === 'burst' || form === 'unique' ? 'plain' : form;
      const isInvalid = (kind === 'plain' || kind === 'asked') && random.chance(0.15);
      const isSlow = !isInvalid && kind !== 'asked' && random.chance(0.4);
      let name = `${isSlow ? 'slow' : ''}${isInvalid ? 'bad' : ''}${form}`;
      if (form === 'burst') name += Math.floor(this.world.nowMs / BURSTS.durationMs) % BURSTS.names;
      else if (form !== 'equal') name += `${number}x${count++}`;
      const record = this.getRecord(name, kind, isInvalid);
      const copies = form === 'unique' || form === 'asked' ? 1 : random.pick([1, 1, 2, 4]);
      for (let sent = 0; sent < copies; sent++) this.send(connection, record);
    };
    const publishRegularly = () => {
      publish();
      this.later(random.between(0, slowestMs), publishRegularly);
    };
    publishRegularly();
    // A master changes its role within milliseconds, in which a regular request rarely falls.
    // These requests are unique, because an equal one could make up for a loss or a repetition.
    this.world.events.listen((_, event) => {
      if (ROLE_CHANGE.test(event))
        for (const withinMs of [10, 100, 200, 300, 400])
          this.later(random.between(0, withinMs), () => publish('unique'));
    });
  }

  private send(connection: SimulatedConnection, record: PublishRecord): void {
    const { name, kind, isInvalid, answers } = record;
    const key = kind === 'repeated' ? { idempotencyKey: name } : {};
    const payload = encode({ name, [isInvalid ? 'comand' : 'command']: 'true', ...key }, 'json');
    connection.publish(subjects.endpoint('task.submit'), payload, {
      reply: kind === 'asked' || kind === 'repeated' ? `${connection.inbox}.${name}` : undefined,
      messageId: kind === 'keyed' ? name : undefined,
    });
    if (kind !== 'repeated') return;
    this.world.scheduler.after(REPEAT_MS * 1000, () => {
      if (answers.size === 0) this.send(connection, record);
    });
  }

  private route(to: string, payload: Uint8Array): Fate {
    const { brokenRoute, random } = this;
    const leftMs = brokenRoute?.to === to ? brokenRoute.untilMs - this.world.nowMs : 0;
    if (leftMs > 0 && brokenRoute!.drops) {
      this.recordRouteLoss(this.records.get(decode(payload).value.name as string)!);
      return 'lose';
    }
    if (leftMs > 0) return { delayMs: leftMs };
    const { chance, msMax } = Buffer.from(payload).includes('"slow') ? LONG_DELAY : SKEW;
    if (!random.chance(chance)) return 'deliver';
    // A stalled route may have held the request already. The contract bounds the sum of the delays.
    const allowedMs = this.sentAtMs.get(payload)! + LONG_DELAY.msMax - this.world.nowMs;
    return { delayMs: Math.min(random.between(0, msMax), Math.max(0, allowedMs)) };
  }

  /**
   * A master that has just connected takes the lost request for the late copy of any earlier one.
   * So does one that has no copy for the receipt of a task that has just been held.
   */
  private recordRouteLoss({ routeLosses, outcomes, inDoubt }: PublishRecord): void {
    const { nowMs } = this.world;
    const hasJoined = this.nodes.some(({ process }) => nowMs - process.connectedAtMs < LATE_MS);
    const heldAtMs = [...inDoubt].map((id) => outcomes.get(id)!);
    const fromMs = Math.min(nowMs, ...heldAtMs.filter((atMs) => nowMs - atMs < LATE_MS));
    routeLosses.push({ fromMs: hasJoined ? 0 : fromMs, toMs: nowMs + LATE_MS });
  }

  private getRecord(name: string, kind: PublishRecord['kind'], isInvalid: boolean): PublishRecord {
    return this.records.getOrInsertComputed(name, () => ({
      name,
      kind,
      isInvalid,
      publishedAtMs: [],
      outcomes: new Map(),
      answers: new Set(),
      inDoubt: new Set(),
      routeLosses: [],
    }));
  }

  /** Harms one master, mostly the leader, and of three masters sometimes its successor too. */
  private injectFault(): void {
    const { random, nodes } = this;
    const leader = nodes.find(isElected)!;
    const victim = random.chance(0.75) ? leader : random.pick(nodes);
    const healthyMs = random.chance(0.15) ? QUIET_MS : random.between(JOIN_MS, 1500);
    const next = () => this.whenHealthy(healthyMs, () => this.injectFault());
    const harmSuccessor = () => {
      const successor = nodes.find((node) => node !== victim && isElected(node));
      if (successor === undefined && isElected(victim)) return next();
      if (successor === undefined) return this.later(1, harmSuccessor);
      this.later(random.between(0, 30), () => this.harm(successor, 'crash', next));
    };
    const how = random.pick(['crash', 'crashInTurn', 'stop', 'pause', 'cut', 'route'] as const);
    const isDouble = nodes.length > 2 && victim === leader && how === 'crash';
    this.recordOwed(leader);
    this.harm(victim, how, isDouble ? harmSuccessor : next);
  }

  private harm({ process }: Master, how: string, then: () => void): void {
    const { random } = this;
    const restart = () => {
      this.later(random.pick([20, 500, 3000]), () => process.start());
      then();
    };
    this.world.trace.record('faults', how, process.name);
    if (how === 'crashInTurn') process.crashAfterCalls('process', random.integer(1, 30), restart);
    else if (how === 'stop') process.stop(restart);
    else if (how === 'crash') {
      process.crash(random.pick(['process', 'host'] as const));
      restart();
    } else if (how === 'cut') {
      process.breakConnections(random.pick(['clean', 'silent'] as const));
      this.later(REPAIR_MS, then);
    } else if (how === 'route') {
      const untilMs = this.world.nowMs + random.pick([500, LONG_DELAY.msMax]);
      this.brokenRoute = { to: process.name, untilMs, drops: random.chance(0.5) };
      this.later(REPAIR_MS, then);
    } else {
      process.pause();
      this.later(random.pick([500, 3000, 8000]), () => {
        process.resume();
        // It does not know yet whether it has lost its session.
        this.later(1000, then);
      });
    }
  }

  private slowDownIfRestarted(name: string): void {
    const process = this.nodes.find((node) => node.name === name)?.process;
    if (process === undefined || process.runs === 1) return;
    const { server, scheduler } = this.world;
    server.delay(process.name, this.random.pick(SLOW_START.latenciesUs));
    scheduler.after(SLOW_START.durationMs * 1000, () => server.delay(process.name, 0));
  }

  private isHealthy(): boolean {
    const states = this.nodes.map(getState);
    const leaders = states.filter((state) => state === 'elected.leading.serving').length;
    const standbys = states.filter((state) => state === 'contending').length;
    return leaders === 1 && leaders + standbys === states.length;
  }

  private whenHealthy(forMs: number, run: () => void, sinceMs = this.world.nowMs): void {
    this.later(POLL_MS, () => {
      if (!this.isHealthy()) this.whenHealthy(forMs, run);
      else if (this.world.nowMs - sinceMs >= forMs) run();
      else this.whenHealthy(forMs, run, sinceMs);
    });
  }

  private later(ms: number, run: () => void): void {
    this.world.scheduler.after(ms * 1000, () => this.stoppedAtMs === undefined && run());
  }
}

function getState({ process }: Master): string {
  return (process.isRunning && process.actor?.state()) || 'down';
}

function isElected(master: Master): boolean {
  return getState(master).startsWith('elected');
}
