/** Summary rows of all agents, for searching, counting and the overview chart. */
import type { z } from 'zod';
import type { AgentState } from '#protocol/cluster/agent-api.ts';
import { sumLending } from '#protocol/cluster/lending.ts';
import type {
  AgentCounts,
  AgentRow,
  Column,
  OverviewReplies,
  overviewRequests,
  ResourceSummary,
} from '#protocol/cluster/overview-api.ts';
import { agentStates } from '#protocol/cluster/overview-api.ts';
import type { Amounts } from '#protocol/cluster/role-api.ts';
import { type AgentId, getAgentName } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  add,
  fromAmounts,
  subtract,
  type Tally,
  toAmounts,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import { getLastWaitEndMs } from '../../agents/unreachable-wait.ts';
import type { Kernel } from '../../kernel/kernel.ts';

type Search = z.output<typeof overviewRequests.search>;
type Deps = Pick<Kernel, 'agents' | 'agentController' | 'clock' | 'timing' | 'ledger'>;

/**
 * Rows are cached this long per agent, which keeps their cost to a few percent of the master's time
 * however many clients poll.
 */
const CACHE_MS_PER_AGENT = 0.2;

export class AgentRowCache {
  private readonly deps: Deps;
  private cached: { readonly untilMs: number; readonly rows: readonly AgentRow[] } | undefined;

  constructor(deps: Deps) {
    this.deps = deps;
  }

  /** Sorted by id in natural order: `agent-2` before `agent-10`. */
  all(): readonly AgentRow[] {
    const { clock, agentController } = this.deps;
    const nowMs = clock.monotonicMs();
    if (this.cached !== undefined && nowMs < this.cached.untilMs) return this.cached.rows;
    const rows = [...agentController.ids()]
      .map((id) => ({
        id,
        sortKey: id.replace(/(?<=-)\d+(?=-|$)/, (number) => number.padStart(9, '0')),
      }))
      .sort((a, b) => (a.sortKey < b.sortKey ? -1 : 1))
      .map(({ id }) => this.buildRow(id));
    this.cached = { rows, untilMs: nowMs + Math.floor(rows.length * CACHE_MS_PER_AGENT) };
    return rows;
  }

  search({ search, agentId, states, sort, offset, limit }: Search): OverviewReplies['search'] {
    const terms = search.toLowerCase().match(/\S+/g) ?? [];
    const matching = (
      agentId === undefined ? this.all() : this.findById(agentId as AgentId)
    ).filter((row) => terms.length === 0 || matchesAll(row, terms));
    const found = matching.filter(({ state }) => states?.includes(state) ?? true);
    if (sort !== 'name') found.sort((a, b) => getSortWeight(b, sort) - getSortWeight(a, sort));
    return {
      counts: countByState(matching),
      found: found.length,
      agents: found.slice(offset, offset + limit),
    };
  }

  /** Also takes an agent's name, which the agents that it has replaced may share. */
  private findById(id: AgentId): readonly AgentRow[] {
    const ids = this.deps.agentController.ids();
    const found = ids.has(id) ? [id] : [...ids].filter((one) => getAgentName(one) === id);
    return found.map((one) => this.buildRow(one));
  }

  private buildRow(id: AgentId): AgentRow {
    const { agents, agentController, clock } = this.deps;
    // Undefined for an agent that we know only from the host list, a maintenance record or a
    // service that waits for it.
    const agent = agents.get(id);
    const { total, available, withdrawn, ...entry } = agentController.describe(id, agent);
    const capacity: Tally = total === undefined ? {} : toQuantities(total);
    if (withdrawn !== undefined) subtract(capacity, toQuantities(withdrawn));
    const allocated = { ...capacity };
    if (available !== undefined) subtract(allocated, toQuantities(available));
    // An offer can hold memory that is lent, which must not look oversubscribed.
    if (entry.lending !== undefined)
      allocated.mem = Math.max(
        0,
        Math.min(allocated.mem!, capacity.mem! - entry.lending.lent.mem * 1000),
      );
    const isUnreachable = entry.state === 'unreachable';
    const toWallMs = (monotonicMs = 0) =>
      monotonicMs > 0 && Number.isFinite(monotonicMs)
        ? Math.round(clock.wallMs() - clock.monotonicMs() + monotonicMs)
        : undefined;
    return Object.assign(entry, {
      total: toAmounts(capacity),
      allocated: toAmounts(allocated),
      used: isUnreachable || agent === undefined ? {} : agent.used,
      registeredAtMs: agent?.registeredAtMs || undefined,
      activeSinceMs:
        entry.state === 'active' ? Math.max(agent!.sinceMs, agent!.repairedAtMs ?? 0) : undefined,
      unreachable: isUnreachable
        ? {
            sinceMs: toWallMs(agent?.lastSeenAtMs) ?? entry.downSinceMs,
            untilMs: toWallMs(agent && getLastWaitEndMs(this.deps, agent)),
          }
        : undefined,
    });
  }
}

export function countByState(rows: readonly AgentRow[]): AgentCounts {
  const counts: Partial<Record<AgentState, number>> = {};
  for (const { state } of rows) counts[state] = (counts[state] ?? 0) + 1;
  return counts;
}

export function sumResources(rows: readonly AgentRow[]): ResourceSummary {
  const reachable = rows.filter(({ state }) => state !== 'unreachable');
  const sum = (kind: 'total' | 'allocated' | 'used') => {
    const tally: Tally = {};
    for (const row of reachable) add(tally, row[kind]);
    return toAmounts(fromAmounts(tally));
  };
  const lending = sumLending(reachable);
  return { total: sum('total'), allocated: sum('allocated'), used: sum('used'), lending };
}

export function buildColumns(rows: readonly AgentRow[], name: string): readonly (Column | null)[] {
  const toFractions = (row: AgentRow) => ({
    allocated: getFraction(row, row.allocated, name),
    used: getFraction(row, row.used, name),
    ...(row.lending?.lent.cpus && {
      lent: getFraction(row, row.lending.lent, name),
      revocableUsed: getFraction(row, row.lending.used, name),
    }),
  });
  if (rows.length <= limits.overviewColumns)
    return rows.map((row) =>
      row.total[name] ? { agentId: row.agentId, state: row.state, ...toFractions(row) } : null,
    );
  const sorted = rows
    .filter(({ total, state }) => total[name] && state !== 'unreachable')
    .map(toFractions)
    .sort((a, b) => b.allocated - a.allocated || b.used - a.used);
  const length = Math.min(sorted.length, limits.overviewColumns);
  return Array.from(
    { length },
    (_, at) => sorted[Math.floor(((at + 0.5) * sorted.length) / length)]!,
  );
}

function getFraction(row: AgentRow, part: Amounts, name: string): number {
  const total = row.total[name];
  return total ? Math.min(1, Math.round(((part[name] ?? 0) / total) * 1000) / 1000) : 0;
}

function getSortWeight(row: AgentRow, sort: Search['sort']): number {
  if (sort === 'state') return -agentStates.indexOf(row.state);
  return sort === 'tasks' ? row.attempts : getFraction(row, row.allocated, sort);
}

function matchesAll(
  { agentId, hostname, attributes }: AgentRow,
  terms: readonly string[],
): boolean {
  const pairs = Object.entries(attributes).map(([name, value]) => `${name}=${value}`);
  const text = `${agentId} ${hostname} ${pairs.join(' ')}`.toLowerCase();
  return terms.every((term) => text.includes(term));
}
