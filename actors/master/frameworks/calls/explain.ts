/** Handles EXPLAIN: reports why a request is pending, or why a launched task makes no progress. */

import type { Explanation } from '#actors/client/system/launch-host.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { canRunAs } from '#protocol/auth/accounts.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatDuration, formatList } from '#protocol/core/format.ts';
import { type AgentId, getAgentName, type RequestId } from '#protocol/core/ids.ts';
import type { FrameworkCall } from '#protocol/frameworks/framework-api.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { fits } from '#protocol/resources/resources.ts';
import { explainWait } from '../../agents/unreachable-wait.ts';
import type { MasterTiming } from '../../config/options.ts';
import type { Agent } from '../../model/agent.ts';
import type { Framework } from '../../model/framework.ts';
import { qualifyRequestId } from '../../model/framework.ts';
import type { Allocator } from '../../scheduling/allocator/allocator.ts';
import { getClassKey } from '../../scheduling/allocator/equivalence-class.ts';
import type { QuotaViolation } from '../../scheduling/allocator/quota.ts';
import {
  assessDrainingAgents,
  type DrainBackfillDeps,
  type DrainProspect,
} from '../../scheduling/draining/drain-backfill.ts';
import type { ExpectedStart, StartForecast } from '../../scheduling/forecast/start-forecast.ts';
import type { Ledger, ResourcePool } from '../../scheduling/ledger/ledger.ts';
import { explainLending } from '../../scheduling/lending/explain.ts';
import type { LendingPass } from '../../scheduling/lending/lending-pass.ts';
import { explainAbsentAgents } from '../../scheduling/placement/absent-agents.ts';
import { Constraints } from '../../scheduling/placement/constraints.ts';
import { SINGLE_RANK } from '../../scheduling/placement/gang.ts';
import {
  createShortfallFinder,
  explainMissingRuntime,
  type Shortfall,
} from '../../scheduling/placement/reasons.ts';
import type { PendingRequest } from '../../scheduling/placement/request.ts';
import { explainGuarantee } from '../../scheduling/preemption/explain.ts';
import type { AgentRegistry } from '../../state/agent-registry.ts';
import type { HostList } from '../../state/host-list.ts';
import type { LeaderStatus } from '../../state/leader-status.ts';

type ExplainCall = Extract<FrameworkCall, { type: 'EXPLAIN' }>['explain'];

export interface ExplainerDeps extends DrainBackfillDeps {
  readonly clock: Clock;
  readonly timing: MasterTiming;
  readonly agents: AgentRegistry;
  readonly hosts: HostList;
  readonly allocator: Allocator;
  readonly forecast: StartForecast;
  readonly ledger: Ledger;
  readonly leader: LeaderStatus;
  readonly lending: LendingPass;
}

/** Only the closest matches are listed, so that the reply fits in one message. */
const AGENTS_LISTED = 20;
const HOSTS_LISTED = 5;
const HELD_FOR_BACKFILL = 'held for an earlier task (backfill reservation)';
const DIRECTORY_HINT =
  ' that has the directory in which it was submitted (use --source . to send it, or --no-cwd to run without it)';
const CAPACITY_REMEDY = 'wait for running tasks to end, request less, or add agents';

export class Explainer {
  private readonly deps: ExplainerDeps;

  constructor(deps: ExplainerDeps) {
    this.deps = deps;
  }

  /** Throws NO_REQUEST, NO_TASK. */
  explain(framework: Framework, call: ExplainCall): Explanation {
    const { request_id: id, task_id, skip_queue_position } = call;
    if (id !== undefined) {
      const found = this.explainPending(qualifyRequestId(framework, id), skip_queue_position);
      if (found !== undefined) return found;
      throw new MesozooError('NO_REQUEST', `there is no pending request ${id}`);
    }
    if (task_id !== undefined) return this.explainTask(framework, task_id.value);
    throw new MesozooError('BAD_REQUEST', 'give either request_id or task_id');
  }

