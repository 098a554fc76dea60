/** Builds the actor list for a moment: grouped by kind, counted, filtered and sorted. */

import { isLeading } from './format.ts';
import { type Actor, type History, isEnded, type Moment, type Step } from './history.ts';

export interface ActorRow {
  readonly row: 'actor';
  readonly actor: Actor;
  readonly step: Step;
  readonly leads: boolean;
  readonly ended: boolean;
}

export interface GroupRow {
  readonly row: 'group';
  readonly kind: string;
  readonly shown: number;
  readonly total: number;
  readonly live: number;
  /** The first visible actors, which "open all" opens. */
  readonly sessionIds: readonly string[];
}

export type ListRow = ActorRow | GroupRow;

export interface ActorList {
  readonly rows: readonly ListRow[];
  readonly shown: number;
  readonly total: number;
}

/** Display order. Unknown kinds come last. */
const kindOrder = [
  'coordinator',
  'quiescence',
  'master',
  'retention',
  'receiver',
  'agent',
  'agent-status',
  'framework',
  'service',
  'deployment',
  'instance',
  'move',
  'launch',
  'task',
  'attempt',
  'health',
  'executor',
  'delivery',
  'session',
  'contender',
  'host',
  'child',
];
/** These kinds have many actors, of which the newest matter most. */
const newestFirst = new Set(['launch', 'task', 'attempt', 'instance']);
/** More charts side by side would be unreadable. */
export const openAtOnceMax = 6;

export function listActors(
  history: History,
  moment: Moment | undefined,
  filter: string,
): ActorList {
  const terms = filter.toLowerCase().split(/\s+/).filter(Boolean);
  const groups = new Map<string, { rows: ActorRow[]; total: number; live: number }>();
  let total = 0;
  for (const actor of history.actors.values()) {
    const step = history.stepAt(actor, moment);
    if (step === undefined) continue;
    let group = groups.get(actor.kind);
    if (group === undefined) {
      group = { rows: [], total: 0, live: 0 };
      groups.set(actor.kind, group);
    }
    const ended = isEnded(step);
    total += 1;
    group.total += 1;
    if (!ended) group.live += 1;
    if (terms.length === 0 || matches(actor, step, terms))
      group.rows.push({
        row: 'actor',
        actor,
        step,
        ended,
        leads: !ended && isLeading(step.toText),
      });
  }
  const rows: ListRow[] = [];
  let shown = 0;
  for (const kind of [...groups.keys()].sort(byKind)) {
    const group = groups.get(kind)!;
    if (group.rows.length === 0) continue;
    group.rows.sort(newestFirst.has(kind) ? newestLivingFirst : byName);
    shown += group.rows.length;
    rows.push({
      row: 'group',
      kind,
      shown: group.rows.length,
      total: group.total,
      live: group.live,
      sessionIds: group.rows.slice(0, openAtOnceMax + 1).map((row) => row.actor.sessionId),
    });
    // Spreading thousands of rows as arguments would exceed the engine's limit.
    for (const row of group.rows) rows.push(row);
  }
  return { rows, shown, total };
}

function matches(actor: Actor, step: Step, terms: readonly string[]): boolean {
  const text = `${actor.kind} ${actor.id} ${actor.name} ${step.toText}`.toLowerCase();
  return terms.every((term) => text.includes(term));
}

function byKind(one: string, other: string): number {
  const rank = (kind: string) =>
    kindOrder.includes(kind) ? kindOrder.indexOf(kind) : kindOrder.length;
  return rank(one) - rank(other) || compareNames(one, other);
}

/** Sorts by name only, so that rows do not move when the leader changes. */
function byName(one: ActorRow, other: ActorRow): number {
  return compareNames(one.actor.id, other.actor.id);
}

function newestLivingFirst(one: ActorRow, other: ActorRow): number {
  return Number(one.ended) - Number(other.ended) || other.actor.arrival - one.actor.arrival;
}

const names = new Intl.Collator('en', { numeric: true });
const compareNames = (one: string, other: string) => names.compare(one, other);
