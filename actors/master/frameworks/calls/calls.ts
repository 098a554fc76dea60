/** What a subscribed framework may call, one function for each kind. */

import { LOCAL_USER } from '../../../../protocol/auth/owners.ts';
import { DEFAULT_ROLE, roleNamed } from '../../../../protocol/cluster/role-names.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { RequestId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type {
  CallReplies,
  FrameworkCall,
  ResourcesRequest,
} from '../../../../protocol/frameworks/framework-api.ts';
import { fromMesos } from '../../../../protocol/resources/entries.ts';
import { graceOf } from '../../../../protocol/tasks/spec/task-info.ts';
import type { Clock } from '../../../ports/actor.ts';
import { demand } from '../../../shared/auth/caller.ts';
import type { Respond } from '../../../shared/scheduler/bundled.ts';
import type { OutputRelay } from '../../api/relay/relay.ts';
import type { People } from '../../auth/people.ts';
import type { Executors } from '../../launches/executors/executors.ts';
import { killGraceMsOf } from '../../launches/launch.ts';
import type { LaunchLife } from '../../launches/life.ts';
import type { Statuses } from '../../launches/statuses.ts';
import type { Allocator } from '../../scheduling/allocator/allocator.ts';
import type { WaitingRequest } from '../../scheduling/allocator/contract.ts';
import type { Volumes } from '../../volumes/volumes.ts';
import type { Explain } from '../explain.ts';
import type { Framework } from '../framework.ts';
import type { Frameworks } from '../frameworks.ts';
import type { InverseOffers } from '../offers/inverse-offers.ts';
import type { OfferTimes } from '../offers/offer-times.ts';
import type { Pauses } from '../offers/pauses.ts';
import type { Acceptance, Accepting } from './accepting.ts';
import type { CallBudgets } from './call-budgets.ts';
import type { OperationStatuses } from './operation-statuses.ts';
import type { Reconciling } from './reconciling.ts';
import { tasksOf } from './reserving.ts';

export interface CallsDeps {
  readonly clock: Clock;
  readonly allocator: Allocator;
  readonly frameworks: Frameworks;
  readonly accepting: Accepting;
  readonly inverseOffers: InverseOffers;
  readonly offerTimes: OfferTimes;
  readonly operations: OperationStatuses;
  readonly reconciling: Reconciling;
  readonly life: LaunchLife;
  readonly statuses: Statuses;
  readonly relay: OutputRelay;
  readonly explain: Explain;
  readonly pauses: Pauses;
  readonly executors: Executors;
  readonly volumes: Volumes;
  readonly budgets: CallBudgets;
  /** Which account an agent must be able to run it as; undefined: any agent will do. */
  readonly accountOf: (named: string | undefined, owner: string) => string | undefined;
  readonly people: Pick<People, 'inNameOf'>;
}

type Unanswered = Exclude<FrameworkCall, { type: 'ACCEPT' | 'SIGNAL' | keyof CallReplies }>;
type WithoutCaller<Call> = Call extends unknown ? Omit<Call, 'framework_id' | 'stream_id'> : never;
/** What comes of it is told by events. */
export type ChangingCall =
  | WithoutCaller<Unanswered>
  | { readonly type: 'ACCEPT'; readonly accept: Acceptance };
type CallOf<Type extends ChangingCall['type']> = Extract<ChangingCall, { type: Type }>;

export class Calls {
  private readonly deps: CallsDeps;
  /** Of the last request: those from elsewhere stand behind all that came before them. */
  private lastOrder = 0;

  constructor(deps: CallsDeps) {
    this.deps = deps;
  }

