/**
 * An operator at work: sets and removes roles, changes the policy, drains agents, takes them back and gives some up. Asks
 * again until it is told that something was done.
 */

import { type Outcome, RequestMultiplexer } from '../../actors/client/request-multiplexer.ts';
import type { Actor, Ports } from '../../actors/ports/actor.ts';
import { policyNames } from '../../protocol/cluster/role-api.ts';
import { encode } from '../../protocol/core/codec.ts';
import type { LeadersWord } from '../checkers/scheduling/obeyed.ts';
import type { SeededRandom } from '../random.ts';
import type { OperatorOrder, OperatorRecords, OrderName } from './operator-records.ts';

export interface OperatorClientOptions {
  readonly cluster: string;
  readonly records: OperatorRecords;
  readonly random: SeededRandom;
  /** Ids of the agents that run, of which none is out of use, and of those that are drained. */
  readonly agents: () => { readonly inUse: readonly string[]; readonly drained: readonly string[] };
  readonly nowMs: () => number;
  /** Whether it lets this moment pass. */
  readonly rests: () => boolean;
  readonly done: (order: OperatorOrder) => void;
  /** It was refused for good, which no request of this operator gives a reason for. */
  readonly refused: (order: OperatorOrder, message: string) => void;
}

const ANSWER_MS = 3_000;
const THINK_MS = [200, 3_000] as const;
/** Roles in which tasks wait, and those above them. */
export const ROLES = ['team', 'team/a', 'team/b', 'batch', 'default'] as const;
/** Agents that may be out of use at one time. */
const DRAINED_MAX = 2;
/** Answers that end nothing: a leader that is new does not know all agents yet. */
const passing: ReadonlySet<string> = new Set([
  ...['TIMEOUT', 'UNAVAILABLE', 'NOT_LEADER', 'TOO_MANY_REQUESTS', 'CONNECTION_LOST', 'INTERNAL'],
  'NO_AGENT',
]);

export class OperatorClient implements Actor {
  private readonly ports: Ports;
  private readonly options: OperatorClientOptions;
  private requests: RequestMultiplexer | undefined;
  private issuing = true;
  private isLooking = false;
  word: LeadersWord | undefined;

  constructor(ports: Ports, options: OperatorClientOptions) {
    this.ports = ports;
    this.options = options;
  }

  start(): void {
    this.requests = new RequestMultiplexer(this.ports);
    for (const order of this.options.records.open) this.send(order);
    this.next();
  }

  endTurn(): void {
    // Everything happens as it comes: there is nothing to gather.
  }

  stop(done: () => void): void {
    this.requests?.close();
    done();
  }

  stopIssuing(): void {
    this.issuing = false;
  }

  /** In the quiet time: nothing stays out of use, no bound keeps a task away for ever, and the leader is asked for all. */
  probe(): void {
    const { records, agents } = this.options;
    const { drained } = agents();
    for (const agentId of drained) this.ask(`agent ${agentId}`, 'cluster.undrain', { agentId });
    for (const role of ROLES) {
      const last = records.orders.get(role);
      if (last?.name === 'role.set' && !isLoose(last.request))
        this.ask(role, 'role.set', { ...last.request, ...LOOSE });
    }
    const isSettled = drained.length === 0 && records.open.length === 0;
    if (isSettled && !this.isLooking && this.word === undefined) this.look();
  }

  private look(): void {
    this.isLooking = true;
    const found: Record<string, unknown> = {};
    const asked = { roles: 'role.list', policy: 'policy.get', agents: 'cluster.agents' } as const;
    let open = Object.keys(asked).length;
    for (const [part, name] of Object.entries(asked))
      this.request(name, {}, (outcome) => {
        if (outcome.kind === 'reply') found[part] = outcome.value;
        open -= 1;
        if (open > 0) return;
        this.isLooking = false;
        const isWhole = Object.keys(found).length === Object.keys(asked).length;
        if (isWhole) this.word = found as unknown as LeadersWord;
      });
  }

