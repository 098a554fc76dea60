/** Whether an agent is one that a request may run on, whatever room it has. */
import {
  type Constraint,
  EVERYWHERE,
  matcherOf,
} from '../../../../protocol/frameworks/constraints.ts';
import type { AgentBooks, OpenAgent } from '../ledger/ledger.ts';

/** So many of a kind on all agents together that have the same value. */
export interface SpreadRule {
  readonly attribute: string;
  readonly atMost: number;
}

interface Rule {
  readonly constraint: Constraint;
  readonly holds: (value: string | undefined) => boolean;
}

export class Constraints {
  /** Those that depend on where others of the kind run. */
  readonly spread: readonly SpreadRule[];
  private readonly rules: readonly Rule[];

  constructor(constraints: readonly Constraint[]) {
    this.rules = constraints.map((constraint) => ({ constraint, holds: meaningOf(constraint) }));
    this.spread = constraints.flatMap(({ attribute, unique, atMost }) => {
      const most = unique ? 1 : atMost;
      return most === undefined ? [] : [{ attribute, atMost: most }];
    });
  }

  allow(agent: OpenAgent): boolean {
    for (const { constraint, holds } of this.rules)
      if (!holds(attributeOf(agent, constraint.attribute))) return false;
    return true;
  }

  /**
   * The first rule by which others of its kind, which run on `near`, are too near to that agent. Of an agent that has not
   * come back to a new leader nobody knows where it is: it may be near.
   */
  crowded(agent: OpenAgent, near: ReadonlyMap<AgentBooks, number>): SpreadRule | undefined {
    return this.spread.find((rule) => countNear(agent, near, rule) >= rule.atMost);
  }

  /** The first that does not hold there. */
  broken(agent: OpenAgent): Constraint | undefined {
    return this.rules.find(
      ({ constraint, holds }) => !holds(attributeOf(agent, constraint.attribute)),
    )?.constraint;
  }
}

export function countNear(
  agent: OpenAgent,
  near: ReadonlyMap<AgentBooks, number>,
  { attribute }: SpreadRule,
): number {
  const value = attributeOf(agent, attribute);
  let count = 0;
  for (const [{ known }, tasks] of near)
    if (known === undefined || attributeOf(known, attribute) === value) count += tasks;
  return count;
}

export function attributeOf(agent: OpenAgent, name: string): string | undefined {
  if (name === 'hostname') return agent.hostname;
  if (name === 'agentId') return agent.agentId;
  if (name === EVERYWHERE) return '';
  return Object.hasOwn(agent.attributes, name) ? agent.attributes[name] : undefined;
}

function meaningOf(constraint: Constraint): Rule['holds'] {
  const { equals, not, in: among, like, exists, unique, atMost } = constraint;
  const isLike = like === undefined ? undefined : matcherOf(like);
  const values = among && new Set(among);
  const needsValue = unique === true || atMost !== undefined;
  return (value) =>
    (exists === undefined || (value !== undefined) === exists) &&
    (equals === undefined || value === equals) &&
    (not === undefined || value !== not) &&
    (values === undefined || (value !== undefined && values.has(value))) &&
    (isLike === undefined || (value !== undefined && isLike(value))) &&
    (!needsValue || value !== undefined);
}

/** Of a constraint that does not hold on that agent. */
export function whyBroken(constraint: Constraint, agent: OpenAgent): string {
  const { attribute, because } = constraint;
  if (because !== undefined) return because;
  if (attributeOf(agent, attribute) === undefined) return `it has no attribute ${attribute}`;
  return `the task asks that ${wordsOf(constraint)}`;
}

/** In words, as a person would say it. */
function wordsOf(constraint: Constraint): string {
  const { attribute, equals, not, in: among, like, exists, unique, atMost } = constraint;
  const words: string[] = [];
  if (equals !== undefined) words.push(`is ${equals}`);
  if (not !== undefined) words.push(`is not ${not}`);
  if (among !== undefined) words.push(`is one of ${among.join(', ')}`);
  if (like !== undefined) words.push(`is like ${like}`);
  if (exists !== undefined) words.push(exists ? 'is there' : 'is not there');
  if (unique === true) words.push('is that of no other such task');
  if (atMost !== undefined) words.push(`is that of fewer than ${atMost} such tasks`);
  return `${attribute} ${words.join(' and ')}`;
}
