/** ACCEPT and DECLINE: offers are used for operations, one after the other, and what is left of them returns. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AcceptCall } from '../../../../protocol/frameworks/framework-api.ts';
import type { Operation } from '../../../../protocol/frameworks/operation-api.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { People } from '../../auth/people.ts';
import type { OfferSettings } from '../../options.ts';
import type { Ledger } from '../../scheduling/ledger/ledger.ts';
import type { Volumes } from '../../volumes/volumes.ts';
import type { OfferProblem } from '../causes.ts';
import type { Framework } from '../framework.ts';
import type { Lending } from '../offers/lending.ts';
import { type Offer, type Offers, resourcesOf } from '../offers/offers.ts';
import type { Launching } from './launching.ts';
import type { OperationStatuses } from './operation-statuses.ts';
import { invalid, lost, ofGroup, refuseTasks } from './refusals.ts';
import { carryOutReserving, misfitAmong, type Reserving, tasksOf } from './reserving.ts';

export interface AcceptingDeps {
  readonly clock: Clock;
  readonly ledger: Ledger;
  readonly offers: Offers;
  readonly lending: Lending;
  readonly volumes: Volumes;
  readonly people: Pick<People, 'inNameOf'>;
  readonly launching: Launching;
  readonly operations: OperationStatuses;
  readonly settings: Pick<OfferSettings, 'refuseSeconds' | 'refuseSecondsMax'>;
}

/** Stands for an operation whose form a door has refused: it is answered in its turn. */
export interface Malformed {
  readonly type: 'MALFORMED';
  readonly message: string;
  readonly id?: { readonly value: string } | undefined;
  readonly tasks: readonly unknown[];
  readonly isGroup?: boolean;
}

export interface Acceptance extends Pick<AcceptCall['accept'], 'filters'> {
  readonly offer_ids: readonly { readonly value: string }[];
  readonly operations: readonly (Operation | Malformed)[];
  /** As in Mesos the call is never refused: an operation that does not fit is left out, and the others go on. */
  readonly dropsMisfits?: boolean;
}

const NOT_OPEN = 'not all are open offers of this framework, each once, of one agent and role';

export class Accepting {
  private readonly deps: AcceptingDeps;

  constructor(deps: AcceptingDeps) {
    this.deps = deps;
  }

  /** Throws BAD_REQUEST, and then nothing has changed. */
  accept(framework: Framework, acceptance: Acceptance): void {
    const ids = acceptance.offer_ids.map(({ value }) => value);
    const offers = this.deps.offers.find(framework, ids);
    if ('kind' in offers) this.refuseAll(framework, acceptance, offers);
    else this.deps.lending.whileWhole(offers, () => this.use(offers, acceptance));
  }

  decline(framework: Framework, ids: readonly string[], seconds?: number): void {
    for (const id of ids) {
      const offer = this.deps.offers.get(framework, id);
      if (offer !== undefined) this.giveBack(offer, seconds);
    }
  }

  private use(offers: readonly Offer[], acceptance: Acceptance): void {
    const { operations = [], filters, dropsMisfits } = acceptance;
    const misfit = dropsMisfits ? undefined : misfitAmong(this.deps, offers, operations);
    if (misfit !== undefined) throw notValid(misfit.field, misfit.problem);
    const offer = this.deps.offers.unite(offers);
    for (const operation of operations) this.carryOut(offer, operation);
    this.giveBack(offer, filters?.refuse_seconds);
  }

  private carryOut(offer: Offer, operation: Operation | Malformed): void {
    const { launching, operations, clock } = this.deps;
    switch (operation.type) {
      case 'LAUNCH':
        for (const info of operation.launch.task_infos) launching.launch(offer, [info]);
        return;
      case 'LAUNCH_GROUP':
        launching.launch(offer, tasksOf(operation), operation.launch_group);
        return;
      case 'MALFORMED': {
        const { tasks, isGroup, message, id } = operation;
        const refusal = isGroup ? ofGroup(invalid(message)) : invalid(message);
        refuseTasks(offer.framework, tasks, refusal, clock.wallMs());
        operations.failed(offer.framework, id, message);
        return;
      }
      default:
        this.reserve(offer, operation);
    }
  }

  private reserve(offer: Offer, operation: Reserving): void {
    const { operations } = this.deps;
    const misfit = misfitAmong(this.deps, [offer], [operation]);
    const problem = misfit?.problem ?? operations.problemOf(offer.framework, operation);
    if (problem === undefined)
      operations.finished(offer, operation.id, carryOutReserving(this.deps, offer, operation));
    else operations.failed(offer.framework, operation.id, problem, misfit?.cause);
  }

  private refuseAll(
    framework: Framework,
    { offer_ids, operations = [], dropsMisfits }: Acceptance,
    problem: OfferProblem,
  ): void {
    const tasks = operations.flatMap(tasksOf);
    if (!dropsMisfits && tasks.length === 0 && operations.length > 0)
      throw notValid('accept.offer_ids', NOT_OPEN);
    const message = `accept.offer_ids: ${NOT_OPEN}: one was used or rescinded`;
    for (const operation of operations)
      if ('id' in operation) this.deps.operations.failed(framework, operation.id, message, problem);
    const refusal = lost('REASON_INVALID_OFFERS', message, problem);
    refuseTasks(framework, tasks, refusal, this.deps.clock.wallMs());
    // Those that are good are used up all the same.
    for (const { value } of offer_ids) {
      const offer = this.deps.offers.get(framework, value);
      if (offer !== undefined) this.deps.offers.close(offer);
    }
  }

  private giveBack(offer: Offer, seconds = -1): void {
    const { framework, agentId, role } = offer;
    const resources = resourcesOf(offer);
    this.deps.offers.close(offer);
    // What answers a request may be in any role: only in its own it is offered more than it asks for.
    if (framework.isBundled || !framework.roles.includes(role)) return;
    const { refuseSeconds, refuseSecondsMax } = this.deps.settings;
    const wanted = seconds >= 0 ? Math.min(seconds, refuseSecondsMax) : refuseSeconds;
    framework.filters.refuse(role, agentId, resources, wanted);
  }
}

function notValid(field: string, problem: string): MesozooError {
  return new MesozooError('BAD_REQUEST', `the field "${field}" is not valid: ${problem}`);
}
