/** Dispatches the calls of subscribed frameworks. */

import type { LendingFields, PlacementRequest } from '#actors/client/system/launch-host.ts';
import { requirePriority } from '#actors/shared/auth/caller.ts';
import { SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import type { Respond } from '#actors/shared/scheduler/handlers.ts';
import { type AccountId, canRunAs, parseRequestedAccount } from '#protocol/auth/accounts.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { RequestId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FrameworkCall, ResourcesRequest } from '#protocol/frameworks/framework-api.ts';
import type { PlacementConstraint } from '#protocol/resources/constraints.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { DEFAULT_ROLE, normalizeRole } from '#protocol/resources/role-names.ts';
import { needsEngine } from '#protocol/tasks/spec/container-request.ts';
import { getPolicyGraceMs } from '#protocol/tasks/spec/task-info.ts';
import type { UserStore } from '../../auth/user-store.ts';
import type { ExecutorManager } from '../../launches/executors.ts';
import type { LaunchLifecycle } from '../../launches/lifecycle.ts';
import type { StatusSender } from '../../launches/status-sender.ts';
import type { MutatingCall } from '../../model/calls.ts';
import type { Framework } from '../../model/framework.ts';
import { qualifyRequestId } from '../../model/framework.ts';
import { getLaunchOwner } from '../../model/launch.ts';
import type { InverseOfferManager } from '../../offers/inverse-offers.ts';
import type { OfferBackoff } from '../../offers/offer-backoff.ts';
import type { OfferTimeouts } from '../../offers/offer-timeouts.ts';
import type { AgentRelay } from '../../relay/relay.ts';
import type { Allocator } from '../../scheduling/allocator/allocator.ts';
import { type PendingRequest, toKind } from '../../scheduling/placement/request.ts';
import type { Roles } from '../../scheduling/roles/roles.ts';
import type { AgentRegistry } from '../../state/agent-registry.ts';
import type { HostList } from '../../state/host-list.ts';
import type { LeaderStatus } from '../../state/leader-status.ts';
import type { VolumeManager } from '../../volumes/volume-manager.ts';
import type { FrameworkManager } from '../framework-manager.ts';
import { listPermissionConstraints } from '../image-permission.ts';
import type { OperationStatusSender } from '../operation-statuses.ts';
import { checkRoles } from '../permissions.ts';
import type { AcceptHandler } from './accept.ts';
import type { Explainer } from './explain.ts';
import type { RateLimiter } from './rate-limiter.ts';
import type { Reconciler } from './reconcile.ts';
import { relayCall } from './relayed.ts';
import { listOperationTasks } from './reserve.ts';

export interface CallHandlerDeps {
  readonly allocator: Allocator;
  readonly frameworks: FrameworkManager;
  readonly acceptHandler: AcceptHandler;
  readonly inverseOffers: InverseOfferManager;
  readonly offerTimeouts: OfferTimeouts;
  readonly operations: OperationStatusSender;
  readonly reconciler: Reconciler;
  readonly launchLifecycle: LaunchLifecycle;
  readonly statuses: StatusSender;
  readonly relay: AgentRelay;
  readonly explain: Explainer;
  readonly offerBackoff: OfferBackoff;
  readonly executors: ExecutorManager;
  readonly volumes: VolumeManager;
  readonly rateLimiter: RateLimiter;
  readonly agents: AgentRegistry;
  readonly hosts: HostList;
  readonly leader: LeaderStatus;
  readonly roles: Roles;
  readonly users: UserStore;
}

/** It cannot collide: ids of submitted tasks contain no space, and other request ids contain a slash. */
export const DRY_RUN_ID = 'not made' as RequestId;

type CallOf<Type extends MutatingCall['type']> = Extract<MutatingCall, { type: Type }>;

/** Waiting tasks count towards the total, but not towards a share: they have one of their own. */
const requestLimit = new SharedLimit({
  what: 'pending resource requests',
  limit: limits.requestsWaiting,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'retry later',
});

export class CallHandler {
  private readonly deps: CallHandlerDeps;
  /**
   * The order of the last request. Requests of external frameworks are queued behind all earlier
   * ones.
   */
  private lastOrder = 0;

  constructor(deps: CallHandlerDeps) {
    this.deps = deps;
  }

  /** Responds exactly once, or throws MesozooError if the call is rejected. */
  handle(
    framework: Framework,
    call: FrameworkCall,
    respond: Respond,
    refuse: (error: MesozooError) => void,
  ): void {
    const { relay, explain, offerBackoff } = this.deps;
    switch (call.type) {
      case 'READ_OUTPUT':
      case 'FOLLOW_OUTPUT':
      case 'ATTACH':
      case 'EXEC':
      case 'SIGNAL':
        relayCall(relay, framework, call, respond, refuse);
        return;
      case 'EXPLAIN':
        respond(
          call.explain.request === undefined
            ? {
                ...explain.explain(framework, call.explain),
                ...(call.explain.request_id !== undefined && offerBackoff.explain(framework)),
              }
            : explain.dryRun(this.createRequest(framework, DRY_RUN_ID, call.explain.request)),
        );
        return;
      case 'SUBSCRIBE':
        throw new MesozooError('BAD_REQUEST', 'the framework is already subscribed');
      default:
        // A duplicate is only acknowledged. The reply to the original waits for the same commit and
        // is sent first.
        if (framework.stream?.isDuplicate(call.sequence) !== true) this.apply(framework, call);
        respond({});
    }
  }

  /** Throws MesozooError if the call is rejected. */
  apply(framework: Framework, call: MutatingCall): void {
    const { acceptHandler, reconciler, frameworks, offerBackoff, offerTimeouts, rateLimiter } =
      this.deps;
    rateLimiter.charge(framework, countItems(framework, call));
    framework.activity.recordCall(call);
    if (call.type === 'ACCEPT' || call.type === 'DECLINE') offerTimeouts.onOfferAnswered(framework);
    switch (call.type) {
      case 'ACCEPT':
        acceptHandler.accept(framework, call.accept);
        break;
      case 'DECLINE':
        acceptHandler.decline(
          framework,
          call.decline.offer_ids.map(({ value }) => value),
          call.decline.filters?.refuse_seconds,
        );
        break;
      case 'ACCEPT_INVERSE_OFFERS':
        this.deps.inverseOffers.handleAnswer(framework, call.accept_inverse_offers, 'ACCEPT');
        break;
      case 'DECLINE_INVERSE_OFFERS':
        this.deps.inverseOffers.handleAnswer(framework, call.decline_inverse_offers, 'DECLINE');
        break;
      case 'REVIVE': {
        const revived = resolveRoles(framework, 'revive', call.revive?.roles);
        offerBackoff.onOffersRequested(framework);
        framework.filters.clear(revived);
        const left = [...framework.suppressed].filter((role) => !revived.includes(role));
        frameworks.suppress(framework, left);
        this.deps.allocator.resetOfferSearch(framework.id);
        break;
      }
      case 'SUPPRESS': {
        const more = resolveRoles(framework, 'suppress', call.suppress?.roles);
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
        this.deps.executors.forwardToExecutor(framework, call.message);
        break;
      case 'ACKNOWLEDGE':
        this.acknowledge(framework, call);
        break;
      case 'RECONCILE':
        reconciler.reconcileTasks(framework, call.reconcile.tasks);
        break;
      case 'ACKNOWLEDGE_OPERATION_STATUS':
        this.deps.operations.acknowledge(framework, call.acknowledge_operation_status);
        break;
      case 'RECONCILE_OPERATIONS':
        reconciler.reconcileOperations(framework, call.reconcile_operations.operations);
        break;
      case 'REQUEST':
        this.request(framework, call);
        offerBackoff.onOffersRequested(framework);
        break;
      case 'TEARDOWN':
        this.deps.frameworks.tearDown(framework);
        break;
      default:
        call satisfies never;
    }
  }

  private kill(framework: Framework, { kill }: CallOf<'KILL'>): void {
    const launch = framework.launches.get(kill.task_id.value);
    // If the task has ended or is unknown, we send the framework its state instead.
    if (launch?.chart.isActive)
      this.deps.launchLifecycle.kill(launch, getPolicyGraceMs(kill.kill_policy), kill.requeues);
    else this.deps.reconciler.reconcileTask(framework, kill);
  }

  private acknowledge(framework: Framework, { acknowledge }: CallOf<'ACKNOWLEDGE'>): void {
    const launch = framework.launches.get(acknowledge.task_id.value);
    // A duplicate acknowledgement is ignored.
    if (launch === undefined || !this.deps.statuses.acknowledge(launch, acknowledge.uuid)) return;
    this.deps.launchLifecycle.onAcknowledged(launch);
  }

  private request(framework: Framework, { request }: CallOf<'REQUEST'>): void {
    const { requests = [], withdraw = [] } = request;
    if (requests.some(({ gang }) => gang !== undefined))
      throw new MesozooError(
        'BAD_REQUEST',
        'gang: only supported for submitted tasks (mz.task.submit); a framework should hold offers until it has enough',
      );
    const owner = this.deps.users.onBehalfOf(framework.owner);
    for (const requested of requests) {
      if (requested.id === undefined) continue;
      checkRoles(this.deps.roles, owner, [getRequestRole(requested)], framework);
      requirePriority(owner, getRequestRole(requested), requested.priority ?? 0);
    }
    const newRequests = requests.filter(
      ({ id }) => id !== undefined && !framework.requests.has(qualifyRequestId(framework, id)),
    );
    this.checkRequestLimits(framework, newRequests.length);
    for (const id of withdraw) this.withdraw(framework, qualifyRequestId(framework, id));
    for (const requested of requests) {
      // A request without an id is a hint, which the allocator ignores.
      if (requested.id === undefined) continue;
      const requestId = qualifyRequestId(framework, requested.id);
      this.enqueue(framework, this.createRequest(framework, requestId, requested));
    }
  }

  /** A repeated request replaces the earlier one. */
  enqueue(framework: Framework, request: PendingRequest): void {
    this.withdraw(framework, request.requestId);
    this.lastOrder = Math.max(this.lastOrder, request.order);
    if (!framework.isBundled) framework.requests.set(request.requestId, request);
    this.deps.allocator.enqueue(request);
  }

  withdraw(framework: Framework, requestId: RequestId): void {
    if (framework.isBundled || framework.requests.delete(requestId))
      this.deps.allocator.dequeue(requestId);
  }

  /**
   * Limits the pending requests of external frameworks; submitted tasks have their own limit.
   * Throws TOO_MANY_REQUESTS.
   */
  private checkRequestLimits(framework: Framework, newRequests: number): void {
    if (newRequests === 0) return;
    if (framework.requests.size + newRequests > limits.requestsPerFramework)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `a framework may have at most ${limits.requestsPerFramework} pending requests`,
      );
    requestLimit.require(
      this.countRequests(),
      this.deps.users.getHolder(framework.owner),
      newRequests,
    );
  }

  listProblems(): Iterable<Problem> {
    return requestLimit.listProblems('requests', this.countRequests(), this.deps.users.getHolder);
  }

  private countRequests() {
    const { allocator, frameworks } = this.deps;
    const holdings = () =>
      Array.from(frameworks.all(), ({ owner, requests }) => [owner, requests.size] as const);
    return { total: allocator.pendingCount, holdings };
  }

  private pinToVolumes(framework: Framework, requested: ResourcesRequest): ResourcesRequest {
    if (requested.volumes === undefined) return requested;
    const more = this.deps.volumes.buildConstraints(
      requested.volumes,
      getLaunchOwner({ framework, user: getRequestUser(framework, requested) }),
    );
    return { ...requested, constraints: [...requested.constraints, ...more] };
  }

  /** Converts a request without queueing it. Unless it is a task's, it comes after all earlier ones. */
  createRequest(
    framework: Framework,
    requestId: RequestId,
    requested: ResourcesRequest,
    task?: PlacementRequest | LendingFields,
  ): PendingRequest {
    const pinned = this.pinToVolumes(framework, requested);
    const queueing = task && 'order' in task ? task : { ...task, order: this.lastOrder + 1 };
    return toPendingRequest(this.deps, framework, requestId, pinned, queueing);
  }
}

function toPendingRequest(
  deps: CallHandlerDeps,
  framework: Framework,
  requestId: RequestId,
  requested: ResourcesRequest,
  queueing: Partial<PlacementRequest> & { readonly order: number },
): PendingRequest {
  const { constraints = [], agent_id: agentId, resources = [], port_count: ports = 0 } = requested;
  const user = getRequestUser(framework, requested);
  const owner = getLaunchOwner({ framework, user });
  const added: PlacementConstraint[] = needsEngine(constraints)
    ? listPermissionConstraints(deps.users, owner)
    : [];
  if (agentId !== undefined) added.push({ attribute: 'agentId', equals: agentId.value });
  const { order, revocable, hasImage, mayPrefetch, borrowsAfterMs } = queueing;
  return {
    revocable,
    hasImage,
    mayPrefetch,
    borrowsAfterMs,
    requestId,
    frameworkId: framework.id,
    role: getRequestRole(requested),
    user,
    priority: requested.priority ?? 0,
    order,
    resources: { ...fromMesos(resources), ports },
    constraints: added.length === 0 ? constraints : [...constraints, ...added],
    unnamed: requested.unnamed,
    account: resolveAccount(deps, requested.account ?? (framework.info.user || undefined), owner),
    kind: requested.kind && toKind(owner, requested.kind),
    placement: requested.placement,
    exclusive: requested.exclusive,
    gang: requested.gang,
    isBundled: framework.isBundled,
    timeLimitMs: requested.time_limit_seconds && Math.round(requested.time_limit_seconds * 1000),
  };
}

function getRequestRole({ role, queue }: ResourcesRequest): string {
  return role ?? queue ?? DEFAULT_ROLE;
}

/** Only the cluster's own frameworks may make requests on behalf of other users. */
function getRequestUser({ owner }: Framework, { user = LOCAL_USER }: ResourcesRequest): string {
  return owner === LOCAL_USER ? user : owner;
}

/** Counts the tasks or requests in a call, for rate limiting. */
function countItems(framework: Framework, call: MutatingCall): number {
  switch (call.type) {
    case 'ACCEPT':
      return call.accept.operations.reduce(
        (sum, operation) => sum + (listOperationTasks(operation).length || 1),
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

/**
 * An empty list means all roles, as in Mesos. Throws BAD_REQUEST for a role that the framework does
 * not have.
 */
function resolveRoles(
  framework: Framework,
  call: 'revive' | 'suppress',
  named: readonly string[] = [],
): readonly string[] {
  const { roles } = framework;
  if (named.length === 0) return roles;
  const foreign = named.find((name) => !roles.includes(normalizeRole(name)));
  if (foreign !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `the field "${call}.roles" is not valid: the framework is not in the role ${JSON.stringify(foreign)}, but in ${roles.join(', ') || 'none'}`,
    );
  return named.map(normalizeRole);
}

/**
 * Returns the Unix account that an agent must be able to run the task as; undefined if any agent will do. A request for an
 * account that no agent supports goes to any agent, which rejects it and reports the reason.
 */
function resolveAccount(
  { users, agents, hosts, leader }: CallHandlerDeps,
  text: string | undefined,
  owner: string,
): AccountId | undefined {
  const requested = parseRequestedAccount(text, owner, users.getAccount(owner));
  if (text === undefined || requested === undefined) return requested;
  // No registered agent may support the account only because the right one is yet to register with
  // a new leader, or its host is down. The task then waits for that agent, and does not fail.
  if (!leader.isSettled() || !agents.noneRunsAs(requested)) return requested;
  const mayWait = hosts.listAbsentAgents().some(({ account }) => canRunAs(account, requested));
  return mayWait ? requested : undefined;
}
