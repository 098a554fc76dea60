/** All agents as people look at them: searched, counted, and drawn as columns. */
import type { z } from 'zod';
import type { AgentState } from '../../../../protocol/agents/agent-api.ts';
import type {
  AgentCounts,
  AgentLine,
  Column,
  Fill,
  OverviewReplies,
  overviewRequests,
} from '../../../../protocol/cluster/overview-api.ts';
import { agentStates } from '../../../../protocol/cluster/overview-api.ts';
import type { AgentId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import {
  add,
  amountsOf,
  ofAmounts,
  quantitiesOf,
  subtract,
  type Tally,
} from '../../../../protocol/resources/quantities.ts';
import type { Kernel } from '../../leadership/kernel.ts';

type Search = z.output<typeof overviewRequests.search>;
type Deps = Pick<Kernel, 'agents' | 'agentKeeper' | 'clock'>;

/** Lines are shared for so long for each agent: however many look at a large cluster, it costs a few hundredths of the time. */
const SHARED_MS_PER_AGENT = 0.2;

export class AgentLines {
  private readonly deps: Deps;
  private last: { readonly untilMs: number; readonly lines: readonly AgentLine[] } | undefined;

  constructor(deps: Deps) {
    this.deps = deps;
  }

  /** By name, `agent-2` before `agent-10`. */
  all(): readonly AgentLine[] {
    const { clock, agentKeeper } = this.deps;
    const nowMs = clock.monotonicMs();
    if (this.last !== undefined && nowMs < this.last.untilMs) return this.last.lines;
    const lines = [...agentKeeper.ids()]
      .map((id) => ({
        id,
        place: id.replace(/(?<=-)\d+(?=-|$)/, (number) => number.padStart(9, '0')),
      }))
      .sort((a, b) => (a.place < b.place ? -1 : 1))
      .map(({ id }) => this.lineOf(id));
    this.last = { lines, untilMs: nowMs + Math.floor(lines.length * SHARED_MS_PER_AGENT) };
    return lines;
  }

  search({ search, agentId, states, sort, offset, limit }: Search): OverviewReplies['search'] {
    const words = search.toLowerCase().match(/\S+/g) ?? [];
    const named = (agentId === undefined ? this.all() : this.one(agentId as AgentId)).filter(
      (line) => words.length === 0 || hasAll(line, words),
    );
    const found = named.filter(({ state }) => states?.includes(state) ?? true);
    if (sort !== 'name') found.sort((a, b) => weightOf(b, sort) - weightOf(a, sort));
    return {
      counts: countsOf(named),
      found: found.length,
      agents: found.slice(offset, offset + limit),
    };
  }

  private one(id: AgentId): readonly AgentLine[] {
    return this.deps.agentKeeper.ids().has(id) ? [this.lineOf(id)] : [];
  }

  private lineOf(id: AgentId): AgentLine {
    const { agents, agentKeeper, clock } = this.deps;
    const agent = agents.get(id);
    const { total, available, ...entry } = agentKeeper.entry(id, agent);
    const whole = total === undefined ? {} : quantitiesOf(total);
    const held = { ...whole };
    if (available !== undefined) subtract(held, quantitiesOf(available));
    const isSilent = entry.state === 'unreachable';
    const wallOf = (monotonicMs = 0) =>
      monotonicMs > 0 && Number.isFinite(monotonicMs)
        ? Math.round(clock.wallMs() - clock.monotonicMs() + monotonicMs)
        : undefined;
    return Object.assign(entry, {
      total: amountsOf(whole),
      held: amountsOf(held),
      used: isSilent || agent === undefined ? {} : agent.used,
      registeredAtMs: agent?.registeredAtMs || undefined,
      silence: isSilent
        ? { sinceMs: wallOf(agent?.heardAtMs), untilMs: wallOf(agent?.removeAtMs) }
        : undefined,
    });
  }
}

export function countsOf(lines: readonly AgentLine[]): AgentCounts {
  const counts: Partial<Record<AgentState, number>> = {};
  for (const { state } of lines) counts[state] = (counts[state] ?? 0) + 1;
  return counts;
}

export function fillOf(lines: readonly AgentLine[]): Fill {
  const reachable = lines.filter(({ state }) => state !== 'unreachable');
  const sum = (kind: keyof Fill) => {
    const tally: Tally = {};
    for (const line of reachable) add(tally, line[kind]);
    return amountsOf(ofAmounts(tally));
  };
  return { total: sum('total'), held: sum('held'), used: sum('used') };
}

export function columnsOf(lines: readonly AgentLine[], name: string): readonly (Column | null)[] {
  const partsOf = (line: AgentLine) => ({
    held: partOf(line, 'held', name),
    used: partOf(line, 'used', name),
  });
  if (lines.length <= limits.overviewColumns)
    return lines.map((line) =>
      line.total[name] ? { agentId: line.agentId, state: line.state, ...partsOf(line) } : null,
    );
  const sorted = lines
    .filter(({ total, state }) => total[name] && state !== 'unreachable')
    .map(partsOf)
    .sort((a, b) => b.held - a.held || b.used - a.used);
  const length = Math.min(sorted.length, limits.overviewColumns);
  return Array.from(
    { length },
    (_, at) => sorted[Math.floor(((at + 0.5) * sorted.length) / length)]!,
  );
}

function partOf(line: AgentLine, kind: 'held' | 'used', name: string): number {
  const total = line.total[name];
  return total ? Math.min(1, Math.round(((line[kind][name] ?? 0) / total) * 1000) / 1000) : 0;
}

function weightOf(line: AgentLine, sort: Search['sort']): number {
  if (sort === 'state') return -agentStates.indexOf(line.state);
  return sort === 'tasks' ? line.attempts : partOf(line, 'held', sort);
}

function hasAll({ agentId, hostname, attributes }: AgentLine, words: readonly string[]): boolean {
  const pairs = Object.entries(attributes).map(([name, value]) => `${name}=${value}`);
  const text = `${agentId} ${hostname} ${pairs.join(' ')}`.toLowerCase();
  return words.every((word) => text.includes(word));
}