  explainPending(requestId: RequestId, skipQueuePosition?: boolean): Explanation | undefined {
    const request = this.deps.allocator.getPending(requestId);
    if (request === undefined) return undefined;
    if (skipQueuePosition) return this.explainCause(requestId, request);
    return this.explainRequest(requestId, request, this.deps.forecast.get(requestId));
  }

  /** Dry run: explains the request as if it were pending, and leaves no trace of it. */
  dryRun(request: PendingRequest): Explanation {
    const { allocator } = this.deps;
    allocator.enqueue(request);
    const { requestId } = request;
    const { explanation, placement, start } = allocator.queries.withBackfillBefore(
      requestId,
      () => {
        const start = this.deps.forecast.getUncached(requestId);
        const explanation = this.explainRequest(requestId, request, start);
        const placement =
          allocator.queries.findPlacement(requestId) ??
          assessDrainingAgents(this.deps, allocator.pending.get(requestId)!)?.fit?.pools;
        return { explanation, placement, start };
      },
    );
    allocator.dequeue(requestId);
    const mayPass = !allocator.isStrict || explanation.ahead === 0;
    if (explanation.waitingFor !== 'queue' || placement === undefined || !mayPass)
      return start?.pools.length
        ? { ...explanation, expectedHosts: listHosts(start.pools) }
        : explanation;
    const { agentId, hostname } = placement[0]!.lastKnown!;
    const hosts = listHosts(placement);
    const agent = placement.length === 1 ? ` (agent ${agentId})` : '';
    return {
      summary: `it would run now, on ${formatList(hosts, HOSTS_LISTED)}${agent}`,
      would_run_on: { agentId, hostname },
      expectedHosts: hosts,
    };
  }

  explainTask(framework: Framework, taskId: string): Explanation {
    const launch = framework.launches.get(taskId);
    if (launch === undefined) throw new MesozooError('NO_TASK', `there is no task ${taskId}`);
    const { agentId, chart } = launch;
    const agent = chart.isActive ? this.deps.agents.get(agentId) : undefined;
    if (agent !== undefined && chart.value === 'unreachable')
      return explainWait(this.deps, agent, launch);
    if (agent?.chart.state === 'awaited')
      return {
        summary: `the leader has changed, and agent ${agentId} has not registered again yet`,
        waitingFor: 'agent',
      };
    return {};
  }

  private explainRequest(
    id: RequestId,
    request: PendingRequest,
    start: ExpectedStart | undefined,
  ): Explanation {
    const { count, first } = this.deps.allocator.queries.getQueuePosition(id);
    const cause = this.explainCause(id, request, count);
    const guarantee = cause.waitingFor === 'resources' && this.explainGuarantee(request);
    const { ledger, allocator } = this.deps;
    const lending = explainLending(ledger, this.deps.lending, allocator.pending.get(id)!);
    return {
      ...cause,
      ...(guarantee && { guarantee }),
      ...(lending && { lending }),
      ...this.explainFactors(request),
      ...(start &&
        (Number.isFinite(start.startMs)
          ? { expectedStartMs: start.startMs }
          : { waitsForUnknownEnd: true })),
      ahead: count,
      ...(count > 0 && { before: first.map(({ requestId, role }) => ({ id: requestId, role })) }),
    };
  }

  private explainFactors({ role, user, priority }: PendingRequest): Explanation {
    const { allocator, ledger } = this.deps;
    const shares = ledger.fairShare.listShares(ledger.roles.getOrCreate(role).name);
    const share = shares.find((one) => one.user === user)!;
    return allocator.isStrict || shares.length === 1 ? {} : { factors: { ...share, priority } };
  }

  private explainGuarantee(request: PendingRequest): string | undefined {
    const { allocator, ledger } = this.deps;
    const [role, key] = [ledger.roles.getOrCreate(request.role), getClassKey(request)];
    return explainGuarantee(ledger, allocator.policyName, request, () =>
      allocator.queries
        .listBlockedDemands()
        .find((one) => one.role === role && one.request && getClassKey(one.request) === key),
    );
  }

