/** What a framework wants to be offered at all: by its offer constraints, and by the least that its `offer_filters` name. */

import { roleNamed } from '../../../../protocol/cluster/role-names.ts';
import { matcherOf } from '../../../../protocol/frameworks/constraints.ts';
import type { FrameworkInfo } from '../../../../protocol/frameworks/framework-info.ts';
import type {
  AttributeConstraint,
  OfferConstraints,
} from '../../../../protocol/frameworks/offer-constraints.ts';
import type { Resources } from '../../../../protocol/resources/resources.ts';
import { type IsWorthOffering, worthOffering } from '../../scheduling/allocator/least-offer.ts';
import type { OpenAgent } from '../../scheduling/ledger/ledger.ts';

type Machine = Pick<OpenAgent, 'hostname' | 'attributes'>;
type Test = (agent: Machine) => boolean;

export class Wishes {
  readonly constraints: OfferConstraints | undefined;
  /** Both by role. */
  private readonly suits = new Map<string, Test>();
  private readonly isEnough = new Map<string, IsWorthOffering>();

  constructor({ offer_filters = {} }: FrameworkInfo, constraints?: OfferConstraints) {
    this.constraints = constraints;
    for (const [role, { groups }] of Object.entries(constraints?.role_constraints ?? {})) {
      const tests = groups.map((group) => group.attribute_constraints.map(testOf));
      const suits: Test = (agent) => tests.some((all) => all.every((test) => test(agent)));
      this.suits.set(roleNamed(role), remembered(suits));
    }
    for (const [role, { min_allocatable_resources: least }] of Object.entries(offer_filters)) {
      const amounts = least?.quantities.map(({ quantities }) =>
        Object.fromEntries(Object.entries(quantities).map(([name, { value }]) => [name, value])),
      );
      if (amounts?.length) this.isEnough.set(roleNamed(role), worthOffering(amounts));
    }
  }

  exclude(role: string, agent: Machine | undefined, resources: Resources): boolean {
    if (agent !== undefined && this.suits.get(role)?.(agent) === false) return true;
    return this.isEnough.get(role)?.(resources) === false;
  }
}

/** An agent that changes is described by a new object. */
function remembered(test: Test): Test {
  const results = new WeakMap<Machine, boolean>();
  return (agent) => {
    if (!results.has(agent)) results.set(agent, test(agent));
    return results.get(agent)!;
  };
}

function testOf({ selector, predicate }: AttributeConstraint): Test {
  const holds = holdsFor(predicate);
  const { pseudoattribute_type: pseudo, attribute_name: name = pseudo!.toLowerCase() } = selector;
  if (pseudo === 'HOSTNAME') return ({ hostname }) => holds(hostname);
  return ({ attributes }) => holds(Object.hasOwn(attributes, name) ? attributes[name] : undefined);
}

/** Those with `not` hold where there is no value. */
function holdsFor(predicate: AttributeConstraint['predicate']) {
  const { exists, text_equals, text_not_equals, text_matches, text_not_matches } = predicate;
  const text = text_equals ?? text_not_equals;
  const pattern = text_matches ?? text_not_matches;
  const matches = pattern
    ? matcherOf(pattern.regex)
    : (value: string) => text === undefined || value === text.value;
  const isPositive = (exists ?? text_equals ?? text_matches) !== undefined;
  return (value: string | undefined) => (value !== undefined && matches(value)) === isPositive;
}