  /** Throws MesozooError for what is refused; answers once. */
  carryOut(
    framework: Framework,
    call: FrameworkCall,
    respond: Respond,
    refuse: (error: MesozooError) => void,
  ): void {
    const { relay, explain, pauses } = this.deps;
    switch (call.type) {
      case 'READ_OUTPUT':
        relay.output(framework, call.read_output, respond, refuse);
        return;
      case 'FOLLOW_OUTPUT':
        relay.follow(framework, call.follow_output, respond, refuse);
        return;
      case 'ATTACH':
        relay.attach(framework, call.attach, respond, refuse);
        return;
      case 'EXEC':
        relay.exec(framework, call.exec, respond, refuse);
        return;
      case 'SIGNAL':
        relay.signal(framework, call.signal, respond, refuse);
        return;
      case 'EXPLAIN':
        respond(
          call.explain.request === undefined
            ? {
                ...explain.answer(framework, call.explain),
                ...(call.explain.request_id !== undefined && pauses.explain(framework)),
              }
            : explain.plan(this.asIfWaiting(framework, call.explain.request)),
        );
        return;
      case 'SUBSCRIBE':
        throw new MesozooError('BAD_REQUEST', 'it has subscribed already');
      default:
        // The answer to the first waits for the same writes, and leaves before this one.
        if (framework.stream?.isRepeat(call.sequence) !== true) this.change(framework, call);
        respond({});
    }
  }

  /** Everything that a framework has launched ends, and nobody waits for it. */
  killAll(framework: Framework): void {
    const { life, clock } = this.deps;
    const executors = [...framework.executors.values()].flatMap((some) => [...some.values()]);
    for (const launch of [...framework.launches.values(), ...executors]) {
      launch.pending.length = 0;
      if (life.knows(launch, 'KILL_REQUESTED') && !launch.chart.context.killRequested)
        life.send(launch, 'KILL_REQUESTED', {
          atMs: clock.wallMs(),
          reason: 'REASON_FRAMEWORK_REMOVED',
        });
      else life.acknowledged(launch);
    }
  }

  /** Throws MesozooError for what is refused. */
  change(framework: Framework, call: ChangingCall): void {
    const { accepting, reconciling, frameworks, pauses, offerTimes, budgets } = this.deps;
    if (!framework.isBundled) budgets.charge(framework, thingsIn(framework, call));
    framework.activity.called(call);
    if (call.type === 'ACCEPT' || call.type === 'DECLINE') offerTimes.answered(framework);
    switch (call.type) {
      case 'ACCEPT':
        accepting.accept(framework, call.accept);
        break;
      case 'DECLINE':
        accepting.decline(
          framework,
          call.decline.offer_ids.map(({ value }) => value),
          call.decline.filters?.refuse_seconds,
        );
        break;
      case 'ACCEPT_INVERSE_OFFERS':
        this.deps.inverseOffers.answer(framework, call.accept_inverse_offers, 'ACCEPT');
        break;
      case 'DECLINE_INVERSE_OFFERS':
        this.deps.inverseOffers.answer(framework, call.decline_inverse_offers, 'DECLINE');
        break;
      case 'REVIVE': {
        const revived = rolesNamed(framework, 'revive', call.revive?.roles);
        pauses.asked(framework);
        framework.filters.clear(revived);
        const left = [...framework.suppressed].filter((role) => !revived.includes(role));
        frameworks.suppress(framework, left);
        this.deps.allocator.refusedNothing(framework.id);
        break;
      }
      case 'SUPPRESS': {
        const more = rolesNamed(framework, 'suppress', call.suppress?.roles);
        frameworks.suppress(framework, [...framework.suppressed, ...more]);
        break;
      }
      case 'UPDATE_FRAMEWORK':
        frameworks.update(framework, call.update_framework);
        break;
      case 'KILL':
        this.kill(framework, call);
        break;
      case 'SHUTDOWN':
        this.deps.executors.shutDown(framework, call.shutdown);
        break;
      case 'MESSAGE':
        this.deps.executors.messageTo(framework, call.message);
        break;
      case 'ACKNOWLEDGE':
        this.acknowledge(framework, call);
        break;
      case 'RECONCILE':
        reconciling.tasks(framework, call.reconcile.tasks);
        break;
      case 'ACKNOWLEDGE_OPERATION_STATUS':
        this.deps.operations.acknowledge(framework, call.acknowledge_operation_status);
        break;
      case 'RECONCILE_OPERATIONS':
        reconciling.operations(framework, call.reconcile_operations.operations);
        break;
      case 'REQUEST':
        this.request(framework, call);
        pauses.asked(framework);
        break;
      case 'TEARDOWN':
        this.deps.frameworks.tearDown(framework);
        break;
      default:
        call satisfies never;
    }
  }

