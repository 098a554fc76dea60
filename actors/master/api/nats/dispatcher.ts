/**
 * Dispatches NATS requests on the leading master: registers the endpoints, authenticates the
 * caller, validates and authorizes the request, runs its handler and writes the audit log. A reply
 * is sent only after all earlier writes are committed (see persistence/write-batcher.ts), so no
 * client sees state that a failover could lose.
 *
 * Task requests arrive through submissions/ instead, which keeps them across a failover.
 */

import type { Delivery, Ports, Subscription } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { OwnerCounts, SharedLimit, toHolder } from '#actors/shared/auth/shared-limit.ts';
import { publishReply } from '#actors/shared/replies.ts';
import type { RequestContext } from '#actors/shared/scheduler/handlers.ts';
import {
  type DeferredHandler,
  type EndpointHandlers,
  type Handler,
  type RawRequest,
  toDeferred,
} from '#actors/shared/scheduler/handlers.ts';
import { LOCAL_USER, parseOrigin, unescapeToken } from '#protocol/auth/owners.ts';
import { decode, detectFormat, encode, type PayloadFormat } from '#protocol/core/codec.ts';
import { auditFrequent } from '#protocol/core/endpoint.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import type { Epoch } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { rejectReservedKeys } from '#protocol/core/reserved-keys.ts';
import { parseRequest } from '#protocol/core/validation.ts';
import { type MasterEndpoint, masterEndpointList } from '#protocol/nats/endpoints.ts';
import {
  createSubjects,
  isReplySubject,
  queues,
  type ServiceName,
} from '#protocol/nats/subjects.ts';
import type { HoldCause } from '#protocol/tasks/hold-causes.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { AuditLog } from '../../auth/audit-log.ts';
import type { UserStore } from '../../auth/user-store.ts';
import { HeldRequests } from './held-requests.ts';
import { addMessageId, authorize, decodeIfValid, enforceSizeLimit } from './request-checks.ts';

/** The destination and format of a reply. */
interface Waiter {
  readonly reply: string;
  readonly format: PayloadFormat;
}

export interface SubmitReply {
  readonly taskId: string;
  readonly number?: number | undefined;
  readonly state: TaskState;
}
export type SubmitOutcome = { readonly reply: SubmitReply } | { readonly error: ErrorBody };
/** Takes the outcome of a task request in the turn of its changes, in place of an answer. */
type RecordOutcome = (outcome: SubmitOutcome) => void;

/** An endpoint's declaration together with its handler. */
interface Route extends MasterEndpoint, DeferredHandler<unknown, object> {}

/** The NATS service of an endpoint, by the first token of its subject. All others belong to `mesozoo-cluster`. */
const servicesByArea: Readonly<Record<string, ServiceName>> = {
  task: 'mesozoo-tasks',
  cron: 'mesozoo-cron',
  service: 'mesozoo-services',
  framework: 'mesozoo-frameworks',
};

const pendingLimit = new SharedLimit({
  what: 'unanswered requests',
  limit: limits.operationsWaiting,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again later',
});

export interface NatsDispatcherDeps extends Pick<Ports, 'clock' | 'log' | 'transport'> {
  readonly cluster: string;
  readonly epoch: Epoch;
  readonly users: Pick<UserStore, 'authenticate'>;
  readonly audit: Pick<AuditLog, 'record'>;
  readonly afterCommit: (effect: () => void) => void;
  /** False while another master may be the leader. Requests are then held (held-requests.ts). */
  readonly mayServe: () => boolean;
  /** Complete in a master (see `createHandlers`); tests pass a subset. */
  readonly handlers: Partial<EndpointHandlers>;
}

export class NatsDispatcher {
  readonly afterCommit: NatsDispatcherDeps['afterCommit'];
  private readonly deps: NatsDispatcherDeps;
  private readonly routes: readonly Route[];
  private readonly submitRoute: Route | undefined;
  private endpoints: Subscription[] = [];
  /** Requests that have not been answered yet, each with its caller's name. */
  private readonly pending = new Map<Waiter, string>();
  private readonly pendingCounts = new OwnerCounts();
  /** The number of subscriptions that are still draining. */
  private draining = 0;
  private isLeaving = false;
  private isEnded = false;
  readonly held: HeldRequests;

