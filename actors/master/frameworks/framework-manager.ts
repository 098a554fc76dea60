/**
 * Manages framework subscription, failover, disconnection and teardown. A framework's znode is
 * committed before it receives SUBSCRIBED.
 */

import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { FrameworkView } from '#protocol/cluster/cluster-api.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FrameworkId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FrameworkInfo } from '#protocol/frameworks/framework-api.ts';
import type { FrameworkEvent, MasterInfo } from '#protocol/frameworks/framework-events.ts';
import {
  type FrameworkDescription,
  getFrameworkRoles,
} from '#protocol/frameworks/framework-info.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import { SharedLimit } from '../../shared/auth/shared-limit.ts';
import type { PermissionListener, UserStore } from '../auth/user-store.ts';
import type { LaunchLifecycle } from '../launches/lifecycle.ts';
import type { StatusSender } from '../launches/status-sender.ts';
import { type EventStream, HEARTBEAT_SECONDS } from '../model/event-stream.ts';
import {
  Framework,
  type FrameworkNode,
  validateInfoSize,
  validateInfoUpdate,
} from '../model/framework.ts';
import type { LaunchOwner } from '../model/launch-owner.ts';
import { OfferConstraintMatcher } from '../model/offer-constraints.ts';
import { Filters } from '../model/offer-filters.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { WriteBatcher } from '../persistence/write-batcher.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { EventBus } from '../state/event-bus.ts';
import type { FrameworkStore } from '../state/framework-store.ts';
import type { LeaderStatus } from '../state/leader-status.ts';
import { CHART_PREFIX, createFrameworkChart, syncOfferQueues } from './chart.ts';
import type { OperationStatusSender } from './operation-statuses.ts';
import { PausableClock } from './pausable-clock.ts';
import { checkOwner, checkRoles, findRevocationReason } from './permissions.ts';
import { Subscriptions } from './subscriptions.ts';

export interface FrameworkManagerDeps extends Pick<Ports, 'clock' | 'log' | 'random'> {
  readonly inspection?: Inspection | undefined;
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly offers: OfferManager;
  readonly eventBus: EventBus;
  readonly users: Pick<UserStore, 'onBehalfOf' | 'getHolder'>;
  readonly masterInfo: MasterInfo;
  readonly frameworkStore: FrameworkStore;
  readonly writes: WriteBatcher;
  readonly leader: LeaderStatus;
  readonly launchLifecycle: LaunchLifecycle;
  readonly statuses: StatusSender;
  readonly externalOwner: LaunchOwner;
  readonly operations: OperationStatusSender;
}

/** Limit on retained completed frameworks. A script may create one on every run. */
export const TORN_DOWN_MAX = 100;
/** Slots kept free for new frameworks by evicting disconnected ones that have no tasks. */
const FREE_SLOTS = 50;
/**
 * The frameworks' failover timeouts run on a clock that advances by at most this much per tick, and
 * not at all while we are cut off. Otherwise our own outage would tear down their tasks.
 */
const STEP_MAX_MS = 2_000;

const frameworkLimit = new SharedLimit({
  what: 'frameworks',
  limit: limits.frameworks,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'tear down unused ones',
});

export class FrameworkManager implements PermissionListener {
  readonly subscriptions = new Subscriptions();
  private readonly deps: FrameworkManagerDeps;
  private readonly store: FrameworkStore;

  /**
   * Frameworks whose teardown is deferred to `settle`, because a chart action cannot read the
   * chart's new state.
   */
  private readonly tearingDown: Framework[] = [];
  /** Disconnected frameworks without tasks that are being evicted. */
  private readonly evicting = new Set<Framework>();
  private readonly pausableClock: PausableClock;
  private readonly chart: ReturnType<typeof createFrameworkChart>;
  private tickedAtMs: number;

  constructor(deps: FrameworkManagerDeps) {
    this.deps = deps;
    this.store = deps.frameworkStore;
    this.chart = createFrameworkChart(deps, {
      find: (id) => this.store.get(id)!,
      record: (framework) => this.store.markDirty(framework),
      forget: (framework) => this.tearingDown.push(framework),
    });
    this.pausableClock = new PausableClock(deps.clock);
    this.tickedAtMs = deps.clock.monotonicMs();
  }

  get(id: FrameworkId): Framework | undefined {
    return this.store.get(id);
  }

  all(): Iterable<Framework> {
    return this.store.all();
  }

  /**
   * Returns the framework that makes a call over NATS. Throws NO_FRAMEWORK, NOT_ALLOWED,
   * NOT_SUBSCRIBED.
   */
  authorizeCall(id: string, streamId: string, caller: Caller): Framework {
    const framework = this.getOrThrow(id);
    checkOwner(caller, framework);
    // A framework that has subscribed over HTTP may not call over NATS.
    if (framework.stream?.id !== streamId || framework.stream.usesMesosTiming)
      throw new MesozooError('NOT_SUBSCRIBED');
    framework.stream.markAlive();
    return framework;
  }