  explainCause(id: RequestId, request: PendingRequest, ahead?: number): Explanation {
    const { queries, quotas, pending } = this.deps.allocator;
    const violation = queries.explainQuota(id);
    if (violation !== undefined) return explainQuota(violation);
    const absent = this.deps.hosts.listAbsentAgents();
    const cause =
      explainAbsentAgents(request, absent, () => queries.countPossible(id)) ??
      this.explainCapacity(id, request, ahead);
    const entry = pending.get(id)!;
    // A draining agent still starts tasks that end before its deadline. If the request fits on no
    // open agent, we say what the draining ones could do for it.
    const prospect = assessDrainingAgents(this.deps, entry);
    if (prospect === undefined || queries.findPlacement(id) !== undefined) return cause;
    const violationThere = prospect.fit && quotas.explain(entry, prospect.fit.size);
    return violationThere ? explainQuota(violationThere) : explainDrain(cause, request, prospect);
  }

  /** Returns the request's shortfalls on each open agent. */
  private evaluateAgents(request: PendingRequest): readonly EvaluatedAgent[] {
    const { allocator, ledger } = this.deps;
    const findShortfalls = createShortfallFinder(request, ledger, allocator.instances.places);
    const { reservations } = allocator;
    return Array.from(ledger.openAgents(), (pool) => {
      const lacks = findShortfalls(pool);
      const [blocking] = lacks.length === 0 ? reservations.listBlocking(pool, request) : [];
      // A backfill reservation keeps free resources for an earlier request that does not fit yet.
      // We name it only if this request fits on the agent, but not in what the reservation leaves.
      if (blocking === undefined) return { pool, lacks };
      const free = reservations.getAvailable(pool, request);
      if (!request.exclusive && findShortfalls({ ...pool, free }).length === 0)
        return { pool, lacks };
      const description = `held for ${blocking.request.requestId}`;
      return {
        pool,
        lacks: [{ kind: 'backfill', reason: HELD_FOR_BACKFILL, description, missing: 0 }],
      };
    });
  }

  /** Lists the faults of the first few agents that could otherwise run the request. */
  private listFaults(request: PendingRequest): NonNullable<Explanation['faults']> {
    const { agents } = this.deps;
    const couldRun = ({ id, info, chart, fault }: Agent) =>
      chart.value === 'active' &&
      (fault!.scope === 'host' || request.resources.gpus > 0) &&
      canRunAs(info!.account, request.account) &&
      new Constraints(request.constraints).allow({ ...info!, agentId: id }) &&
      fits(info!.total, resolveDefaults(info!.total, request));
    return agents
      .listFaulty()
      .filter(couldRun)
      .slice(0, HOSTS_LISTED)
      .map(({ info, fault }) => ({ hostname: info!.hostname, reason: fault!.reason }));
  }