  constructor(deps: NatsDispatcherDeps) {
    this.deps = deps;
    this.afterCommit = deps.afterCommit;
    this.held = new HeldRequests(deps.clock, () => !this.isEnded && deps.mayServe());
    this.routes = masterEndpointList.flatMap((endpoint) => {
      const handler = deps.handlers[endpoint.name] as Handler<unknown, object> | undefined;
      return handler === undefined ? [] : [{ ...endpoint, ...toDeferred(handler) }];
    });
    this.submitRoute = this.routes.find(({ name }) => name === 'task.submit');
  }

  register(): void {
    // The master calls this again when it regains the quorum, which may happen during its shutdown.
    if (this.isLeaving) return;
    this.endpoints = this.routes.map((route) =>
      this.deps.transport.serve(
        {
          ...registrationNames(route),
          subject: createSubjects(this.deps.cluster).endpoint(route.name),
          queue: queues.leadingMaster(this.deps.epoch),
          description: route.description,
          schema: route.request,
        },
        (delivery) => this.receive(route, LOCAL_USER, delivery),
      ),
    );
    this.endpoints.push(this.subscribeForUsers());
  }

  /** Drains the subscriptions, because the requests that are under way need an answer too. */
  unregister(): void {
    for (const endpoint of this.endpoints) endpoint.drain(() => undefined);
    this.endpoints = [];
  }

  /** Serves held requests, if the lease allows it. Called in every turn. */
  serveHeld(): void {
    this.held.serveSome();
  }

  /**
   * Stops accepting requests for shutdown. Requests that NATS has already routed to this queue
   * group are still handled, because no other master receives them.
   */
  leave(): void {
    this.isLeaving = true;
    for (const endpoint of this.endpoints) {
      this.draining += 1;
      endpoint.drain(() => {
        this.draining -= 1;
        if (this.draining === 0) for (const route of this.routes) route.onDrained?.();
      });
    }
    this.endpoints = [];
  }

  /** True when every accepted request has been answered. */
  get isIdle(): boolean {
    return this.pending.size === 0 && this.draining === 0 && this.held.isEmpty;
  }

  /** Ends the leadership. The outcome of each pending request is unknown. */
  end(): void {
    this.unregister();
    this.isEnded = true;
    this.held.end();
    const error = describeLostLeadership();
    for (const waiter of this.pending.keys())
      if (this.removePending(waiter)) this.publishError(waiter, error);
  }

  /** Handles a task request in its turn among the others. Calls `record` once, now or later. */
  submit(request: Delivery, record: RecordOutcome, holdCause?: HoldCause): void {
    const refuse = () => record({ error: new MesozooError('TOO_MANY_REQUESTS').toBody() });
    this.held.add({
      bytes: request.payload.length,
      serve: () =>
        this.serve(this.submitRoute, this.parseOwner(request), request, record, holdCause),
      fail: undefined,
      refuse: request.reply === undefined ? undefined : refuse,
    });
  }

  answerSubmission({ reply, payload }: Delivery, value: SubmitReply): void {
    if (reply !== undefined && isReplySubject(reply, this.deps.transport.replyPrefixes))
      this.deps.transport.publish(reply, encode(value, detectFormat(payload)));
  }

  /** Replies with the error, or else publishes an event whose task id follows from `seed`. */
  refuseSubmission(request: Delivery, error: ErrorBody, seed: number): void {
    if (this.replyWithError(request, error)) return;
    const input = addMessageId(decodeIfValid(request.payload), request);
    const owner = this.parseOwner(request);
    this.submitRoute?.onRefused?.(input, MesozooError.fromBody(error), owner, seed, request.trace);
  }

  /** Replies that the outcome is unknown. */
  failSubmission(request: Delivery): void {
    this.replyWithError(request, describeLostLeadership());
  }

