/** A framework's offer constraints, and the minimum offer size in its `offer_filters`. */

import type { FrameworkInfo } from '#protocol/frameworks/framework-info.ts';
import type {
  AttributeConstraint,
  OfferConstraints,
} from '#protocol/frameworks/offer-constraints.ts';
import { compileMatcher } from '#protocol/resources/constraints.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import type { OpenAgent } from '../scheduling/ledger/ledger.ts';
import {
  compileMinAllocatable,
  type IsAllocatable,
} from '../scheduling/placement/min-allocatable.ts';

type AgentDescription = Pick<OpenAgent, 'machineName' | 'attributes'>;
type Test = (agent: AgentDescription) => boolean;

export class OfferConstraintMatcher {
  readonly constraints: OfferConstraints | undefined;
  /** Both maps are keyed by role. */
  private readonly suits = new Map<string, Test>();
  private readonly isEnough = new Map<string, IsAllocatable>();

  constructor({ offer_filters = {} }: FrameworkInfo, constraints?: OfferConstraints) {
    this.constraints = constraints;
    for (const [role, { groups }] of Object.entries(constraints?.role_constraints ?? {})) {
      const tests = groups.map((group) => group.attribute_constraints.map(compileConstraint));
      const suits: Test = (agent) => tests.some((all) => all.every((test) => test(agent)));
      this.suits.set(normalizeRole(role), memoize(suits));
    }
    for (const [role, { min_allocatable_resources: least }] of Object.entries(offer_filters)) {
      const amounts = least?.quantities.map(({ quantities }) =>
        Object.fromEntries(Object.entries(quantities).map(([name, { value }]) => [name, value])),
      );
      if (amounts?.length) this.isEnough.set(normalizeRole(role), compileMinAllocatable(amounts));
    }
  }

  excludes(role: string, agent: AgentDescription | undefined, resources: Resources): boolean {
    if (agent !== undefined && this.suits.get(role)?.(agent) === false) return true;
    return this.isEnough.get(role)?.(resources) === false;
  }
}

/** Memoizes by object identity: a changed agent has a new description object. */
function memoize(test: Test): Test {
  const results = new WeakMap<AgentDescription, boolean>();
  return (agent) => {
    if (!results.has(agent)) results.set(agent, test(agent));
    return results.get(agent)!;
  };
}

function compileConstraint({ selector, predicate }: AttributeConstraint): Test {
  const holds = compilePredicate(predicate);
  const { pseudoattribute_type: pseudo, attribute_name: name = pseudo!.toLowerCase() } = selector;
  // A framework knows an agent by the hostname in its offers, which is the machine's.
  if (pseudo === 'HOSTNAME') return ({ machineName }) => holds(machineName);
  return ({ attributes }) => holds(Object.hasOwn(attributes, name) ? attributes[name] : undefined);
}

/** Negated predicates hold for a missing attribute. */
function compilePredicate(predicate: AttributeConstraint['predicate']) {
  const { exists, text_equals, text_not_equals, text_matches, text_not_matches } = predicate;
  const text = text_equals ?? text_not_equals;
  const pattern = text_matches ?? text_not_matches;
  const matches = pattern
    ? compileMatcher(pattern.regex)
    : (value: string) => text === undefined || value === text.value;
  const isPositive = (exists ?? text_equals ?? text_matches) !== undefined;
  return (value: string | undefined) => (value !== undefined && matches(value)) === isPositive;
}