  /** Adds the bundled framework, which subscribes in `begin`. Call it before recovery. */
  addBundled(id: FrameworkId, info: FrameworkInfo, launchOwner: LaunchOwner): Framework {
    const described = { ...info, id: { value: id } };
    const framework = this.create(id, LOCAL_USER, described, this.deps.clock.wallMs(), launchOwner);
    framework.isBundled = true;
    return framework;
  }

  /** Restores a framework from its znode. */
  recover(id: FrameworkId, node: FrameworkNode): Framework {
    // Only the bundled framework exists before its znode is read.
    const bundled = this.store.get(id);
    const framework =
      bundled ?? this.create(id, node.owner ?? LOCAL_USER, node.info, node.subscribedAtMs);
    // `registeredAtMs` is set only after the first subscription is committed, so the znode of that
    // commit lacks it.
    framework.registeredAtMs = node.registeredAtMs ?? node.subscribedAtMs;
    framework.tornDownAtMs = node.tornDownAtMs;
    this.store.markRecovered(framework, node);
    for (const status of node.operations ?? [])
      framework.operations.set(status.operation_id.value, status);
    // No master tears down the bundled framework, which runs the submitted tasks. Its record says
    // so only if someone has edited the znode. We ignore that, because a teardown is final, and
    // `begin` must activate this framework.
    if (!node.tornDown || bundled !== undefined) return framework;
    framework.lifecycle.send({ type: 'TORN_DOWN' });
    // It has no launches left to kill.
    if (node.isCompleted) this.tearingDown.pop();
    return framework;
  }

  /** Call after recovery: activates `bundled`, and starts the reregistration timeout of the others. */
  begin(bundled: Framework): void {
    for (const framework of this.store.all())
      if (framework !== bundled && !framework.isTornDown)
        framework.lifecycle.send({ type: 'RECOVERED' });
    bundled.lifecycle.send({ type: 'SUBSCRIBE_RECEIVED', failoverTimeoutMs: 0 });
    bundled.lifecycle.send({ type: 'SUBSCRIBED' });
    this.deps.eventBus.onFrameworkSubscribed(bundled);
  }

  /**
   * Subscribes a framework. An unknown id creates a new one, as in Mesos. `onSubscribed` is called
   * after the commit, before SUBSCRIBED is delivered; `onSuperseded` is called instead if another
   * subscription has replaced this one by then. Throws NO_FRAMEWORK for a torn-down framework,
   * NOT_ALLOWED and TOO_MANY_REQUESTS.
   */
  subscribe(
    { framework_info: info, suppressed_roles = [], offer_constraints }: FrameworkDescription,
    caller: Caller,
    stream: (framework: Framework) => EventStream,
    onSubscribed: (framework: Framework) => void,
    onSuperseded: (error: MesozooError) => void,
  ): void {
    const known = info.id && this.store.get(info.id.value as FrameworkId);
    checkRoles(this.deps.ledger.roles, caller, getFrameworkRoles(info), known);
    const framework =
      info.id === undefined
        ? this.createWithNewId(caller.name, info)
        : this.getOrCreate(info.id.value as FrameworkId, caller.name, info);
    if (framework.isBundled)
      throw new MesozooError(
        'NO_FRAMEWORK',
        `the framework id ${framework.id} is reserved for the cluster`,
      );
    checkOwner(caller, framework);
    // As in Mesos, a resubscription cannot change the user, checkpointing or the principal.
    const { user, checkpoint, principal = info.principal } = framework.info;
    const changed = { ...info, user, checkpoint, principal, id: { value: framework.id } };
    const error = validateInfoSize(changed);
    if (error !== undefined) {
      // This call has created the framework, so the refusal must not leave it behind.
      if (framework.lifecycle.matches('registering')) {
        framework.lifecycle.stop();
        this.store.discard(framework);
      }
      throw error;
    }
    this.endStream(framework, 'Framework failed over');
    framework.info = changed;
    framework.subscribedAtMs = this.deps.clock.wallMs();
    framework.filters.clear();
    framework.suppressed = new Set(suppressed_roles.map(normalizeRole));
    framework.offerConstraints = new OfferConstraintMatcher(info, offer_constraints);
    const current = stream(framework);
    framework.stream = current;
    framework.lifecycle.send({
      type: 'SUBSCRIBE_RECEIVED',
      failoverTimeoutMs: framework.info.failover_timeout * 1000,
    });
    this.deps.log.info('framework subscribes', { frameworkId: framework.id, name: info.name });
    this.deps.writes.afterCommit(() => {
      if (framework.stream !== current) {
        onSuperseded(new MesozooError('FAILED_OVER'));
        return;
      }
      onSubscribed(framework);
      framework.lifecycle.send({ type: 'SUBSCRIBED' });
      this.suppress(framework, framework.suppressed);
      framework.send(this.subscribedEvent(framework));
      this.deps.eventBus.onFrameworkSubscribed(framework);
      this.deps.statuses.resendAll(framework.launches.values());
      this.deps.operations.resendAll(framework);
    });
  }