  private next(): void {
    this.ports.clock.after(this.options.random.between(...THINK_MS), () => {
      if (this.issuing && !this.options.rests()) this.issue();
      this.next();
    });
  }

  private issue(): void {
    const { random, agents } = this.options;
    const { inUse, drained } = agents();
    const role = random.pick(ROLES);
    const mayDrain = inUse.length > 0 && drained.length < DRAINED_MAX;
    const action = random.weighted({
      set: 5,
      remove: 1,
      policy: 2,
      drain: mayDrain ? 3 : 0,
      undrain: drained.length > 0 ? 2 : 0,
      gone: drained.length > 0 ? 0.5 : 0,
    });
    if (action === 'set')
      this.ask(role, 'role.set', { role, ...randomSettings(random, role), force: true });
    if (action === 'remove') this.ask(role, 'role.remove', { role });
    if (action === 'policy') {
      const policy = random.pick(policyNames);
      this.ask('policy', 'policy.set', { policy, strict: policy === 'fcfs' && random.chance(0.3) });
    }
    if (action === 'drain') {
      const agentId = random.pick(inUse);
      this.ask(`agent ${agentId}`, 'cluster.drain', {
        agentId,
        ...(random.chance(0.75) && { withinSeconds: random.pick([0, 3, 10]) }),
      });
    }
    if (action === 'undrain' || action === 'gone') {
      const agentId = random.pick(drained);
      this.ask(`agent ${agentId}`, `cluster.${action}`, { agentId });
    }
  }

  private ask(about: string, name: OrderName, request: Readonly<Record<string, unknown>>): void {
    const { records, nowMs } = this.options;
    if (records.mayAsk(about, nowMs())) this.send(records.add(about, name, request));
  }

  private send(order: OperatorOrder): void {
    this.word = undefined;
    this.request(order.name, order.request, (outcome) => this.receive(order, outcome));
  }

  private receive(order: OperatorOrder, outcome: Outcome): void {
    const { done, refused, nowMs, random } = this.options;
    if (order.answer !== undefined) return;
    const code = outcome.kind === 'error' ? outcome.error.code : 'TIMEOUT';
    if (outcome.kind === 'reply' || code === 'NO_ROLE') {
      order.answer = outcome.kind === 'reply' ? outcome.value : {};
      order.answeredAtMs = nowMs();
      done(order);
    } else if (passing.has(code))
      this.ports.clock.after(random.between(100, 600), () => this.send(order));
    else refused(order, outcome.kind === 'error' ? outcome.error.message : code);
  }

  private request(name: string, request: object, handler: (outcome: Outcome) => void): void {
    const { cluster } = this.options;
    this.requests?.request(`${cluster}.${name}`, encode(request, 'json'), ANSWER_MS, handler);
  }
}

/** A bound stays, and is no obstacle for long. A guarantee would be one: under `drf` it is kept from all others. */
const LOOSE = { guarantee: null, maximum: null, tasksMax: null, tasksPerUserMax: 12 } as const;

export function isLoose(settings: Readonly<Record<string, unknown>>): boolean {
  return Object.entries(LOOSE).every(([name, value]) => settings[name] === value);
}

/** All of them each time, so that the last order says what there is. */
function randomSettings(random: SeededRandom, role: string) {
  // Below a role that has a maximum no more can be guaranteed than that.
  const guarantees = role.includes('/') ? ['cpus=1,mem=512', '50%'] : ['cpus=3,mem=2G', '25%'];
  const maxima = ['cpus=3,mem=3G', 'cpus=6', '50%'];
  return {
    weight: random.pick([null, 0.5, 2, 10]),
    guarantee: random.pick([null, ...guarantees]),
    // The framework from outside is there, and wants to be offered a whole agent.
    maximum: role === 'default' ? null : random.pick([null, ...maxima]),
    priority: random.pick([null, -1, 5]),
    tasksMax: random.pick([null, null, 0, 2, 5]),
    tasksPerUserMax: random.pick([null, null, 1, 4]),
  };
}
