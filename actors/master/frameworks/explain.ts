/** Says why a request waits, or what the master knows of a launched task beyond its state. */
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { RequestId } from '../../../protocol/core/ids.ts';
import type { CallReplies, FrameworkCall } from '../../../protocol/frameworks/framework-api.ts';
import { MISSING_DIRECTORY } from '../../shared/scheduler/bundled.ts';
import type { Agents } from '../agents/agents.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { BoundMet } from '../scheduling/allocator/bounds.ts';
import type { WaitingRequest } from '../scheduling/allocator/contract.ts';
import type { AgentBooks, Ledger } from '../scheduling/ledger/ledger.ts';
import { ALONE } from '../scheduling/placement/gang.ts';
import { type Lack, lacksOf, OTHER_ACCOUNT, TOO_NEAR } from '../scheduling/placement/reasons.ts';
import { requestIdOf } from './calls/calls.ts';
import type { Framework } from './framework.ts';

type Asked = Extract<FrameworkCall, { type: 'EXPLAIN' }>['explain'];
type Explanation = CallReplies['EXPLAIN'];

export interface ExplainDeps {
  readonly agents: Agents;
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  /** Whether the agents that are there have had time to register with this leader. */
  readonly isSettled: () => boolean;
}

/** Of each request the nearest ones are told, so that the answer fits a message. */
const AGENTS_TOLD = 20;
const HOSTS_TOLD = 5;
const KEPT = 'kept for one that goes first';
const BUT_DIRECTORY = ' that has the directory in which it was submitted (--no-cwd does without)';
const MORE_ROOM = 'the end of tasks that run, asking for less, or more agents';

export class Explain {
  private readonly deps: ExplainDeps;

  constructor(deps: ExplainDeps) {
    this.deps = deps;
  }

  /** Throws NO_REQUEST, NO_TASK. */
  answer(framework: Framework, { request_id, task_id, without_place }: Asked): Explanation {
    if (request_id !== undefined) {
      const requestId = requestIdOf(framework, request_id);
      const request = this.deps.allocator.waiting(requestId);
      if (request === undefined)
        throw new MesozooError('NO_REQUEST', `no request ${request_id} waits for resources`);
      return without_place
        ? this.explainCause(requestId, request)
        : this.explainRequest(requestId, request);
    }
    if (task_id !== undefined) return this.explainTask(framework, task_id.value);
    throw new MesozooError('BAD_REQUEST', 'give either request_id or task_id');
  }

  /** As if the request waited, and nothing is kept of it. */
  plan(request: WaitingRequest): Explanation {
    const { allocator } = this.deps;
    allocator.requestWaits(request);
    const { requestId } = request;
    const { explanation, room } = allocator.atTurnOf(requestId, () => ({
      explanation: this.explainRequest(requestId, request),
      room: allocator.roomFor(requestId),
    }));
    allocator.requestLeaves(requestId);
    const mayPass = !allocator.isStrict || explanation.ahead === 0;
    if (explanation.waitingFor !== 'turn' || room === undefined || !mayPass) return explanation;
    const { agentId, hostname } = room[0]!.agent!;
    const hosts = [...new Set(room.map(({ agent }) => agent!.hostname))];
    const others = hosts.length > HOSTS_TOLD ? ` and ${hosts.length - HOSTS_TOLD} more` : '';
    const agent = room.length === 1 ? ` (agent ${agentId})` : '';
    return {
      why: `it would run now, on ${hosts.slice(0, HOSTS_TOLD).join(', ')}${others}${agent}`,
      would_run_on: { agentId, hostname },
    };
  }

  private explainTask(framework: Framework, taskId: string): Explanation {
    const launch = framework.launches.get(taskId);
    if (launch === undefined) throw new MesozooError('NO_TASK', `there is no task ${taskId}`);
    const { agentId, chart } = launch;
    if (chart.region === 'active' && this.deps.agents.get(agentId)?.standing === 'awaited')
      return {
        why: `the leader has changed, and agent ${agentId} has not registered again yet`,
        waitingFor: 'agent',
      };
    return {};
  }

  private explainRequest(id: RequestId, request: WaitingRequest): Explanation {
    const { count, first } = this.deps.allocator.ahead(id);
    return {
      ...this.explainCause(id, request, count),
      ahead: count,
      ...(count > 0 && { before: first.map(({ requestId, role }) => ({ id: requestId, role })) }),
    };
  }

  private explainCause(id: RequestId, request: WaitingRequest, ahead?: number): Explanation {
    const bound = this.deps.allocator.boundOfRequest(id);
    return bound === undefined ? this.explainRoom(id, request, ahead) : explainBound(bound);
  }

  /** What each agent that takes tasks lacks for it. */
  private lookAtAgents(id: RequestId, request: WaitingRequest): readonly Seen[] {
    const { allocator, ledger } = this.deps;
    const { keptFor, keptAgents } = allocator;
    const kept: Lack = { reason: KEPT, words: `kept for ${keptFor}`, missing: 0 };
    const lacksOn = lacksOf(request, ledger);
    return Array.from(ledger.openAgents(), (books) => {
      const lacks = lacksOn(books);
      const isKept = lacks.length === 0 && keptFor !== id && keptAgents.has(books);
      return { books, lacks: isKept ? [kept] : lacks };
    });
  }