  private explainCapacity(id: RequestId, request: PendingRequest, ahead?: number): Explanation {
    const { allocator, agents } = this.deps;
    const place = (sign: string) => (ahead ? `${sign} ${ahead} ahead of it` : '');
    const evaluated = this.evaluateAgents(request);
    const agentsDrained = agents.countDrained();
    const isShort = (...kinds: Shortfall['kind'][]) =>
      evaluated.every((one) => one.lacks.some(({ kind }) => kinds.includes(kind)));
    const faults = this.listFaults(request);
    if (faults.length > 0 && isShort('account', 'constraint', 'tooSmall'))
      return {
        summary: 'every agent that could run it fails its health check',
        waitingFor: 'agents',
        remedy: 'repair one of those hosts, or add an agent',
        faults,
      };
    // The master ties a task to one agent, for example to the one that has its volume.
    const tie = request.constraints.find(
      ({ attribute, equals, because }) =>
        attribute === 'agentId' &&
        because !== undefined &&
        agents.get(equals as AgentId)?.chart.context.isDrained,
    );
    if (tie !== undefined) {
      const name = getAgentName(String(tie.equals));
      return {
        summary: `it can run only on ${name}, which is drained; any other agent is ruled out because ${tie.because}`,
        waitingFor: 'agents',
        remedy: `an operator can run "mesozoo agent undrain ${name}"`,
      };
    }
    if (evaluated.length === 0)
      return {
        summary: describeClosedAgents(agentsDrained, agents.listFaulty().length),
        waitingFor: 'agents',
        remedy: agentsDrained > 0 ? 'undrain an agent, or start one' : 'start an agent',
      };
    const { ranks } = request.gang ?? SINGLE_RANK;
    const possible = request.gang === undefined ? ranks : allocator.queries.countPossible(id);
    // "Never" makes the submission of a gang fail. So we do not say it while agents may still be
    // registering with a new leader, or while one is only away or faulty.
    const never =
      possible < ranks &&
      faults.length === 0 &&
      this.deps.leader.isSettled() &&
      agents.areAllActive();
    const common = {
      ...summarize(evaluated),
      ...(agentsDrained > 0 && { agentsDrained }),
      ...(faults.length > 0 && { faults }),
      ...(never && { never }),
    };
    if (isShort('account'))
      return {
        summary: `no agent can run tasks as the account ${request.account}`,
        waitingFor: 'agents',
        remedy: `start an agent that runs as ${request.account} or as root`,
        ...common,
      };
    if (isShort('account', 'constraint'))
      return {
        summary:
          explainMissingRuntime(request, evaluated) ??
          `its constraints hold for no agent${evaluated.some(lacksOnlyDirectory) ? DIRECTORY_HINT : ''}`,
        waitingFor: 'constraints',
        remedy: 'change the constraints, or add an agent that satisfies them',
        ...common,
      };
    if (isShort('account', 'constraint', 'spread'))
      return {
        summary:
          'its spread constraint rules out every allowed agent, because of other tasks with its name',
        remedy: 'wait for one of those tasks to end, or add an agent elsewhere',
        waitingFor: 'constraints',
        ...common,
      };
    if (isShort('account', 'constraint', 'tooSmall'))
      return {
        summary: isShort('tooSmall')
          ? 'it asks for more than any agent has: it waits for a large enough agent'
          : 'it asks for more than any allowed agent has: its directory, account or constraints rule out the larger ones',
        remedy: `ask for less, or ${isShort('tooSmall') ? 'start' : 'let it use'} a larger agent`,
        waitingFor: 'resources',
        tooLarge: true,
        ...common,
      };
    const fitting = evaluated.filter((one) => one.lacks.length === 0).length;
    if (request.gang !== undefined && allocator.queries.findPlacement(id) === undefined) {
      const summary = never
        ? `the current agents could run ${possible} ranks of this size at the same time, not ${ranks}`
        : `its ${ranks} ranks must start at the same time, and ${fitting} of ${evaluated.length} agents have enough free resources for one${place(';')}`;
      const remedy =
        possible < ranks ? 'use fewer or smaller ranks, or add agents' : CAPACITY_REMEDY;
      return { summary, remedy, waitingFor: 'resources', ...common };
    }
    if (fitting > 0 || evaluated.some(({ lacks }) => lacks[0]?.kind === 'backfill'))
      return {
        summary: `others go first${place(':')}`,
        waitingFor: 'queue',
        remedy: `wait for the earlier tasks to start, or ${allocator.isStrict ? 'use a policy that is not strict' : 'give it a time limit that ends before they can start, or add an agent'}`,
        ...common,
      };
    const nearest = common.agents[0];
    return {
      summary: `no agent has enough free resources${place(';')}; the nearest is ${nearest?.hostname} (${nearest?.lacks.join(', ')})`,
      remedy: CAPACITY_REMEDY,
      waitingFor: 'resources',
      ...common,
    };
  }
}

