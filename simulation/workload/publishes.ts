/**
 * Workload of task requests that are sent once and never repeated: plain publishes with equal bytes,
 * unique ones, invalid ones and requests with a reply subject. There are no agents, so the tasks stay
 * queued. In the mode `exact` the workload injects the masters' faults itself, and always leaves one
 * master unharmed, so that nothing may be lost.
 */
import type { InjectedBugs } from '../../actors/core/injected-bugs.ts';
import type { MasterActor } from '../../actors/master/master.ts';
import { decode, encode } from '../../protocol/core/codec.ts';
import { createSubjects } from '../../protocol/nats/subjects.ts';
import { treePaths } from '../../protocol/znodes/paths.ts';
import { checkPublishes, isSettled, type PublishRecord } from '../checkers/publishes.ts';
import { Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Profile } from '../faults/profile.ts';
import { SimulatedConnection } from '../network/connection.ts';
import type { Fate } from '../network/server.ts';
import { makeMasterNode } from '../nodes/master.ts';
import { CLUSTER, type ClusterNode } from '../nodes/node.ts';
import { appliedOperations } from '../oracles/applied-operations.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import type { World } from '../world/world.ts';
import type { Workload } from './workload.ts';

type Master = ClusterNode<MasterActor>;

const PUBLISHERS = 2;
const POLL_MS = 50;
/** A standby listens and has checked its counts within this time after it has become a candidate. */
const JOIN_MS = 400;
/** A leader gets the requests that it has missed within this time. */
const FORWARD_MS = 10_000;
/** After the faults, late duplicates have this long to appear. */
const SETTLE_MS = 12_000;
/** NATS orders only the messages of one publisher, so a request can pass a master's marker. */
const SKEW = { chance: 0.3, msMax: 10 };
const TASK_PATH = new RegExp(`^${treePaths.tasks}/../([^/]+)$`);
const subjects = createSubjects(CLUSTER);

export class PublishWorkload implements Workload {
  readonly nodes: readonly Master[];
  private readonly world: World;
  private readonly random: SeededRandom;
  private readonly isExact: boolean;
  private readonly records = new Map<string, PublishRecord>();
  private stoppedAtMs: number | undefined;
  /** The route to this master drops requests, or holds them back until `untilMs`. */
  private brokenRoute: { to: string; untilMs: number; drops: boolean } | undefined;

  constructor(world: World, logOracle: LogOracle, profile: Profile, injectedBugs: InjectedBugs) {
    this.world = world;
    this.random = world.random.fork('publishes');
    this.isExact = profile.publishes === 'exact';
    this.nodes = Array.from({ length: this.random.pick([2, profile.masters]) }, (_, index) =>
      makeMasterNode(world, index + 1, injectedBugs),
    );
    logOracle.onSlot((slot) => {
      for (const operation of appliedOperations(slot)) {
        if (operation.kind !== 'create') continue;
        const taskId = TASK_PATH.exec(operation.path)?.[1];
        if (taskId === undefined) continue;
        const { request } = JSON.parse(Buffer.from(operation.data!).toString());
        this.records.get(request.name)!.taskIds.add(taskId);
      }
    });
    world.server.intercept = ({ subject, to, payload }) =>
      subject === subjects.task('submit') ? this.route(to, payload) : 'deliver';
    this.whenHealthy(JOIN_MS, () => {
      for (let number = 1; number <= PUBLISHERS; number++) this.startPublisher(number);
      if (this.isExact) this.injectFault();
    });
  }

  stopIssuing(): void {
    this.stoppedAtMs = this.world.nowMs;
  }

  probe(): void {
    // Nothing is repeated.
  }

  isDone(): boolean {
    return this.world.nowMs - this.stoppedAtMs! > SETTLE_MS && this.isHealthy();
  }

  describeIncomplete(): string {
    const open = [...this.records].filter(([, record]) => !isSettled(record));
    return `${open.length} requests are open; masters: ${this.nodes.map(getState).join(', ')}`;
  }

