/** What needs a look: sentences, the worst first, each with the one place where something can be done about it. */
import { agentNameOf } from '../../../protocol/agents/agent-ids.ts';
import type { Overview } from '../../../protocol/cluster/overview-api.ts';
import type { SearchReply, TaskLine } from '../../../protocol/tasks/task-search.ts';
import { stateWords } from '../agents/agent.ts';
import { hrefOf } from '../frame/address.ts';
import { clock } from '../parts/time.ts';
import { count, partOf, plural, resources } from '../parts/words.ts';
import { type Members, spareWords } from '../quorum/members.ts';
import { owedTo, type RolesNow } from '../roles/shares.ts';

export interface Trouble {
  readonly mark: 'fail' | 'warn';
  readonly title: string;
  readonly text: string;
  readonly sinceMs?: number | undefined;
  readonly action?: readonly [label: string, href: string];
}

/** Each may be missing: the others are told all the same. */
export interface Sights {
  readonly overview?: Overview | undefined;
  readonly members?: Members | undefined;
  readonly roles?: RolesNow | undefined;
  /** Of `failedWords`. */
  readonly failed?: SearchReply | undefined;
  /** Of tasks that are stuck, and of elements that have failed. */
  readonly named: readonly TaskLine[];
  readonly nowMs: number;
}

export const failedWords = 'state:failed since:1h';
const HOUR_MS = 3_600_000;
/** Of one kind. */
const TOLD_MAX = 3;

export function troublesOf({
  overview,
  members,
  roles,
  failed,
  named,
  nowMs,
}: Sights): readonly Trouble[] {
  const all = [
    ...(members ? ofCoords(members) : []),
    ...(overview ? ofAgents(overview, nowMs) : []),
    ...(failed ? ofFailures(failed, named) : []),
    ...(roles ? ofRoles(roles) : []),
    ...(overview ? ofWaiting(overview, named) : []),
  ];
  return [
    ...all.filter(({ mark }) => mark === 'fail'),
    ...all.filter(({ mark }) => mark === 'warn'),
  ];
}

export function knownLines(reply: SearchReply | undefined): readonly TaskLine[] {
  return reply?.lines.filter((line): line is TaskLine => !('forgotten' in line)) ?? [];
}

function ofCoords(members: Members): readonly Trouble[] {
  const silent = members.members.filter(({ said }) => !said).map(({ id }) => `coord-${id}`);
  if (silent.length === 0) return [];
  const title = `${silent.join(', ')} ${silent.length === 1 ? 'is' : 'are'} silent`;
  const mark = members.spare > 0 ? 'warn' : 'fail';
  return [{ mark, title, text: spareWords(members), action: ['See quorum', hrefOf('quorum')] }];
}

function ofAgents(
  { agents, unusual, vanished, warnings }: Overview,
  nowMs: number,
): readonly Trouble[] {
  const troubles: Trouble[] = [];
  const { unreachable = 0, active = 0, registering = 0 } = agents;
  if (active + registering === 0)
    troubles.push({
      mark: 'fail',
      title: 'No agent serves',
      text: 'Tasks wait until one is started, comes back or is undrained.',
      action: ['See agents', hrefOf('agents')],
    });
  if (unreachable > TOLD_MAX)
    troubles.push({
      mark: 'fail',
      title: `${count(unreachable)} agents are silent`,
      text: 'So many at once: it may be the network.',
      action: ['See agents', hrefOf('agents', '', { state: 'unreachable' })],
    });
  for (const line of unusual) {
    const isSilent = line.state === 'unreachable';
    if (isSilent && unreachable > TOLD_MAX) continue;
    troubles.push({
      mark: isSilent ? 'fail' : 'warn',
      title: `${agentNameOf(line.agentId)} ${isSilent ? 'is silent' : 'drains'}`,
      text: `${line.hostname ? `On ${line.hostname}` : 'Not heard by this leader'}${stateWords(line)}`,
      sinceMs: (isSilent ? line.silence : line.drain)?.sinceMs,
      action: ['Look inside', hrefOf('agents', line.agentId)],
    });
  }
  for (const { agentId, hostname, heardAtMs } of vanished
    .filter((one) => nowMs - one.heardAtMs < HOUR_MS)
    .slice(-TOLD_MAX))
    troubles.push({
      mark: 'warn',
      title: `${agentNameOf(agentId)} was given up`,
      sinceMs: heardAtMs,
      text: `Nothing was heard from ${hostname} after ${clock(heardAtMs)}. It serves again when it comes back.`,
      action: ['Its tasks', hrefOf('tasks', '', { q: `agent:${agentId}` })],
    });
  for (const text of warnings)
    troubles.push({ mark: 'warn', title: 'The leading master warns', text });
  return troubles;
}

