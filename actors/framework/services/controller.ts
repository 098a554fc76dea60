/**
 * Reconciles a service with its desired instance count: launches missing instances across the
 * agents, kills surplus ones, and replaces those that end or become unreachable. Offers are
 * suppressed while no instance is missing.
 *
 * Each subscription starts with task reconciliation, so that a restarted controller adopts its
 * predecessor's instances. It sends an implicit RECONCILE, then an explicit one for a nonexistent
 * id, whose answer acts as a barrier. Nothing is launched before the barrier, and the master
 * ignores calls of earlier subscriptions, so no instance is duplicated.
 */

import type { Offer, TaskStatus } from '../../../protocol/frameworks/framework-events.ts';
import { HEALTH_REASON, hasPassed } from '../../../protocol/tasks/check-results.ts';
import { isFinal, type TaskState } from '../../../protocol/tasks/task-states.ts';
import type { Clock, Logger, Random, Timer } from '../../ports/actor.ts';
import type { SchedulerLink } from '../../shared/scheduler/scheduler-link.ts';
import { byAgent } from '../sdk/agent-offers.ts';
import { Scheduler } from '../sdk/scheduler.ts';
import { CrashBackoff } from './backoff.ts';
import { type Placement, selectSurplus, spread } from './placement.ts';
import {
  buildInstanceTask,
  type InstanceRecord,
  listPorts,
  type Registry,
  type ServiceSpec,
} from './spec.ts';

export interface ControllerDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly spec: ServiceSpec;
  readonly registry: Registry;
  /** The instances that an earlier run registered. */
  readonly records: ReadonlyMap<string, InstanceRecord>;
  /** Called when the subscription has ended permanently. */
  readonly onEnded: (message: string) => void;
}

interface Instance {
  readonly id: string;
  readonly agentId: string;
  /** Undefined if an earlier run launched the instance but did not register it. */
  readonly record: InstanceRecord | undefined;
  state: InstanceRecord['state'] | 'unreachable';
  /**
   * Monotonic start time; undefined until the instance runs, and -Infinity for an adopted instance.
   */
  startedAtMs: number | undefined;
  /** Monotonic time at which the last KILL was sent. */
  killedAtMs: number | undefined;
}

const TICK_MS = 1000;
/**
 * KILL is resent after this time if the task has not ended, because the call may have been lost.
 */
const KILL_RETRY_MS = 10_000;
/** Reconciliation is restarted if the master has not completed it within this time. */
const RECONCILE_RETRY_MS = 10_000;
/** The filter for unneeded offers. `revive` clears it when an instance must be replaced. */
const NOT_NEEDED = { refuse_seconds: 60 };
/** Terminal states that the command itself causes. */
const crashes: ReadonlySet<TaskState> = new Set(['TASK_FINISHED', 'TASK_FAILED', 'TASK_ERROR']);

export class ServiceController {
  private readonly deps: ControllerDeps;
  private readonly scheduler: Scheduler;
  private readonly instances = new Map<string, Instance>();
  private readonly backoff = new CrashBackoff();
  private desired: number | undefined;
  /** The id of the barrier task while reconciliation is in progress. */
  private barrier: string | undefined;
  private reconcileStartedAtMs = 0;
  private isSubscribed = false;
  /** Instances that the master has confirmed during this subscription. */
  private confirmed = new Set<string>();
  private offers: Offer[] = [];
  private isSuppressed = false;
  private drained: (() => void) | undefined;
  private timer: Timer;

  constructor(link: SchedulerLink, deps: ControllerDeps) {
    this.deps = deps;
    this.scheduler = new Scheduler(link, {
      subscribed: () => this.startReconciliation(),
      offers: (offers) => {
        this.offers.push(...offers);
        this.converge();
      },
      rescinded: (id) => {
        this.offers = this.offers.filter((offer) => offer.id.value !== id);
      },
      update: (status) => this.update(status),
      error: (message) => {
        this.stop();
        deps.onEnded(message);
      },
      callFailed: ({ type }, error) => {
        // No retry is needed here: the next tick detects the missing effect.
        deps.log.debug('call failed', { type, code: error.code });
        if (type === 'SUPPRESS') this.isSuppressed = false;
        if (type === 'REVIVE') this.isSuppressed = true;
      },
    });
    this.timer = deps.clock.after(TICK_MS, () => this.tick());
  }

  /** The ids of the instances that are starting or running. */
  get ids(): readonly string[] {
    return this.alive().map(({ id }) => id);
  }

  scaleTo(instances: number): void {
    if (this.desired === instances) return;
    this.desired = instances;
    this.deps.log.info('scaled', { instances });
    this.converge();
  }

