/** What the ledger writes down: the books of each agent, and the holdings in them. */

import type { Account as UnixAccount } from '../../../../protocol/auth/accounts.ts';
import type { AgentId, FrameworkId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { Reservation } from '../../../../protocol/resources/entries.ts';
import {
  change,
  type FullQuantities,
  isNothing,
  quantitiesOf,
  tally,
} from '../../../../protocol/resources/quantities.ts';
import {
  contains,
  isNegative,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../../protocol/resources/resources.ts';
import type { Account } from '../roles/role.ts';

/** An agent also keeps attempts that have ended until they are acknowledged: there must be room for those. */
export const attemptsPerAgentMax = Math.floor(limits.attemptsPerAgent * 0.75);

/** An agent as placement sees it. */
export interface OpenAgent {
  readonly agentId: AgentId;
  readonly hostname: string;
  readonly attributes: Readonly<Record<string, string>>;
  readonly total: Resources;
  /** What it has beside `total`, and programs outside the cluster use. */
  readonly taken?: Resources | undefined;
  readonly account?: UnixAccount | undefined;
}

export interface Holder {
  readonly frameworkId: FrameworkId;
  readonly role: string;
  /** Who has submitted it; '' for what was offered to a framework that takes anything. */
  readonly user: string;
  /** Tasks of one kind may not want to be too near to each other (`unique`, `atMost`). */
  readonly kind?: string | undefined;
  /** Of the request: whoever has less gives back first. */
  readonly priority?: number | undefined;
}

export interface Holding {
  readonly books: AgentBooks;
  readonly account: Account;
  readonly user: string;
  readonly kind: string | undefined;
  readonly resources: Resources;
  readonly quantities: FullQuantities;
  /** Attempts that it stands for: 1, or as many as an offer answers requests; 0 while a framework may take anything. */
  readonly attempts: number;
  readonly priority: number;
  /** Not less than that of what was given before. */
  readonly order: number;
}

/** The books of one agent, or of what is reserved on it for one role. */
export interface AgentBooks {
  readonly agentId: AgentId;
  readonly reservation: Reservation | undefined;
  /** Undefined while it gets nothing: unknown yet, unreachable, or about to stop. */
  readonly agent: OpenAgent | undefined;
  /** As it was when it was last heard of, also while it gets nothing; undefined: not yet under this leader. */
  readonly known: OpenAgent | undefined;
  readonly held: Resources;
  /** Nothing at all where more is held than there is: the agent came back smaller. */
  readonly free: Resources;
  readonly attempts: number;
  readonly holdings: ReadonlySet<Holding>;
}

/** The ledger's own view. */
export type Mutable<Type> = { -readonly [Key in keyof Type]: Type[Key] };
export type OwnBooks = Mutable<AgentBooks> & { readonly holdings: Set<Holding> };
export type OwnHolding = Mutable<Holding>;

/** Nothing where more is held than there is: the agent came back smaller, and gets nothing new until it fits again. */
export function leftOf(total: Resources, held: Resources): Resources {
  const left = subtractResources(total, held);
  return isNegative(left) ? NOTHING : left;
}

/** What is offered and used, and what is free, are the total: for each name, and each port once. */
export function isBalanced({ agent, holdings, held, free, attempts }: AgentBooks): boolean {
  const sum = tally();
  let count = 0;
  for (const holding of holdings) {
    change(sum, holding.quantities, 1);
    count += holding.attempts;
  }
  // Of a port that two hold, the books have one.
  change(sum, quantitiesOf(held), -1);
  return (
    isNothing(sum) &&
    count === attempts &&
    isEqual(free, agent === undefined ? NOTHING : leftOf(agent.total, held))
  );
}

function isEqual(a: Resources, b: Resources): boolean {
  return contains(a, b) && contains(b, a);
}