  check(): void {
    checkPublishes(this.records, !this.isExact, this.world.violations);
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
      const { state, name, taskId } = decode(payload).value as Record<string, string>;
      if (state === 'TASK_ERROR') this.records.get(name!)?.refusedIds.add(taskId!);
    });
    connection.subscribe(`${inbox}.*`, ({ subject, payload, status }) => {
      const { taskId, error } = decode(payload).value as {
        taskId?: string;
        error?: { code: string };
      };
      if (status === undefined && error?.code !== 'CONNECTION_LOST')
        this.records.get(subject.slice(inbox.length + 1))!.answers.add(taskId ?? error!.code);
    });
    const slowestMs = random.pick([60, 300]);
    const publish = (count: number) => {
      const kind = random.weighted({ equal: 6, unique: 2, asked: 2, keyed: 1 });
      const isInvalid = kind !== 'keyed' && random.chance(0.15);
      const name =
        kind === 'equal' ? `equal${isInvalid ? 'bad' : ''}` : `${kind}${number}x${count}`;
      const payload = encode({ name, [isInvalid ? 'comand' : 'command']: 'true' }, 'json');
      const record = this.getRecord(name, isInvalid, kind === 'asked');
      const copies = kind === 'equal' || kind === 'keyed' ? random.pick([1, 1, 2, 4]) : 1;
      record.expected += kind === 'keyed' ? 1 : copies;
      for (let sent = 0; sent < copies; sent++)
        connection.publish(subjects.task('submit'), payload, {
          reply: kind === 'asked' ? `${inbox}.${name}` : undefined,
          messageId: kind === 'keyed' ? name : undefined,
        });
      this.later(random.between(0, slowestMs), () => publish(count + 1));
    };
    publish(0);
  }

  /**
   * A broken route spares the equal requests. They never pause, and a standby must see a pause to
   * tell one that the leader has missed from an error in its own count.
   */
  private route(to: string, payload: Uint8Array): Fate {
    const { brokenRoute, random } = this;
    const leftMs = brokenRoute?.to === to ? brokenRoute.untilMs - this.world.nowMs : 0;
    if (leftMs > 0 && !Buffer.from(payload).includes('"equal'))
      return brokenRoute!.drops ? 'lose' : { delayMs: leftMs };
    return random.chance(SKEW.chance) ? { delayMs: random.between(0, SKEW.msMax) } : 'deliver';
  }

  private getRecord(name: string, isInvalid: boolean, hasReply: boolean): PublishRecord {
    const record = this.records.get(name) ?? {
      expected: 0,
      isInvalid,
      hasReply,
      taskIds: new Set(),
      refusedIds: new Set(),
      answers: new Set(),
    };
    this.records.set(name, record);
    return record;
  }

  /** Harms one master, mostly the leader, and of three masters sometimes its successor too. */
  private injectFault(): void {
    const { random, nodes } = this;
    const leader = nodes.find(isElected)!;
    const victim = random.chance(0.75) ? leader : random.pick(nodes);
    const next = () => this.whenHealthy(random.between(JOIN_MS, 1500), () => this.injectFault());
    const harmSuccessor = () => {
      const successor = nodes.find((node) => node !== victim && isElected(node));
      if (successor === undefined && isElected(victim)) return next();
      if (successor === undefined) return this.later(1, harmSuccessor);
      this.later(random.between(0, 30), () => this.harm(successor, 'crash', next));
    };
    const how = random.pick(['crash', 'crashInTurn', 'stop', 'pause', 'cut', 'route'] as const);
    const isDouble = nodes.length > 2 && victim === leader && how === 'crash';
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
      this.later(FORWARD_MS, then);
    } else if (how === 'route') {
      const untilMs = this.world.nowMs + random.pick([500, 5000]);
      this.brokenRoute = { to: process.name, untilMs, drops: random.chance(0.5) };
      this.later(FORWARD_MS, then);
    } else {
      process.pause();
      this.later(random.pick([500, 3000, 8000]), () => {
        process.resume();
        // It does not know yet whether it has lost its session.
        this.later(1000, then);
      });
    }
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