  /** Kills all instances, and calls `done` once when all reachable ones have ended. */
  drain(done: () => void): void {
    this.drained = done;
    this.deps.log.info('draining', { instances: this.instances.size });
    this.converge();
  }

  /** Removes the framework, including any tasks that still run. */
  teardown(done: () => void): void {
    this.scheduler.teardown((result) => {
      // Without a subscription the call fails; the failover timeout then has the same effect.
      if (!result.ok) this.deps.log.warn('teardown failed', { code: result.error.code });
      done();
    });
  }

  /** Stops the controller and leaves the instances running. */
  stop(): void {
    this.isSubscribed = false;
    this.timer.cancel();
  }

  // ── Reconciliation ────────────────────────────────────────────────────────────────────────────────────────

  private startReconciliation(): void {
    this.isSubscribed = true;
    this.isSuppressed = false;
    this.offers = [];
    this.confirmed = new Set();
    const barrier = this.generateId('barrier');
    this.barrier = barrier;
    this.reconcileStartedAtMs = this.deps.clock.monotonicMs();
    this.scheduler.reconcile([], (result) => {
      // Send the barrier only now: if the first call were lost, the barrier's answer would imply
      // that nothing runs.
      if (result.ok && this.barrier === barrier) this.scheduler.reconcile([{ value: barrier }]);
    });
  }

  private finishReconciliation(): void {
    this.barrier = undefined;
    for (const { id } of [...this.instances.values()])
      if (!this.confirmed.has(id)) this.removeInstance(id);
    for (const id of this.deps.records.keys())
      if (!this.instances.has(id)) this.deps.registry.withdraw(id);
    this.deps.log.info('found', { instances: this.instances.size });
    this.converge();
  }

  private update(status: TaskStatus): void {
    const id = status.task_id.value;
    if (id === this.barrier) {
      this.finishReconciliation();
      return;
    }
    this.confirmed.add(id);
    if (isFinal(status.state)) this.ended(id, status);
    else this.onInstanceUpdate(this.instances.get(id) ?? this.adopt(status), status);
    this.scheduler.acknowledge(status);
    this.converge();
  }

  private adopt(status: TaskStatus): Instance {
    const id = status.task_id.value;
    const record = this.deps.records.get(id);
    const instance: Instance = {
      id,
      agentId: status.agent_id?.value ?? '',
      record,
      state: 'starting',
      startedAtMs: Number.NEGATIVE_INFINITY,
      killedAtMs: undefined,
    };
    this.instances.set(id, instance);
    return instance;
  }

  private onInstanceUpdate(instance: Instance, status: TaskStatus): void {
    const { state } = status;
    const { registry, clock, log } = this.deps;
    const { id, record } = instance;
    if (state === 'TASK_UNREACHABLE') {
      if (instance.state !== 'unreachable') log.warn('instance unreachable', { id });
      instance.state = 'unreachable';
      registry.withdraw(id);
    } else if (state === 'TASK_RUNNING') {
      const next = deriveState(instance, status);
      if (next === instance.state) return;
      instance.state = next;
      if (next === 'running') instance.startedAtMs ??= clock.monotonicMs();
      if (record === undefined) {
        // Clients cannot discover an unregistered instance, so replace it.
        log.warn('instance without an address', { id });
        this.kill(instance);
        return;
      }
      registry.register({ ...record, state: next });
      log.info(`instance ${next}`, { id, hostname: record.hostname, ports: record.ports });
    }
  }

  private ended(id: string, { state, reason, message }: TaskStatus): void {
    const instance = this.instances.get(id);
    if (instance === undefined) return;
    this.deps.log.info('instance ended', { id, state, reason, message });
    this.removeInstance(id);
    if (instance.killedAtMs !== undefined || !(crashes.has(state) || reason === HEALTH_REASON))
      return;
    const nowMs = this.deps.clock.monotonicMs();
    this.backoff.ended(nowMs, nowMs - (instance.startedAtMs ?? nowMs));
    const waitMs = this.backoff.waitMs(nowMs);
    if (waitMs > 0) this.deps.log.warn('instances are crashing; backing off', { waitMs });
  }

  private removeInstance(id: string): void {
    this.instances.delete(id);
    this.deps.registry.withdraw(id);
  }

  private alive(): Instance[] {
    return [...this.instances.values()].filter(
      ({ state, killedAtMs }) => state !== 'unreachable' && killedAtMs === undefined,
    );
  }

  // ── Convergence ─── ───────────────────────────────────────────────────────────────────────────────────────

