/**
 * The door of the leading master on NATS: offers the endpoints, says who asks, checks what comes in once, and answers in
 * the form of the question. An answer leaves when everything before it is decided (see writes.ts), so nobody is told what the tree
 * may still forget.
 */

import { LOCAL_USER, originIn, textOfToken } from '../../../protocol/auth/owners.ts';
import { decode, encode, type Form, formOf } from '../../../protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '../../../protocol/core/errors.ts';
import type { Epoch } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { problemOf } from '../../../protocol/core/problem.ts';
import { isInbox, queues, subjectsOf } from '../../../protocol/nats/subjects.ts';
import type { Delivery, Logger, Subscription, Transport } from '../../ports/actor.ts';
import { type Caller, demand } from '../../shared/auth/caller.ts';
import type { Route } from '../../shared/scheduler/bundled.ts';
import type { Audit } from '../auth/audit.ts';
import { deedOf, refusedDeedOf } from '../auth/deeds.ts';
import type { People } from '../auth/people.ts';

/** Where an answer goes. */
interface Waiter {
  readonly reply: string;
  readonly form: Form;
}

export interface NatsDoorDeps {
  readonly cluster: string;
  readonly epoch: Epoch;
  readonly people: Pick<People, 'callerOf'>;
  readonly audit: Pick<Audit, 'note'>;
  readonly transport: Transport;
  readonly log: Logger;
  readonly afterwards: (effect: () => void) => void;
  /** False while another master may lead: that one gets the request too and answers it. */
  readonly mayServe: () => boolean;
  readonly routes: readonly Route[];
}

export class NatsDoor {
  private readonly deps: NatsDoorDeps;
  private endpoints: Subscription[] = [];
  /** Asked and not answered. */
  private readonly open = new Set<Waiter>();
  /** Endpoints that get only what NATS has sent to them already. */
  private draining = 0;
  private isLeaving = false;

  constructor(deps: NatsDoorDeps) {
    this.deps = deps;
  }

  offer(): void {
    if (this.isLeaving) return;
    this.endpoints = this.deps.routes.map((route) =>
      this.deps.transport.serve(
        {
          service: route.service,
          name: route.name,
          subject: route.subject,
          queue: queues.leadingMaster(this.deps.epoch),
          description: route.description,
          schema: route.schema,
        },
        (delivery) => this.receive(route, LOCAL_USER, delivery),
      ),
    );
    this.endpoints.push(this.offerToOwners());
  }

  withdraw(): void {
    for (const endpoint of this.endpoints) endpoint.unsubscribe();
    this.endpoints = [];
  }

  /** Takes nothing new for good. What NATS has handed to this queue nobody else gets: it is still carried out. */
  leave(): void {
    this.isLeaving = true;
    for (const endpoint of this.endpoints) {
      this.draining += 1;
      endpoint.drain(() => {
        this.draining -= 1;
        if (this.draining === 0) for (const route of this.deps.routes) route.drained?.();
      });
    }
    this.endpoints = [];
  }

  /** Everything that it has taken is answered. */
  get isIdle(): boolean {
    return this.open.size === 0 && this.draining === 0;
  }

  /** The leadership is over: what was asked may or may not have been done. */
  end(): void {
    this.withdraw();
    const error = new MesozooError(
      'CONNECTION_LOST',
      'the master was deposed before the outcome was known: ask the new leader',
    );
    for (const waiter of this.open) this.publishError(waiter, error.toBody());
    this.open.clear();
  }

  /** One subscription for all: the server's permissions see to it that the subject names who has published. */
  private offerToOwners(): Subscription {
    const { cluster, epoch, routes, transport } = this.deps;
    const byName = new Map(routes.map((route) => [this.nameOf(route), route]));
    const tokenAt = `${cluster}.as.`.length;
    const receive = (delivery: Delivery) => {
      const { subject } = delivery;
      const tokenEnd = subject.indexOf('.', tokenAt);
      const route = byName.get(subject.slice(tokenEnd + 1));
      this.receive(route, textOfToken(subject.slice(tokenAt, tokenEnd)), delivery);
    };
    const queue = queues.leadingMaster(epoch);
    return transport.subscribe(subjectsOf(cluster, '*').requests(), receive, { queue });
  }