  /** Returns false if the request has no inbox. */
  private replyWithError({ reply, payload }: Delivery, error: ErrorBody): boolean {
    if (reply === undefined || !isReplySubject(reply, this.deps.transport.replyPrefixes))
      return false;
    this.publishError({ reply, format: detectFormat(payload) }, error);
    return true;
  }

  private parseOwner({ subject }: Delivery): string {
    const prefix = `${this.deps.cluster}.as.`;
    if (!subject.startsWith(prefix)) return LOCAL_USER;
    return unescapeToken(subject.slice(prefix.length, subject.indexOf('.', prefix.length)));
  }

  /**
   * Subscribes to the requests of all users. NATS permissions guarantee that the subject names the
   * publishing user.
   */
  private subscribeForUsers(): Subscription {
    const { cluster, epoch, transport } = this.deps;
    const byName = new Map<string, Route>(this.routes.map((route) => [route.name, route]));
    const tokenAt = `${cluster}.as.`.length;
    const receive = (delivery: Delivery) => {
      const { subject } = delivery;
      const tokenEnd = subject.indexOf('.', tokenAt);
      const route = byName.get(subject.slice(tokenEnd + 1));
      this.receive(route, this.parseOwner(delivery), delivery);
    };
    const queue = queues.leadingMaster(epoch);
    return transport.subscribe(createSubjects(cluster, '*').requests(), receive, { queue });
  }

  private receive(route: Route | undefined, owner: string, delivery: Delivery): void {
    // Every master hears task requests through submissions/listener.ts, and they reach us through
    // `submit`. Serving this copy too would create the task twice. The endpoint is registered only
    // for service discovery and its statistics.
    if (route?.name === 'task.submit') return;
    const { reply, payload } = delivery;
    const sendError = (error: ErrorBody) => void this.replyWithError(delivery, error);
    const refuse = () => sendError(new MesozooError('TOO_MANY_REQUESTS').toBody());
    this.held.add({
      bytes: payload.length,
      serve: () => this.serve(route, owner, delivery),
      fail: () => sendError(describeLostLeadership()),
      refuse: reply === undefined ? undefined : refuse,
    });
  }

  private serve(
    route: Route | undefined,
    owner: string,
    delivery: Delivery,
    record?: RecordOutcome,
    holdCause?: HoldCause,
  ): void {
    const { reply } = delivery;
    if (reply !== undefined && !isReplySubject(reply, this.deps.transport.replyPrefixes)) {
      this.deps.log.warn('ignoring a request whose reply subject is not an inbox', {
        subject: delivery.subject,
        reply,
        remedy: 'add its prefix to MESOZOO_REPLY_PREFIXES',
      });
      const message =
        'the reply subject is not an inbox: it must begin with _INBOX. or a prefix in MESOZOO_REPLY_PREFIXES';
      record?.({ error: new MesozooError('BAD_REQUEST', message).toBody() });
      return;
    }
    let format = detectFormat(delivery.payload);
    let input: Record<string, unknown> = {};
    let request: unknown;
    let caller: Caller | undefined;
    try {
      const origin = parseOrigin(reply);
      caller = this.deps.users.authenticate(
        owner,
        origin === undefined ? 'NATS' : `NATS ${origin}`,
      );
      if (route === undefined)
        throw new MesozooError('BAD_REQUEST', `no endpoint has the subject ${delivery.subject}`);
      enforceSizeLimit(route.maxBytes ?? limits.taskRequestBytes, delivery);
      route.admitCaller?.(reply);
      const decoded = decode(delivery.payload);
      ({ format, value: input } = decoded);
      if (route.maxBytesFor !== undefined) enforceSizeLimit(route.maxBytesFor(input), delivery);
      route.admit?.(input, reply);
      rejectReservedKeys(decoded, delivery.payload);
      const written = record ? addMessageId(input, delivery) : input;
      request = route.parse ? route.parse(written) : parseRequest(route.request, written);
      pendingLimit.require(this.pendingCounts, toHolder(caller));
    } catch (error) {
      // These errors do not depend on uncommitted state, so the reply need not wait for the writes.
      if (!(error instanceof MesozooError)) throw error;
      if (record !== undefined) record({ error: error.toBody() });
      else if (reply !== undefined) this.publishError({ reply, format }, error.toBody());
      else if (caller !== undefined && route !== undefined)
        this.reportRefusal(route, input, error, caller);
      return;
    }
    const waiter = reply === undefined || record !== undefined ? undefined : { reply, format };
    this.handle(
      route,
      { caller, trace: delivery.trace, holdCause },
      input,
      request,
      waiter,
      record,
    );
  }