  private converge(): void {
    if (!this.isSubscribed || this.barrier !== undefined) return;
    const desired = this.drained === undefined ? this.desired : 0;
    if (desired === undefined) return;
    const alive = this.alive();
    const unhealthy = alive.filter(({ state }) => state === 'unhealthy');
    const others = alive.filter(({ state }) => state !== 'unhealthy');
    for (const instance of selectSurplus(unhealthy, alive.length - desired)) this.kill(instance);
    for (const instance of selectSurplus(others, others.length - desired)) this.kill(instance);
    const missing = desired - alive.length;
    if (missing > 0 && this.backoff.waitMs(this.deps.clock.monotonicMs()) === 0)
      this.launchMissing(missing);
    else this.suppressOffers();
    if (this.drained !== undefined) this.finishDraining(this.drained);
  }

  private launchMissing(missing: number): void {
    if (this.isSuppressed) {
      this.isSuppressed = false;
      this.scheduler.revive();
    }
    const agents = byAgent(this.offers.splice(0));
    const present = (agentId: string) =>
      this.alive().filter((instance) => instance.agentId === agentId).length;
    const placements = spread(agents, missing, this.deps.spec.resources, present);
    for (const agent of agents) {
      const here = placements.filter((placement) => placement.agent === agent);
      if (here.length === 0) this.scheduler.decline(agent.offers);
      else this.launch(here);
    }
  }

  /** Launches instances that are all placed on the same agent. */
  private launch(placements: readonly Placement[]): void {
    const { spec, registry, log } = this.deps;
    const tasks = placements.map(({ agent, resources }) => {
      const id = this.generateId();
      const agentId = agent.agent_id.value;
      const { hostname } = agent;
      const ports = listPorts(resources);
      const record: InstanceRecord = {
        id,
        agentId,
        hostname,
        ports,
        state: 'starting',
        ...(spec.healthCheck && { hasHealthCheck: true }),
      };
      this.instances.set(id, {
        id,
        agentId,
        record,
        state: 'starting',
        startedAtMs: undefined,
        killedAtMs: undefined,
      });
      this.confirmed.add(id);
      registry.register(record);
      log.info('instance launched', { id, hostname });
      return buildInstanceTask(spec, id, agent, resources);
    });
    const ids = tasks.map(({ task_id }) => task_id);
    this.scheduler.launch(placements[0]!.agent.offers, tasks, undefined, (result) => {
      if (result.ok) return;
      log.warn('launch failed', { ids, code: result.error.code });
      if (result.error.definite) for (const { value } of ids) this.removeInstance(value);
      // If the subscription has ended, the next one reconciles anyway.
      else this.scheduler.reconcile(ids);
    });
  }

  private kill(instance: Instance): void {
    instance.killedAtMs = this.deps.clock.monotonicMs();
    this.scheduler.kill({ value: instance.id });
  }

  private suppressOffers(): void {
    const offers = this.offers.splice(0);
    if (offers.length > 0) this.scheduler.decline(offers, NOT_NEEDED);
    if (this.isSuppressed) return;
    this.isSuppressed = true;
    this.scheduler.suppress();
  }

  private finishDraining(done: () => void): void {
    const reachable = [...this.instances.values()].filter(({ state }) => state !== 'unreachable');
    if (reachable.length > 0) return;
    this.drained = () => undefined;
    done();
  }

  private tick(): void {
    this.timer = this.deps.clock.after(TICK_MS, () => this.tick());
    if (!this.isSubscribed) return;
    const nowMs = this.deps.clock.monotonicMs();
    if (this.barrier !== undefined && nowMs - this.reconcileStartedAtMs > RECONCILE_RETRY_MS)
      this.startReconciliation();
    for (const instance of this.instances.values())
      if (instance.killedAtMs !== undefined && nowMs - instance.killedAtMs > KILL_RETRY_MS)
        this.kill(instance);
    this.converge();
  }

  private generateId(kind = ''): string {
    const token = Buffer.from(this.deps.random.bytes(4)).toString('hex');
    return `${this.deps.spec.name}.${kind}${token}`;
  }
}

/** Derives the state of an instance whose task is TASK_RUNNING. */
function deriveState(
  { record, startedAtMs }: Instance,
  status: TaskStatus,
): InstanceRecord['state'] {
  const { healthy = !record?.hasHealthCheck, check_status: readiness } = status;
  if (healthy && (readiness === undefined || hasPassed(readiness))) return 'running';
  const hadPassed = Number.isFinite(startedAtMs) || record?.state !== 'starting';
  return hadPassed ? 'unhealthy' : 'starting';
}