  private kill(framework: Framework, { kill }: CallOf<'KILL'>): void {
    const { clock, life } = this.deps;
    const launch = framework.launches.get(kill.task_id.value);
    if (launch === undefined || launch.chart.region !== 'active') {
      this.deps.reconciling.task(framework, kill);
      return;
    }
    // It would have ended anyway, and now it ends because it is to.
    launch.takenBack = undefined;
    const graceMs = graceOf(kill.kill_policy);
    if (graceMs !== undefined) {
      if (!launch.chart.context.killRequested) launch.killGraceMs = graceMs;
      else if (graceMs < killGraceMsOf(launch)) life.shortenKill(launch, graceMs);
    }
    if (life.knows(launch, 'KILL_REQUESTED') && !launch.chart.context.killRequested)
      life.send(launch, 'KILL_REQUESTED', { atMs: clock.wallMs(), reason: 'REASON_TASK_KILLED' });
  }

  private acknowledge(framework: Framework, { acknowledge }: CallOf<'ACKNOWLEDGE'>): void {
    const launch = framework.launches.get(acknowledge.task_id.value);
    // A repeat of one that was counted changes nothing.
    if (launch === undefined || !this.deps.statuses.acknowledge(launch, acknowledge.uuid)) return;
    this.deps.life.acknowledged(launch);
  }

  private request(framework: Framework, { request }: CallOf<'REQUEST'>): void {
    const { allocator } = this.deps;
    const { requests = [], withdraw = [] } = request;
    if (!framework.isBundled && requests.some(({ gang }) => gang !== undefined))
      throw new MesozooError(
        'BAD_REQUEST',
        'gang: only of task requests (mz.task.submit); a framework keeps the offers that it gets until they are enough',
      );
    const owner = this.deps.people.inNameOf(framework.owner);
    for (const wanted of requests)
      if (wanted.id !== undefined) demand(owner, 'submit', roleOf(wanted));
    const newOnes = requests.filter(
      ({ id }) => id !== undefined && !framework.requests.has(requestIdOf(framework, id)),
    );
    if (!framework.isBundled) this.mayWait(framework, newOnes.length);
    for (const id of withdraw) {
      const requestId = requestIdOf(framework, id);
      if (framework.requests.delete(requestId)) allocator.requestLeaves(requestId);
    }
    for (const wanted of requests) {
      // Without an id it is a hint, and our allocators take none.
      if (wanted.id === undefined) continue;
      const requestId = requestIdOf(framework, wanted.id);
      // Again, maybe changed: the newer one counts.
      if (framework.requests.has(requestId)) allocator.requestLeaves(requestId);
      const order = framework.isBundled ? (wanted.order ?? 0) : this.lastOrder + 1;
      this.lastOrder = Math.max(this.lastOrder, order);
      const waiting = waitingOf(
        this.deps,
        framework,
        requestId,
        this.atVolumes(framework, wanted),
        order,
      );
      framework.requests.set(requestId, waiting);
      allocator.requestWaits(waiting);
    }
  }

