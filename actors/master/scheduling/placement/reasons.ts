/** Why a request cannot run on an agent: each reason in words, and by how much it is missed. */

import { canRunAs } from '../../../../protocol/auth/accounts.ts';
import { EVERYWHERE } from '../../../../protocol/frameworks/constraints.ts';
import {
  amountOf,
  countPorts,
  ownNames,
  type Resources,
  scalarNames,
} from '../../../../protocol/resources/resources.ts';
import { bookedOn } from '../../../../protocol/resources/unnamed.ts';
import type { WaitingRequest } from '../allocator/contract.ts';
import { type AgentBooks, attemptsPerAgentMax, type Ledger } from '../ledger/ledger.ts';
import { Constraints, whyBroken } from './constraints.ts';

export interface Lack {
  /** What is lacking, without the agent's own numbers: many agents share it. */
  readonly reason: string;
  readonly words: string;
  /** As a part of what is wanted; 1 where there is no more or less. */
  readonly missing: number;
}

type Wants = Pick<
  WaitingRequest,
  'resources' | 'unnamed' | 'account' | 'constraints' | 'kind' | 'exclusive'
>;

/** With this the reason begins where others of its kind keep it away. */
export const TOO_NEAR = 'too near to others';

/** And with this where the agent cannot become the account. */
export const OTHER_ACCOUNT = 'not allowed: it runs neither as';

/** For one request, agent after agent. */
export function lacksOf(
  wants: Wants,
  ledger: Pick<Ledger, 'ofKind'>,
): (books: AgentBooks) => readonly Lack[] {
  const constraints = new Constraints(wants.constraints);
  const near = wants.kind === undefined ? undefined : ledger.ofKind(wants.kind);
  const names = [...scalarNames, 'ports', ...ownNames(wants.resources)];
  return ({ agent, free, attempts, holdings }) => {
    if (agent === undefined) return [];
    const lacks: Lack[] = [];
    const broken = constraints.broken(agent);
    if (broken !== undefined) {
      const words = `not allowed: ${whyBroken(broken, agent)}`;
      lacks.push({ reason: words, words, missing: 1 });
    }
    if (!canRunAs(agent.account, wants.account)) {
      const words = `${OTHER_ACCOUNT} ${wants.account} nor as root`;
      lacks.push({ reason: words, words, missing: 1 });
    }
    const crowded = near && constraints.crowded(agent, near);
    if (crowded !== undefined) {
      const where = crowded.attribute === EVERYWHERE ? 'at a time' : `on one ${crowded.attribute}`;
      const words = `${TOO_NEAR}: ${crowded.atMost} of its name may run ${where}`;
      lacks.push({ reason: words, words, missing: 1 });
    }
    const booked = bookedOn(agent.total, wants);
    for (const name of names) {
      const wanted = amountOf(booked, name);
      const [total, left] = [countOf(agent.total, name), countOf(free, name)];
      if (left >= wanted) continue;
      // Memory that comes with the cpus is no reason of its own while those are lacking.
      if (name === 'mem' && wants.unnamed?.mem && free.cpus < booked.cpus) continue;
      const taken = agent.taken === undefined ? 0 : countOf(agent.taken, name);
      const outside = taken === 0 ? '' : `, ${taken} taken by programs outside the cluster`;
      const isTooSmall = total + taken < wanted;
      lacks.push({
        reason: isTooSmall ? `too few ${name} in total` : `too few ${name} free`,
        words: isTooSmall
          ? `${name}: ${wanted} wanted, ${total + taken} in total`
          : `${name}: ${wanted} wanted, ${left} available${outside}`,
        missing: (wanted - (isTooSmall ? total : left)) / wanted,
      });
    }
    if (wants.exclusive === true && holdings.size > 0)
      lacks.push({
        reason: 'not empty',
        words: 'not empty: the task wants it for itself',
        missing: 1,
      });
    if (attempts >= attemptsPerAgentMax)
      lacks.push({
        reason: 'too many attempts',
        words: `attempts: it has ${attempts}, and is given ${attemptsPerAgentMax} at the most`,
        missing: 1,
      });
    return lacks;
  };
}

function countOf(resources: Resources, name: string): number {
  return name === 'ports' ? countPorts(resources.ports) : amountOf(resources, name);
}