  private explainRoom(id: RequestId, request: WaitingRequest, ahead?: number): Explanation {
    const { allocator, agents } = this.deps;
    const place = (sign: string) => (ahead === undefined ? '' : `${sign} ${ahead} ahead of it`);
    const seen = this.lookAtAgents(id, request);
    const agentsDrained = agents.countDrained();
    if (seen.length === 0)
      return {
        why: agentsDrained > 0 ? 'all agents are drained or away' : 'no agent is registered',
        waitingFor: 'agents',
        remedy: agentsDrained > 0 ? 'undrain an agent, or start one' : 'start an agent',
      };
    const { parts } = request.gang ?? ALONE;
    const possible = request.gang === undefined ? parts : allocator.countPossible(id);
    const never = possible < parts && this.deps.isSettled();
    const common = {
      ...summaryOf(seen),
      ...(agentsDrained > 0 && { agentsDrained }),
      ...(never && { never }),
    };
    const isShort = (test: (lack: Lack) => boolean) => seen.every((one) => one.lacks.some(test));
    if (isShort(({ reason }) => reason.startsWith(OTHER_ACCOUNT)))
      return {
        why: `no agent can run tasks as the account ${request.account}`,
        waitingFor: 'agents',
        remedy: `an agent that runs as ${request.account}, or as root`,
        ...common,
      };
    if (isShort(({ reason }) => reason.startsWith('not allowed')))
      return {
        why: `its constraints hold for no agent${seen.some(lacksOnlyDirectory) ? BUT_DIRECTORY : ''}`,
        waitingFor: 'constraints',
        remedy: 'other constraints, or an agent for which they hold',
        ...common,
      };
    if (isShort(({ reason }) => reason.startsWith('not allowed') || reason.startsWith(TOO_NEAR)))
      return {
        why: 'others of its name run on all agents that its constraints allow, or too near to them',
        remedy: 'the end of one of them, or an agent elsewhere',
        waitingFor: 'constraints',
        ...common,
      };
    if (isShort(({ reason }) => /^not allowed| in total$/.test(reason)))
      return {
        why: 'it asks for more than any agent has: it waits until an agent that is large enough comes',
        remedy: 'ask for less, or start a larger agent',
        waitingFor: 'resources',
        ...common,
      };
    const withRoom = seen.filter((one) => one.lacks.length === 0).length;
    if (request.gang !== undefined && allocator.roomFor(id) === undefined) {
      const why = never
        ? `the agents that there are could run ${possible} parts of this size at the same time, not ${parts}`
        : `its ${parts} parts must start at the same time, and ${withRoom} of ${seen.length} agents have room for one${place(';')}`;
      const remedy = possible < parts ? 'fewer or smaller parts, or more agents' : MORE_ROOM;
      return { why, remedy, waitingFor: 'resources', ...common };
    }
    if (withRoom > 0 || seen.some(({ lacks }) => lacks[0]?.reason === KEPT))
      return {
        why: `others go first${place(':')}`,
        waitingFor: 'turn',
        remedy: `the start of those before it, or ${allocator.isStrict ? 'a policy that is not strict' : 'room on another agent'}`,
        ...common,
      };
    const nearest = common.agents[0];
    return {
      why: `no agent has enough room at the moment${place(';')}; the nearest is ${nearest?.hostname} (${nearest?.lacks.join(', ')})`,
      remedy: MORE_ROOM,
      waitingFor: 'resources',
      ...common,
    };
  }
}

function explainBound({ role, words, setting, isTooLarge }: BoundMet): Explanation {
  const otherwise = isTooLarge ? 'another role: waiting does not help' : 'the end of its tasks';
  return {
    why: `role ${role} has ${words}`,
    waitingFor: 'bound',
    remedy:
      setting === 'guarantee'
        ? `a smaller "guarantee" of role ${role}, more room, or the policy capacity, which lends it`
        : `a greater "${setting}" of role ${role}, or ${otherwise}`,
  };
}

interface Seen {
  readonly books: AgentBooks;
  readonly lacks: readonly Lack[];
}

/** The nearest agents, and for each reason how many it rules out. */
function summaryOf(seen: readonly Seen[]) {
  const counts = new Map<string, number>();
  for (const { lacks } of seen)
    for (const { reason } of lacks) counts.set(reason, (counts.get(reason) ?? 0) + 1);
  const distance = ({ lacks }: Seen) => lacks.reduce((sum, { missing }) => sum + missing, 0);
  const nearest = seen
    .map((one) => ({ one, far: distance(one) }))
    .sort((a, b) => a.far - b.far)
    .slice(0, AGENTS_TOLD);
  return {
    agents: nearest.map(({ one: { books, lacks } }) => ({
      agentId: books.agentId,
      hostname: books.agent!.hostname,
      lacks: lacks.map(({ words }) => words),
    })),
    ruledOut: [...counts]
      .sort((a, b) => b[1] - a[1])
      .slice(0, AGENTS_TOLD)
      .map(([reason, agents]) => ({ reason, agents })),
    agentsSeen: seen.length,
  };
}

/** As a new machine does that shares no files with the submitter's. */
function lacksOnlyDirectory({ lacks }: { readonly lacks: readonly Lack[] }): boolean {
  const refusals = lacks.filter(({ reason }) => reason.startsWith('not allowed'));
  return refusals.length > 0 && refusals.every(({ reason }) => reason.includes(MISSING_DIRECTORY));
}
