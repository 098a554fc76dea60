/**
 * A simulated operator who sets and removes roles, changes the policy, drains and undrains agents,
 * and marks some as gone. It retries each command until it is acknowledged.
 */

import { type Outcome, RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { followLeadingMaster } from '#actors/client/server-selector.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import { policyNames } from '#protocol/cluster/role-api.ts';
import { encode } from '#protocol/core/codec.ts';
import type { LeaderState } from '../checkers/scheduling/operator-commands.ts';
import type { SeededRandom } from '../core/random.ts';
import type { CommandName, OperatorCommand, OperatorRecords } from '../records/operator-records.ts';

export interface OperatorClientOptions {
  readonly cluster: string;
  readonly records: OperatorRecords;
  readonly random: SeededRandom;
  /** Ids of the running agents that are not under maintenance, and of the drained agents. */
  readonly agents: () => { readonly inUse: readonly string[]; readonly drained: readonly string[] };
  readonly nowMs: () => number;
  /** Returns true to skip the next command. */
  readonly shouldSkip: () => boolean;
  readonly done: (command: OperatorCommand) => void;
  /** Called on a permanent error, which none of the operator's commands should cause. */
  readonly refused: (command: OperatorCommand, message: string) => void;
}

const REPLY_TIMEOUT_MS = 3_000;
const THINK_MS = [200, 3_000] as const;
/** The roles that the tasks use, and their ancestors. */
export const ROLES = ['team', 'team/a', 'team/b', 'batch', 'default'] as const;
/** Maximum number of agents that are drained at the same time. */
const DRAINED_MAX = 2;
/** NO_AGENT is retried too, because a new leader does not know all agents yet. */
export const retryableCodes: ReadonlySet<string> = new Set([
  ...['TIMEOUT', 'UNAVAILABLE', 'NOT_LEADER', 'TOO_MANY_REQUESTS', 'CONNECTION_LOST', 'INTERNAL'],
  'NO_AGENT',
]);

export class OperatorClient implements Actor {
  private readonly ports: Ports;
  private readonly options: OperatorClientOptions;
  private requests: RequestMultiplexer | undefined;
  private issuing = true;
  private isFetching = false;
  leaderState: LeaderState | undefined;

  constructor(ports: Ports, options: OperatorClientOptions) {
    this.ports = ports;
    this.options = options;
  }

  start(): void {
    this.requests = new RequestMultiplexer(this.ports);
    followLeadingMaster(this.ports);
    for (const command of this.options.records.open) this.send(command);
    this.next();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.requests?.close();
    done();
  }

  stopIssuing(): void {
    this.issuing = false;
  }

  /**
   * Called in the recovery phase: undrains all agents, relaxes the quotas, and then fetches the
   * leader's state.
   */
  probe(): void {
    const { records, agents } = this.options;
    const { drained } = agents();
    for (const agentId of drained)
      this.sendCommand(`agent ${agentId}`, 'cluster.undrain', { agentId });
    for (const role of ROLES) {
      const last = records.commands.get(role);
      if (last?.name === 'role.set' && !isRelaxed(last.request))
        this.sendCommand(role, 'role.set', { ...last.request, ...RELAXED });
    }
    const isSettled = drained.length === 0 && records.open.length === 0;
    if (isSettled && !this.isFetching && this.leaderState === undefined) this.fetchLeaderState();
  }

  private fetchLeaderState(): void {
    this.isFetching = true;
    const found: Record<string, unknown> = {};
    const endpoints = {
      roles: 'role.list',
      policy: 'policy.get',
      agents: 'cluster.agents',
    } as const;
    let open = Object.keys(endpoints).length;
    for (const [part, name] of Object.entries(endpoints))
      this.request(name, {}, (outcome) => {
        if (outcome.kind === 'reply') found[part] = outcome.value;
        open -= 1;
        if (open > 0) return;
        this.isFetching = false;
        const isComplete = Object.keys(found).length === Object.keys(endpoints).length;
        if (isComplete) this.leaderState = found as unknown as LeaderState;
      });
  }

  private next(): void {
    this.ports.clock.after(this.options.random.between(...THINK_MS), () => {
      if (this.issuing && !this.options.shouldSkip()) this.issue();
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
      this.sendCommand(role, 'role.set', { role, ...randomSettings(random, role), force: true });
    if (action === 'remove') this.sendCommand(role, 'role.remove', { role });
    if (action === 'policy') {
      const policy = random.pick(policyNames);
      this.sendCommand('policy', 'policy.set', {
        policy,
        strict: policy === 'fcfs' && random.chance(0.3),
      });
    }
    if (action === 'drain') {
      const agentId = random.pick(inUse);
      this.sendCommand(`agent ${agentId}`, 'cluster.drain', {
        agentId,
        ...(random.chance(0.75) && { withinSeconds: random.pick([0, 3, 10, 10, 4000]) }),
      });
    }
    if (action === 'undrain' || action === 'gone') {
      const agentId = random.pick(drained);
      this.sendCommand(`agent ${agentId}`, `cluster.${action}`, {
        agentId,
        ...(action === 'gone' && { loseVolumes: true }),
      });
    }
  }

  private sendCommand(
    target: string,
    name: CommandName,
    request: Readonly<Record<string, unknown>>,
  ): void {
    const { records, nowMs } = this.options;
    if (records.maySend(target, nowMs())) this.send(records.add(target, name, request));
  }

  private send(command: OperatorCommand): void {
    this.leaderState = undefined;
    this.request(command.name, command.request, (outcome) => this.receive(command, outcome));
  }

  private receive(command: OperatorCommand, outcome: Outcome): void {
    const { done, refused, nowMs, random } = this.options;
    if (command.reply !== undefined) return;
    const code = outcome.kind === 'error' ? outcome.error.code : 'TIMEOUT';
    if (outcome.kind === 'reply' || code === 'NO_ROLE') {
      command.reply = outcome.kind === 'reply' ? outcome.value : {};
      command.repliedAtMs = nowMs();
      done(command);
    } else if (retryableCodes.has(code))
      this.ports.clock.after(random.between(100, 600), () => this.send(command));
    else refused(command, outcome.kind === 'error' ? outcome.error.message : code);
  }

  private request(name: string, request: object, handler: (outcome: Outcome) => void): void {
    const { cluster } = this.options;
    this.requests?.request(
      `${cluster}.${name}`,
      encode(request, 'json'),
      REPLY_TIMEOUT_MS,
      handler,
    );
  }
}

/**
 * Keeps one limit, which blocks no task for long. Removes the guarantee, which `drf` would withhold
 * from all other roles.
 */
const RELAXED = {
  guarantee: null,
  maximum: null,
  maximumPerUser: null,
  tasksMax: null,
  tasksPerUserMax: 12,
} as const;

export function isRelaxed(settings: Readonly<Record<string, unknown>>): boolean {
  return Object.entries(RELAXED).every(([name, value]) => settings[name] === value);
}

/** Sets every field, so that the last command determines all of the role's settings. */
function randomSettings(random: SeededRandom, role: string) {
  // A child's guarantee must not exceed its parent's maximum.
  const guarantees = role.includes('/') ? ['cpus=1,mem=512', '50%'] : ['cpus=3,mem=2G', '25%'];
  const maxima = ['cpus=3,mem=3G', 'cpus=6', '50%'];
  return {
    weight: random.pick([null, 0.5, 2, 10]),
    guarantee: random.pick([null, ...guarantees]),
    // The external framework uses the default role and must be offered a whole agent.
    maximum: role === 'default' ? null : random.pick([null, ...maxima]),
    priority: random.pick([null, -1, 5]),
    tasksMax: random.pick([null, null, 0, 2, 5]),
    tasksPerUserMax: random.pick([null, null, 1, 4]),
    maximumPerUser: role === 'default' ? null : random.pick([null, null, 'cpus=3']),
    // No task reaches this limit, but it lets all of them start during the longest drain.
    timeoutSecondsMax: random.pick([null, 3600]),
  };
}