  private handle(
    route: Route,
    { caller, trace, holdCause }: Pick<RequestContext<object>, 'caller' | 'trace' | 'holdCause'>,
    input: Record<string, unknown>,
    request: unknown,
    waiter: Waiter | undefined,
    record: RecordOutcome | undefined,
  ): void {
    if (waiter !== undefined) {
      this.pending.set(waiter, caller.name);
      this.pendingCounts.add(caller.name, 1);
    }
    const { audit } = this.deps;
    const describe = (reply: object) =>
      route.audit === 'none' ? undefined : route.audit(request, reply);
    const answer = (reply: object) => {
      const details = describe(reply);
      if (details !== undefined) audit.record(caller, { action: route.name, ...details });
      record?.({ reply: reply as SubmitReply });
      this.respond(waiter, reply, details !== undefined);
    };
    const respond = Object.assign(answer, { format: waiter?.format ?? 'json' });
    const refuse = (error: MesozooError) => {
      if (error.code === 'NOT_ALLOWED') {
        // Denied reads are audited too; most of them name a task.
        const details = describe({}) ?? auditFrequent((request as { taskId?: string }).taskId);
        audit.record(caller, { action: route.name, ...details, denied: error.message });
      }
      if (record !== undefined) return record({ error: error.toBody() });
      this.deps.afterCommit(() => {
        if (waiter === undefined) this.reportRefusal(route, input, error, caller);
        else if (this.removePending(waiter)) this.publishError(waiter, error.toBody());
      });
    };
    try {
      authorize(route, request, caller);
      caller = route.identifyCaller?.(request) ?? caller;
      route.handle(request, { caller, trace, holdCause, respond, refuse });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      refuse(error);
    }
  }

  private respond(waiter: Waiter | undefined, value: unknown, isApplied: boolean): void {
    // The request has no reply subject, or is a task request, whose outcome went to `record`.
    if (waiter === undefined) return;
    // Encode now, so that the reply shows the state at this moment and not at the time of sending.
    const bytes = encode(value, waiter.format);
    this.deps.afterCommit(() => {
      // The leadership may have ended meanwhile, and `end` has then failed the request.
      if (!this.removePending(waiter)) return;
      publishReply(this.deps.transport, waiter.reply, bytes, { isApplied });
    });
  }

  /** Returns false if the request has been answered already. */
  private removePending(waiter: Waiter): boolean {
    const name = this.pending.get(waiter);
    if (name !== undefined) this.pendingCounts.add(name, -1);
    return this.pending.delete(waiter);
  }

  private reportRefusal(
    route: Route,
    input: RawRequest,
    error: MesozooError,
    caller: Caller,
  ): void {
    if (route.onRefused !== undefined) route.onRefused(input, error, caller.name, 0);
    else
      this.deps.log.info('rejected a request that has no reply subject', {
        endpoint: route.name,
        error: error.message,
      });
  }

  private publishError({ reply, format }: Waiter, error: ErrorBody): void {
    publishReply(this.deps.transport, reply, encode({ error }, format), { error });
  }
}

function describeLostLeadership(): ErrorBody {
  return new MesozooError(
    'CONNECTION_LOST',
    'the master lost its leadership before the outcome was known; retry with the new leader',
  ).toBody();
}

/** `task.submit` is `submit` in `mesozoo-tasks`; `role.set` is `role-set` in `mesozoo-cluster`. */
function registrationNames({ name }: MasterEndpoint): { service: ServiceName; name: string } {
  const [area = '', ...rest] = name.split('.');
  const service = servicesByArea[area];
  return service === undefined
    ? { service: 'mesozoo-cluster', name: name.replaceAll('.', '-') }
    : { service, name: rest.join('-') };
}
