/** Who goes before a request, as things stand. */
import { isBefore, isLess, type Policy } from '../policies/contract.ts';
import type { WaitingRequest } from './contract.ts';
import type { Group, RequestLine, RequestTurn } from './request-line.ts';

const NAMED_MAX = 5;

export interface Ahead {
  readonly count: number;
  /** The foremost few, in their order; of those that want the same in one line, only the first. */
  readonly first: readonly WaitingRequest[];
}

export function goesBefore(policy: Policy, a: RequestTurn, b: RequestTurn): boolean {
  const [ofA, ofB] = [a.group.line.account, b.group.line.account];
  return ofA === ofB ? policy.isEarlier(a, b) : isBefore(policy, [ofA, a], [ofB, b]);
}

/**
 * Where a policy compares roles, each one that is served changes their order: of another line only its next one is sure to
 * go before. Costs what there is of waiting requests.
 */
export function aheadOf(
  turn: RequestTurn,
  policy: Policy,
  lines: Iterable<RequestLine>,
  standsInLine: (group: Group) => boolean,
): Ahead {
  const own = turn.group.line;
  const rank = policy.rankLine(own.account, turn);
  const inOrder = (a: RequestTurn, b: RequestTurn) => (goesBefore(policy, a, b) ? -1 : 1);
  const heads: RequestTurn[] = [];
  let count = 0;
  for (const line of lines) {
    const ofLine = [...line.groups.values()]
      .filter((group) => goesBefore(policy, group.first!, turn))
      .filter((group) => group === turn.group || standsInLine(group))
      .map((group) => group.first!)
      .sort(inOrder);
    if (line !== own && policy.rankRole !== undefined) {
      count += Math.min(1, ofLine.length);
      heads.push(...ofLine.slice(0, 1));
      continue;
    }
    heads.push(...ofLine.slice(0, NAMED_MAX));
    const isAhead = (other: RequestTurn) =>
      line === own
        ? policy.isEarlier(other, turn)
        : isLess(policy.rankLine(line.account, other), rank);
    for (const { group } of ofLine) for (const other of group.turns()) if (isAhead(other)) count++;
  }
  const first = heads.sort(inOrder).slice(0, NAMED_MAX);
  return { count, first: first.map(({ request }) => request) };
}
