/**
 * Evaluates a request's placement constraints against an agent, regardless of free resources.
 *
 * The master adds two kinds itself. `permission` keeps the image of an owner who may not use Docker
 * to the agents that run as that owner's account. `prerequisite` avoids the agents that lack
 * something that the task needs, such as a mounted directory; `equals` is its key.
 */

import { mayRunImage } from '#protocol/auth/image-permission.ts';
import {
  type Constraint,
  compileMatcher,
  EVERYWHERE,
  LISTED_HOST,
  type PlacementConstraint,
} from '#protocol/resources/constraints.ts';
import {
  countGpusOfModels,
  GPU_ATTRIBUTE,
  listGpuModels,
  matchesGpuType,
} from '#protocol/resources/gpu-models.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { OpenAgent, ResourcePool } from '../ledger/ledger.ts';
import type { Spread } from '../ledger/totals.ts';

/** Allows at most `atMost` tasks of a kind on all agents that share a value of `attribute`. */
export interface SpreadRule {
  readonly attribute: string;
  readonly atMost: number;
  /** The rule holds while a task of this group runs. */
  readonly group?: string | undefined;
}

interface Rule {
  readonly constraint: PlacementConstraint;
  /** `model` is one of the agent's detected GPU models, and stands for its attribute `gpu`. */
  readonly holds: (agent: OpenAgent, model?: string) => boolean;
}

export class Constraints {
  /** The rules that depend on where other tasks of the kind run. */
  readonly spread: readonly SpreadRule[];
  private readonly rules: readonly Rule[];
  private readonly namesGpu: boolean;

  constructor(constraints: readonly PlacementConstraint[], kind?: string) {
    this.rules = constraints.map((constraint) => ({
      constraint,
      holds: compileConstraint(constraint),
    }));
    this.namesGpu = constraints.some((one) =>
      [one, ...(one.or ?? [])].some(({ attribute }) => attribute === GPU_ATTRIBUTE),
    );
    this.spread = constraints.flatMap(({ attribute, unique, atMost }) => {
      const most = unique ? 1 : atMost;
      if (attribute === undefined || most === undefined) return [];
      return [{ attribute, atMost: most, ...(attribute === EVERYWHERE && { group: kind }) }];
    });
  }

  allow(agent: OpenAgent): boolean {
    return this.allowModel(agent, this.findModel(agent));
  }

  /** Whether the request may run on the agent with a GPU of this model. */
  allowModel(agent: OpenAgent, model: string | undefined): boolean {
    for (const { holds } of this.rules) if (!holds(agent, model)) return false;
    return true;
  }

  /** Counts the GPUs that the request may use among some of the agent's resources. */
  countGpus(agent: OpenAgent, resources: Resources): number {
    const models = listGpuModels(agent.attributes);
    return countGpusOfModels(resources, models, (model) => this.allowModel(agent, model));
  }

  /**
   * Returns the first spread rule that a task on this agent would violate, given the tasks of its
   * kind in `near`. An agent that has not reregistered has unknown attributes and is assumed to
   * match.
   */
  findViolatedSpread(
    agent: OpenAgent,
    near: ReadonlyMap<ResourcePool, number>,
  ): SpreadRule | undefined {
    return this.spread.find((rule) => countNear(agent, near, rule) >= rule.atMost);
  }

  /** Returns the first constraint that the agent violates. */
  findViolated(agent: OpenAgent): PlacementConstraint | undefined {
    const model = this.findModel(agent);
    return this.rules.find(({ holds }) => !holds(agent, model))?.constraint;
  }

  /** Returns the agent's GPU model that violates the fewest constraints, if that matters. */
  private findModel(agent: OpenAgent): string | undefined {
    if (!this.namesGpu) return undefined;
    const countViolated = (model: string) =>
      this.rules.filter(({ holds }) => !holds(agent, model)).length;
    return listGpuModels(agent.attributes).sort((a, b) => countViolated(a) - countViolated(b))[0];
  }
}