function describeClosedAgents(drained: number, faulty: number): string {
  if (faulty > 0) return 'all agents are unhealthy, drained or away';
  return drained > 0 ? 'all agents are drained or away' : 'no agent is registered';
}

function listHosts(pools: readonly ResourcePool[]): readonly string[] {
  return [...new Set(pools.map(({ lastKnown }) => lastKnown!.hostname))];
}

/** Corrects a cause that has considered only the open agents. */
function explainDrain(
  { never, tooLarge, agentsDrained, ...cause }: Explanation,
  { timeLimitMs = Infinity }: PendingRequest,
  { hostname, leftMs, fit }: DrainProspect,
): Explanation {
  if (fit !== undefined)
    return { summary: 'it fits on a draining agent, and waits for its turn', waitingFor: 'queue' };
  const needsDraining =
    never || tooLarge || cause.waitingFor === 'agents' || cause.waitingFor === 'constraints';
  if (timeLimitMs <= leftMs) {
    if (!needsDraining) return cause;
    const summary = `it could end before the deadline of the drain of ${hostname}, but too few resources are free`;
    return { ...cause, summary, remedy: CAPACITY_REMEDY, waitingFor: 'resources' };
  }
  const rule = `${hostname} is draining, and starts only tasks whose time limit ends within ${formatDuration(leftMs)}`;
  if (!needsDraining) return { ...cause, summary: `${cause.summary}; ${rule}` };
  const remedy = 'give it such a time limit, or wait until the agent is undrained';
  return { ...cause, summary: rule, remedy, waitingFor: 'agents' };
}

function explainQuota({ role, description, setting, isTooLarge }: QuotaViolation): Explanation {
  const otherwise = isTooLarge ? 'another role: waiting does not help' : 'the end of its tasks';
  return {
    summary: `role ${role} has ${description}`,
    waitingFor: 'quota',
    quotaRole: role,
    quotaSetting: setting,
    ...(isTooLarge && setting !== 'guarantee' && { tooLarge: true }),
    remedy:
      setting === 'guarantee'
        ? `a smaller "guarantee" of role ${role}, more agents, or the policy "capacity", which lends unused guarantees`
        : `a greater "${setting}" of role ${role}, or ${otherwise}`,
  };
}

interface EvaluatedAgent {
  readonly pool: ResourcePool;
  readonly lacks: readonly Shortfall[];
}

/** Lists the closest agents, and counts the agents that each reason rules out. */
function summarize(evaluated: readonly EvaluatedAgent[]) {
  const byReason = Map.groupBy(
    evaluated.flatMap(({ lacks }) => lacks),
    ({ reason }) => reason,
  );
  const distance = ({ lacks }: EvaluatedAgent) =>
    lacks.reduce((sum, { missing }) => sum + missing, 0);
  const nearest = evaluated
    .map((one) => ({ one, far: distance(one) }))
    .sort((a, b) => a.far - b.far)
    .slice(0, AGENTS_LISTED);
  return {
    agents: nearest.map(({ one: { pool, lacks } }) => ({
      agentId: pool.agentId,
      hostname: pool.agent!.hostname,
      lacks: lacks.map(({ description }) => description),
    })),
    ruledOut: [...byReason.values()]
      .sort((a, b) => b.length - a.length)
      .slice(0, AGENTS_LISTED)
      .map((group) => {
        const { reason, requirement } = group[0]!;
        return { reason, agents: group.length, ...(requirement && { requirement }) };
      }),
    agentsSeen: evaluated.length,
  };
}

/** Typical of a new host that shares no file system with the submitter. */
function lacksOnlyDirectory({ lacks }: { readonly lacks: readonly Shortfall[] }): boolean {
  const refusals = lacks.filter(({ kind }) => kind === 'account' || kind === 'constraint');
  return refusals.length > 0 && refusals.every(({ requirement }) => requirement === 'directory');
}