  /**
   * Handles UPDATE_FRAMEWORK. Throws BAD_REQUEST for an immutable field, NOT_ALLOWED,
   * PAYLOAD_TOO_LARGE.
   */
  update(framework: Framework, description: FrameworkDescription): void {
    const { framework_info: info, suppressed_roles = [], offer_constraints } = description;
    validateInfoUpdate(framework, info);
    const owner = this.deps.users.onBehalfOf(framework.owner);
    checkRoles(this.deps.ledger.roles, owner, getFrameworkRoles(info), framework);
    framework.info = { ...info, id: { value: framework.id } };
    const failoverTimeoutMs = info.failover_timeout * 1000;
    framework.lifecycle.send({ type: 'UPDATED', failoverTimeoutMs });
    const { roles } = framework;
    // The update may have removed a role, whose offers we take back. An offer that answers explicit
    // resource requests of the framework stays.
    for (const offer of [...framework.offers])
      if (offer.requests.length === 0 && !roles.includes(offer.role))
        this.deps.offers.rescind(offer);
    const suppressed = suppressed_roles.map(normalizeRole);
    framework.filters.clear([...framework.suppressed].filter((role) => !suppressed.includes(role)));
    framework.offerConstraints = new OfferConstraintMatcher(info, offer_constraints);
    this.suppress(framework, suppressed);
    this.deps.eventBus.onFrameworkUpdated(framework);
    this.deps.allocator.resetOfferSearch(framework.id);
  }

  /** Suppresses offers in exactly these roles. */
  suppress(framework: Framework, roles: Iterable<string>): void {
    const suppressed = new Set(roles);
    framework.suppressed = suppressed;
    const wantsNone = suppressed.size > 0 && framework.roles.every((role) => suppressed.has(role));
    // The chart refuses the event if it is in that state already, for example after a REVIVE from a
    // framework that has suppressed nothing.
    framework.lifecycle.trySend({ type: wantsNone ? 'SUPPRESSED' : 'REVIVED' });
    syncOfferQueues(this.deps, framework);
  }

  /** The reason, if any, is sent to the framework as an ERROR event. */
  disconnect(framework: Framework, reason?: string): void {
    this.deps.log.warn('framework is disconnected', { frameworkId: framework.id, reason });
    this.endStream(framework, reason);
    framework.lifecycle.trySend({ type: 'DISCONNECTED' });
    this.deps.eventBus.onFrameworkUpdated(framework);
  }

  /** Disconnects each framework whose owner has lost a permission that it needs. */
  onPermissionsChanged(): void {
    for (const framework of [...this.store.all()]) {
      if (framework.stream === undefined) continue;
      const reason = findRevocationReason(this.deps.users.onBehalfOf(framework.owner), framework);
      if (reason !== undefined) this.disconnect(framework, reason);
    }
  }

  tearDown(framework: Framework): void {
    this.endStream(framework);
    framework.lifecycle.send({ type: 'TORN_DOWN' });
  }

  /** Call before a turn's commit: kills the launches of frameworks that were torn down. */
  settle(): void {
    for (let over = this.tearingDown.shift(); over !== undefined; over = this.tearingDown.shift()) {
      this.deps.log.info('framework is torn down', { frameworkId: over.id });
      this.store.markDirty(over);
      this.deps.eventBus.onFrameworkTornDown(over, this.deps.clock.wallMs());
      this.deps.launchLifecycle.killAll(over);
    }
  }

  listViews(): FrameworkView[] {
    return [...this.store.all()].map((framework) => ({
      frameworkId: framework.id,
      name: framework.info.name,
      owner: framework.owner,
      state: framework.lifecycle.state(),
      tasks: framework.launches.size,
      offers: framework.offers.size,
      allocated: this.deps.ledger.sumByFramework(framework.id),
    }));
  }