export function countNear(
  agent: OpenAgent,
  near: ReadonlyMap<ResourcePool, number> & Pick<Spread, 'groups'>,
  { attribute, group }: SpreadRule,
): number {
  // A group is the elements of one singleton array. Once one of them runs, the others may too.
  if (group !== undefined && near.groups?.has(group)) return 0;
  const value = getAttribute(agent, attribute);
  let count = 0;
  for (const [{ lastKnown }, tasks] of near)
    if (lastKnown === undefined || getAttribute(lastKnown, attribute) === value) count += tasks;
  return count;
}

export function getAttribute(agent: OpenAgent, name: string): string | undefined {
  if (name === 'hostname' || name === LISTED_HOST) return agent.hostname;
  if (name === 'agentId') return agent.agentId;
  if (name === EVERYWHERE) return '';
  return Object.hasOwn(agent.attributes, name) ? agent.attributes[name] : undefined;
}

function compileConstraint(constraint: PlacementConstraint): Rule['holds'] {
  const { equals, not, in: among, like, exists, unique, atMost } = constraint;
  if (constraint.requirement === 'permission')
    return (agent) =>
      mayRunImage({ mayUseDocker: false, account: constraint.account }, agent.account);
  if (constraint.requirement === 'prerequisite') return (agent) => !agent.avoided?.has(equals!);
  const isLike = like === undefined ? undefined : compileMatcher(like);
  const values = among && new Set(among);
  const needsValue = unique === true || atMost !== undefined;
  const accepts = (value: string | undefined) =>
    (exists === undefined || (value !== undefined) === exists) &&
    (equals === undefined || value === equals) &&
    (not === undefined || value !== not) &&
    (values === undefined || (value !== undefined && values.has(value))) &&
    (isLike === undefined || (value !== undefined && isLike(value))) &&
    (!needsValue || value !== undefined);
  const acceptsModel = (model: string) =>
    exists !== false &&
    (equals === undefined || matchesGpuType(model, equals)) &&
    (not === undefined || !matchesGpuType(model, not)) &&
    (among === undefined || among.some((type) => matchesGpuType(model, type))) &&
    (isLike === undefined || isLike(model));
  const { attribute, or = [] } = constraint;
  // A constraint may name a host by its machine's hostname, both to select it and to exclude it.
  const findNamedAlias = ({ alias }: OpenAgent) => {
    if (alias === undefined || attribute !== 'hostname') return undefined;
    return alias === equals || alias === not || values?.has(alias) || isLike?.(alias)
      ? alias
      : undefined;
  };
  const holds: Rule['holds'] = (agent, model) =>
    model !== undefined && attribute === GPU_ATTRIBUTE
      ? acceptsModel(model)
      : accepts(findNamedAlias(agent) ?? getAttribute(agent, attribute));
  if (or.length === 0) return holds;
  const alternatives = [holds, ...or.map((one) => compileConstraint({ ...one, exists: true }))];
  return (agent, model) => alternatives.some((one) => one(agent, model));
}

/** Explains why the agent violates the constraint. */
export function explainViolation(constraint: PlacementConstraint, agent: OpenAgent): string {
  if (constraint.requirement === 'permission') return constraint.because;
  const { attribute, because, or } = constraint;
  if (because !== undefined) return because;
  if (or !== undefined) {
    const others = or.map((one) => formatConstraint({ ...one, exists: !one.equals || undefined }));
    return `the task requires that ${[formatConstraint(constraint), ...others].join(' or ')}`;
  }
  if (getAttribute(agent, attribute) === undefined) return `it has no attribute ${attribute}`;
  return `the task requires that ${formatConstraint(constraint)}`;
}

function formatConstraint(constraint: Constraint): string {
  const { attribute, equals, not, in: among, like, exists, unique, atMost } = constraint;
  const clauses: string[] = [];
  if (equals !== undefined) clauses.push(`is ${equals}`);
  if (not !== undefined) clauses.push(`is not ${not}`);
  if (among !== undefined) clauses.push(`is one of ${among.join(', ')}`);
  if (like !== undefined) clauses.push(`is like ${like}`);
  if (exists !== undefined) clauses.push(exists ? 'exists' : 'does not exist');
  if (unique === true) clauses.push('is unique among tasks of this name');
  if (atMost !== undefined) clauses.push(`is shared by at most ${atMost} tasks of this name`);
  return `${attribute} ${clauses.join(' and ')}`;
}