  /** `task.submit`. */
  private nameOf({ subject }: Route): string {
    return subject.slice(this.deps.cluster.length + 1);
  }

  private receive(route: Route | undefined, owner: string, delivery: Delivery): void {
    const { reply } = delivery;
    // Silence: a refusal, however definite, could overtake the answer of the one that carries the request out.
    if (!this.deps.mayServe()) return;
    if (reply !== undefined && !isInbox(reply)) {
      this.deps.log.warn('reply subject is no inbox', { subject: delivery.subject, reply });
      return;
    }
    let form = formOf(delivery.payload);
    let input: Record<string, unknown> = {};
    let request: unknown;
    let caller: Caller | undefined;
    try {
      const origin = originIn(reply);
      caller = this.deps.people.callerOf(owner, origin === undefined ? 'NATS' : `NATS ${origin}`);
      if (route === undefined)
        throw new MesozooError('BAD_REQUEST', `no request has the subject ${delivery.subject}`);
      refuseAbove(route.bytesMax, delivery);
      route.admitCaller?.(reply);
      ({ form, value: input } = decode(delivery.payload));
      if (route.bytesMaxOf !== undefined) refuseAbove(route.bytesMaxOf(input), delivery);
      route.admit?.(input, reply);
      request = check(route, input);
      if (this.open.size >= limits.operationsWaiting) throw new MesozooError('TOO_MANY_REQUESTS');
    } catch (error) {
      // Nothing was read of what is being decided: need not wait for it.
      if (!(error instanceof MesozooError)) throw error;
      if (reply !== undefined) this.publishError({ reply, form }, error.toBody());
      else if (caller !== undefined) route?.refused?.(input, error, caller);
      return;
    }
    this.handle(route, caller, input, request, reply === undefined ? undefined : { reply, form });
  }

  private handle(
    route: Route,
    caller: Caller,
    input: Record<string, unknown>,
    request: unknown,
    waiter: Waiter | undefined,
  ): void {
    if (waiter !== undefined) this.open.add(waiter);
    const { audit } = this.deps;
    const answer = (value: unknown) => {
      const deed = deedOf(this.nameOf(route), request, value);
      if (deed !== undefined) audit.note(caller, deed);
      this.respond(waiter, value);
    };
    const respond = Object.assign(answer, { form: waiter?.form ?? 'json' });
    const refuse = (error: MesozooError) => {
      if (error.code === 'NOT_ALLOWED')
        audit.note(caller, refusedDeedOf(this.nameOf(route), request, error.message));
      this.deps.afterwards(() => {
        if (waiter === undefined) route.refused?.(input, error, caller);
        else if (this.open.delete(waiter)) this.publishError(waiter, error.toBody());
      });
    };
    try {
      if (route.isForOperators) demand(caller, 'operate');
      route.handle(request as never, respond, refuse, caller);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      refuse(error);
    }
  }

  private respond(waiter: Waiter | undefined, value: unknown): void {
    if (waiter === undefined) return;
    // Encoded now: what is told is the state of this moment, not that of the moment when it leaves.
    const bytes = encode(value, waiter.form);
    if (bytes.length > this.deps.transport.maxPayloadBytes) {
      this.publishError(
        waiter,
        new MesozooError(
          'PAYLOAD_TOO_LARGE',
          'the answer is larger than a message: ask for less',
        ).toBody(),
      );
      this.open.delete(waiter);
      return;
    }
    this.deps.afterwards(() => {
      if (!this.open.delete(waiter)) return;
      this.deps.transport.publish(waiter.reply, bytes);
    });
  }

  private publishError({ reply, form }: Waiter, error: ErrorBody): void {
    this.deps.transport.publish(reply, encode({ error }, form), { error });
  }
}

function refuseAbove(bytesMax: number, { payload }: Delivery): void {
  if (payload.length > bytesMax)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the request has ${payload.length} bytes; the limit is ${bytesMax}`,
    );
}

function check(route: Route, input: Record<string, unknown>): unknown {
  const result = route.schema.safeParse(input);
  if (!result.success) throw problemOf(result.error, input);
  return result.data;
}