  listProblems(): Iterable<Problem> {
    return frameworkLimit.listProblems(
      'frameworks',
      this.store.countByOwner(),
      this.deps.users.getHolder,
    );
  }

  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    // A longer gap means that this process was paused.
    const sinceMs = Math.min(nowMs - this.tickedAtMs, STEP_MAX_MS);
    this.tickedAtMs = nowMs;
    if (this.deps.leader.isReachable()) this.pausableClock.advance(sinceMs);
    this.evictDisconnected();
    this.dropOldest();
    for (const framework of this.store.all())
      if (framework.offerRoles.size > 0 && framework.filters.pollExpired())
        this.deps.allocator.resetOfferSearch(framework.id);
    // A stream's `tick` returns false when a framework on NATS has been silent for too long.
    for (const framework of [...this.store.all()])
      if (framework.lifecycle.matches('subscribed') && framework.stream?.tick() === false)
        this.disconnect(framework);
  }

  /**
   * Before users would be refused for the total, evicts the oldest disconnected frameworks without
   * tasks. They can subscribe again later.
   */
  private evictDisconnected(): void {
    const missing = this.store.size - this.evicting.size - (frameworkLimit.unreserved - FREE_SLOTS);
    if (missing <= 0) return;
    const disconnected = [...this.store.all()].filter(
      ({ lifecycle, isEmpty }) => lifecycle.matches('disconnected') && isEmpty,
    );
    disconnected.sort((a, b) => a.subscribedAtMs - b.subscribedAtMs);
    for (const framework of disconnected.slice(0, missing)) {
      this.evicting.add(framework);
      this.tearDown(framework);
    }
  }

  /**
   * Deletes the oldest completed frameworks. A deleted id may subscribe again, as a new framework.
   */
  private dropOldest(): void {
    const over = [...this.store.all()].filter((each) => this.store.isCompleted(each));
    over.sort((a, b) => a.subscribedAtMs - b.subscribedAtMs);
    const oldest = over.slice(0, Math.max(0, over.length - TORN_DOWN_MAX));
    for (const framework of new Set([
      ...oldest,
      ...over.filter((each) => this.evicting.has(each)),
    ])) {
      this.evicting.delete(framework);
      this.store.drop(framework);

      this.deps.eventBus.deletedFrameworks.addCounts(framework.activity);
    }
  }

  /** Throws NO_FRAMEWORK. */
  private getOrThrow(id: string): Framework {
    const framework = this.store.get(id as FrameworkId);
    if (framework !== undefined && this.evicting.has(framework))
      throw new MesozooError('TOO_MANY_REQUESTS', `framework ${id} is being evicted: retry`);
    if (framework === undefined || framework.isTornDown)
      throw new MesozooError(
        'NO_FRAMEWORK',
        framework === undefined
          ? `there is no framework ${id}: subscribe without an id to get one`
          : `the framework ${id} was torn down: subscribe without an id to get a new one`,
      );
    return framework;
  }

  private getOrCreate(id: FrameworkId, owner: string, info: FrameworkInfo): Framework {
    if (this.store.has(id)) return this.getOrThrow(id);
    this.checkFrameworkLimit(owner);
    return this.create(id, owner, info, this.deps.clock.wallMs());
  }

  private checkFrameworkLimit(owner: string): void {
    frameworkLimit.require(this.store.countByOwner(), this.deps.users.getHolder(owner));
  }

  private createWithNewId(owner: string, info: FrameworkInfo): Framework {
    this.checkFrameworkLimit(owner);
    const { clock, random } = this.deps;
    const name = info.name.replace(/[^A-Za-z0-9_-]/g, '-').slice(0, 60);
    for (;;) {
      const suffix = Math.floor(random.next() * 2 ** 40).toString(36);
      const time = Math.floor(clock.wallMs()).toString(36);
      const id = `${/^[A-Za-z0-9]/.test(name) ? '' : 'f'}${name}-${time}${suffix}` as FrameworkId;
      if (!this.store.has(id)) return this.create(id, owner, info, clock.wallMs());
    }
  }

  private create(
    id: FrameworkId,
    owner: string,
    info: FrameworkInfo,
    subscribedAtMs: number,
    launchOwner = this.deps.externalOwner,
  ): Framework {
    const { clock, inspection } = this.deps;
    const framework = new Framework(
      id,
      owner,
      info,
      launchOwner,
      subscribedAtMs,
      new Filters(clock),
    );
    const input = { failoverTimeoutMs: info.failover_timeout * 1000 };
    const options = { id: CHART_PREFIX + id, clock: this.pausableClock, inspection, input };
    framework.lifecycle = new Lifecycle(this.chart, options);
    this.store.add(framework);
    return framework;
  }

  private endStream(framework: Framework, message?: string): void {
    const { stream } = framework;
    if (stream === undefined) return;
    framework.stream = undefined;
    if (message === undefined) stream.end();
    else {
      stream.deliver({ type: 'ERROR', error: { message } });
      // The event is sent only after the commit, and a NATS stream that has ended would drop it.
      this.deps.writes.afterCommit(() => stream.end());
    }
  }

  private subscribedEvent(framework: Framework): FrameworkEvent {
    return {
      type: 'SUBSCRIBED',
      subscribed: {
        framework_id: { value: framework.id },
        heartbeat_interval_seconds: HEARTBEAT_SECONDS,
        master_info: this.deps.masterInfo,
      },
    };
  }
}