  /** Of tasks that were submitted there may be more: they have a bound of their own. Throws TOO_MANY_REQUESTS. */
  private mayWait(framework: Framework, newOnes: number): void {
    if (newOnes === 0) return;
    if (framework.requests.size + newOnes > limits.requestsPerFramework)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `${limits.requestsPerFramework} requests of this framework may wait at one time`,
      );
    if (this.deps.allocator.waitingCount + newOnes > limits.requestsWaiting)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `${limits.requestsWaiting} requests of all frameworks may wait at one time: send again later`,
      );
  }

  private atVolumes(framework: Framework, wanted: ResourcesRequest): ResourcesRequest {
    if (wanted.volumes === undefined) return wanted;
    const more = this.deps.volumes.constraintsFor(
      wanted.volumes,
      framework.isBundled ? userOf(framework, wanted) : framework.owner,
    );
    return { ...wanted, constraints: [...wanted.constraints, ...more] };
  }

  private asIfWaiting(framework: Framework, wanted: ResourcesRequest): WaitingRequest {
    // Submitted tasks have no blank in their ids, and other requests have a slash.
    return waitingOf(
      this.deps,
      framework,
      'not made' as RequestId,
      this.atVolumes(framework, wanted),
      this.lastOrder + 1,
    );
  }
}

function waitingOf(
  { accountOf }: CallsDeps,
  framework: Framework,
  requestId: RequestId,
  wanted: ResourcesRequest,
  order: number,
): WaitingRequest {
  const { constraints = [], agent_id: agentId, resources = [], port_count: ports = 0 } = wanted;
  const onAgent = agentId && { attribute: 'agentId', equals: agentId.value };
  const user = userOf(framework, wanted);
  const owner = framework.isBundled ? user : framework.owner;
  return {
    requestId,
    frameworkId: framework.id,
    role: roleOf(wanted),
    user,
    priority: wanted.priority ?? 0,
    order,
    resources: { ...fromMesos(resources), ports },
    constraints: onAgent === undefined ? constraints : [...constraints, onAgent],
    unnamed: wanted.unnamed,
    account: accountOf(wanted.account ?? (framework.info.user || undefined), owner),
    // Nobody keeps another's tasks away by taking their name.
    kind: wanted.kind && (owner === LOCAL_USER ? wanted.kind : `${owner}/${wanted.kind}`),
    placement: wanted.placement,
    exclusive: wanted.exclusive,
    gang: wanted.gang,
  };
}

function roleOf({ role, queue }: ResourcesRequest): string {
  return role ?? queue ?? DEFAULT_ROLE;
}

/** Only the cluster's own frameworks may ask in the name of others. */
function userOf({ owner }: Framework, { user = LOCAL_USER }: ResourcesRequest): string {
  return owner === LOCAL_USER ? user : owner;
}

/** How many tasks or requests a call is about: each costs as much as a call. */
function thingsIn(framework: Framework, call: ChangingCall): number {
  switch (call.type) {
    case 'ACCEPT':
      return call.accept.operations.reduce(
        (sum, operation) => sum + (tasksOf(operation).length || 1),
        0,
      );
    case 'RECONCILE':
      return call.reconcile.tasks.length || framework.launches.size;
    case 'RECONCILE_OPERATIONS':
      return call.reconcile_operations.operations.length || framework.operations.size;
    case 'REQUEST':
      return call.request.requests.length + call.request.withdraw.length;
    default:
      return 1;
  }
}

/** An empty list stands for all, as in Mesos. Throws BAD_REQUEST for a role that the framework is not in. */
function rolesNamed(
  framework: Framework,
  call: 'revive' | 'suppress',
  named: readonly string[] = [],
): readonly string[] {
  const { roles } = framework;
  if (named.length === 0) return roles;
  const foreign = named.find((name) => !roles.includes(roleNamed(name)));
  if (foreign !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `the field "${call}.roles" is not valid: the framework is not in the role ${JSON.stringify(foreign)}, but in ${roles.join(', ') || 'none'}`,
    );
  return named.map(roleNamed);
}

/** Ids of bundled frameworks are unique and without a slash. */
export function requestIdOf(framework: Framework, id: string): RequestId {
  return (framework.isBundled ? id : `${framework.id}/${id}`) as RequestId;
}

export function nameOfRequest(framework: Framework, id: RequestId): string {
  return framework.isBundled ? id : id.slice(framework.id.length + 1);
}