/** Those of one name together. */
function ofFailures(reply: SearchReply, named: readonly TaskLine[]): readonly Trouble[] {
  const groups = [...Map.groupBy(knownLines(reply), ({ name }) => name).values()]
    .map((all) => ({
      last: all[0]!,
      failed: all.reduce((sum, { array }) => sum + (array?.found ?? 1), 0),
    }))
    .sort((a, b) => b.failed - a.failed)
    .slice(0, TOLD_MAX);
  const rest = reply.found - groups.reduce((sum, { failed }) => sum + failed, 0);
  const troubles = groups.map(({ last, failed }): Trouble => {
    const isOne = failed === 1 && last.array === undefined;
    const one = last.array ? named.find(({ arrayId }) => arrayId === last.taskId) : last;
    const words = `${failedWords} ${last.array ? `id:${last.taskId}` : last.name}`;
    return {
      mark: failed === 1 ? 'warn' : 'fail',
      title: isOne
        ? `${last.name} has failed`
        : `${last.name}: ${plural(failed, 'task')} failed this hour`,
      text: `Owner ${last.owner}, role ${last.role}${one?.what ? `${isOne ? '' : '. The last'}: ${one.what}` : ''}.`,
      sinceMs: one?.endedAtMs,
      action: isOne
        ? ['See task', hrefOf('task', last.taskId)]
        : ['See tasks', hrefOf('tasks', '', { q: words })],
    };
  });
  if (rest <= 0) return troubles;
  const action = ['See all', hrefOf('tasks', '', { q: failedWords })] as const;
  return [
    ...troubles,
    { mark: 'warn', title: `${plural(rest, 'more task')} failed this hour`, text: '', action },
  ];
}

function ofRoles({ roles, policy }: RolesNow): readonly Trouble[] {
  const owed = roles.filter((role) => owedTo(role, policy)).slice(0, TOLD_MAX);
  return owed.map((view) => {
    const { role, held, guaranteed } = view;
    const waiting = view.tasksWaiting ?? view.waiting;
    const name = owedTo(view, policy)!;
    return {
      mark: 'warn',
      title: `${role} has less than its guarantee`,
      text: `${partOf(name, held[name] ?? 0, guaranteed[name]!)}, while ${count(waiting)} of its tasks ${waiting === 1 ? 'waits' : 'wait'}.`,
      action: ['See role', hrefOf('roles', '', { role })],
    };
  });
}

function ofWaiting({ stuck, absent }: Overview, named: readonly TaskLine[]): readonly Trouble[] {
  const nameOf = (id: string) =>
    named.find(({ taskId }) => taskId === id || id.startsWith(`${taskId}_`))?.name ?? id;
  return [
    ...stuck.map(
      ({ taskId, frameworkId, count: alike, ...one }): Trouble => ({
        mark: 'warn',
        title: `${taskId ? nameOf(taskId) : `A request of ${frameworkId}`}${alike > 1 ? ` and ${count(alike - 1)} like it` : ''} cannot run`,
        text: `No agent that serves could take it, even if it were empty. It asks for ${resources(one.resources)}.`,
        action: taskId
          ? ['See why', hrefOf('task', taskId)]
          : ['See it', hrefOf('frameworks', frameworkId)],
      }),
    ),
    ...absent.map(
      ({ frameworkId, name, tasks }): Trouble => ({
        mark: 'warn',
        title: `The framework ${name} is not connected`,
        text: `It has ${plural(tasks, 'task')}, and nobody looks after them.`,
        action: ['See it', hrefOf('frameworks', frameworkId)],
      }),
    ),
  ];
}
