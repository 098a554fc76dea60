/**
 * Ends the attempts of an agent that shuts down, each with its own grace period
 * (docs/design/services.md#shutdown-of-a-host). A task that has asked for a warning gets it first,
 * as in a drain. The master retires the instances of services, as in an update. Whatever no master
 * takes care of, this class takes through the same steps with what the host knows: wait for
 * dependents, leave the proxy, drain, and signal.
 */
import type { AttemptId } from '#protocol/core/ids.ts';
import { formatConnectionWait, type StopSettings } from '#protocol/services/catalog.ts';
import {
  FOREIGN_DEPENDENTS_MS,
  findDependents,
  HURRIED_GRACE_SECONDS,
  SHUTDOWN_LEASE_MS,
  SHUTDOWN_SKEW_MS,
} from '#protocol/services/stop-policy.ts';
import { getTaskWarningMs } from '#protocol/tasks/spec/task-info.ts';
import type { Clock } from '../../ports/actor.ts';
import type { HostShutdown, StoppingTask } from '../../ports/host-shutdown.ts';
import {
  type Attempt,
  getInstance,
  getKillGraceMs,
  getVariable,
  isLive,
  isUnderWay,
} from '../model/attempt.ts';
import type { Registration } from './registration.ts';

const POLL_MS = 200;
/** What the agent and the servers need for their own stop, before the init system kills them. */
const EXIT_RESERVE_MS = 10_000;
/** For a service that is missing from the catalog, the host's stored list of services. */
const DEFAULT_SETTINGS: StopSettings = {
  dependsOn: [],
  delaySeconds: 1,
  timeoutSeconds: 30,
  graceSeconds: 0,
};

export interface AttemptStopperDeps {
  readonly clock: Clock;
  readonly registration: Pick<Registration, 'currentMaster' | 'announceDraining'>;
  readonly catalog: { countAwaitedConnections(endpointId: string): number };
  readonly host: HostShutdown | undefined;
  /** An agent that only cleans up does not pass the master's catalog on to the proxy. */
  readonly asksMaster: boolean;
  readonly warningMsMax: number;
  stop(attempt: Attempt, graceMs: number, warningMs?: number): void;
  /** Called once, when each attempt has ended or been sent SIGKILL. */
  onDone(): void;
}

/** Times are monotonic. */
interface Entry extends Omit<StoppingTask, 'status'> {
  readonly attempt: Attempt;
  /**
   * Until this time, we leave the instance to the master. The master renews the time with each
   * `retiring` message; if it falls silent, we drain the instance ourselves.
   */
  leaseEndMs: number;
  withdrawnAtMs?: number;
  /** Its grace period has been shortened to end at the deadline. */
  isLimited?: boolean;
}

export class AttemptStopper {
  private readonly deps: AttemptStopperDeps;
  private readonly entries: readonly Entry[];
  private readonly settings: ReadonlyMap<string, StopSettings | undefined>;
  private readonly beganAtMs: number;
  /** Monotonic time by which all attempts must have ended. Usually Infinity. */
  private readonly deadlineMs: number;
  private announcedCount = 0;

  constructor(deps: AttemptStopperDeps, attempts: readonly Attempt[]) {
    this.deps = deps;
    this.beganAtMs = deps.clock.monotonicMs();
    const leaseEndMs = this.beganAtMs + (deps.asksMaster ? SHUTDOWN_LEASE_MS : 0);
    this.entries = attempts.map((attempt) => {
      const name = getInstance(attempt) ?? { index: getDisplayName(attempt) };
      return { ...name, attempt, leaseEndMs };
    });
    // An idle agent skips the catalog and the slow query for the init system's deadline.
    const catalog = attempts.length > 0 ? deps.host?.readCatalog() : undefined;
    this.settings = new Map(catalog?.map(({ name, stop }) => [name, stop]));
    const leftMs = catalog === undefined ? Infinity : deps.host!.readTimeLeftMs();
    this.deadlineMs = deps.clock.monotonicMs() + leftMs - Math.min(EXIT_RESERVE_MS, leftMs / 4);
  }

  /** Returns the instances that the master is asked to retire. */
  listForMaster(): AttemptId[] {
    const instances = this.listLive().filter(({ service }) => service !== undefined);
    return this.deps.asksMaster ? instances.map(({ attempt }) => attempt.attemptId) : [];
  }

  /** Returns the instances that needed SIGKILL. */
  listKilled(): { name: string; graceSeconds: number }[] {
    return this.entries.flatMap(({ service, index, attempt: { killedAfterMs } }) =>
      killedAfterMs === undefined
        ? []
        : { name: `${service}[${index}]`, graceSeconds: killedAfterMs / 1000 },
    );
  }

  onRetiring(attemptIds: readonly AttemptId[]): void {
    for (const entry of this.entries)
      if (attemptIds.includes(entry.attempt.attemptId))
        entry.leaseEndMs = this.deps.clock.monotonicMs() + SHUTDOWN_LEASE_MS;
  }

  /** Takes the next step for each attempt, and repeats that until all have ended. */
  run(): void {
    const { clock, host, registration } = this.deps;
    const live = this.listLive();
    // The message lists the remaining instances, so the master gets a new one whenever that
    // changes.
    const services = live.flatMap(({ service }) => service ?? []);
    if (services.length !== this.announcedCount) registration.announceDraining();
    this.announcedCount = services.length;
    const peers = services.length > 0 ? host?.readPeers() : undefined;
    // Peers are the other agents on this host. One that is stopped together with us may not have
    // published its instances yet, and one of those may depend on ours. So for a short time we
    // assume that every service has an instance that must stop first.
    const mayMissPeers =
      peers?.isComplete === false && clock.monotonicMs() - this.beganAtMs < SHUTDOWN_SKEW_MS;
    const stopping = services.concat(
      peers?.instances.flatMap(({ service }) => service ?? []) ?? [],
    );
    const candidates = mayMissPeers ? [...this.settings.keys()] : stopping;
    const instances = live.map((entry) => {
      const { service, index } = entry;
      return { service, index, status: this.advance(entry, candidates) };
    });
    host?.publish(instances);
    if (live.length > 0) clock.after(POLL_MS, () => this.run());
    else this.deps.onDone();
  }

  /** Returns the attempt's status. `candidates` are the services that may have to stop first. */
  private advance(entry: Entry, candidates: readonly string[]): string {
    const { host, warningMsMax } = this.deps;
    const { attempt, service } = entry;
    const settings = this.settings.get(service ?? '') ?? DEFAULT_SETTINGS;
    // A change of the grace period may have reached only the catalog.
    const graceMs = Math.max(getKillGraceMs(attempt), settings.graceSeconds * 1000);
    const leftMs = this.deadlineMs - this.deps.clock.monotonicMs();
    // The init system kills everything at the deadline, and a server that is killed without its
    // signal may lose data. So we stop waiting for dependents and connections when only the grace
    // period is left, but not before half of the time has passed.
    const isDue = leftMs <= Math.min(graceMs, (this.deadlineMs - this.beganAtMs) / 2);
    // The operator has asked for a quick stop, so we skip the order, the drain and the warning.
    if (host?.isHurried()) this.signal(entry, Math.min(graceMs, HURRIED_GRACE_SECONDS * 1000));
    else if (leftMs < graceMs && (isDue || attempt.stopping !== undefined)) {
      if (!entry.isLimited) this.signal(entry, Math.max(0, Math.floor(leftMs / 1000) * 1000));
      entry.isLimited = true;
    } else if (service === undefined) {
      // A kill that is under way keeps the grace period that it was given.
      if (attempt.stopping === undefined)
        this.deps.stop(attempt, graceMs, getTaskWarningMs(attempt.task!.info, warningMsMax));
    } else if (attempt.stopping === undefined) {
      const dependents = this.listAwaitedDependents(service, candidates);
      // An instance that has not started yet has no clients.
      if (attempt.started !== undefined) {
        if (dependents.length > 0) return `stops after ${dependents.sort().join(', ')}`;
        if (this.isLeftToMaster(entry) || !this.drain(entry, settings))
          return this.describeDrain(entry, settings);
      }
      this.signal(entry, graceMs);
    }
    if (attempt.stopping?.atAgeMs !== undefined) {
      const warningMs = getTaskWarningMs(attempt.task!.info, warningMsMax);
      return `has up to ${warningMs / 1000} s to save after its warning`;
    }
    return `has up to ${attempt.lifecycle.snapshot().context.graceMs / 1000} s to exit`;
  }

  private describeDrain(entry: Entry, { timeoutSeconds }: StopSettings): string {
    const count = this.deps.catalog.countAwaitedConnections(getEndpointId(entry));
    return count === 0 ? 'draining' : formatConnectionWait(count, timeoutSeconds);
  }

  private listAwaitedDependents(service: string, candidates: readonly string[]): string[] {
    const { settings } = this;
    // Anybody may depend on a service, and could keep it from its signal until the host loses
    // power. So we wait only a limited time for the dependents of other owners.
    const awaitsAll = this.deps.clock.monotonicMs() - this.beganAtMs < FOREIGN_DEPENDENTS_MS;
    return findDependents(service, candidates, (name) => settings.get(name)?.dependsOn).filter(
      (name) => awaitsAll || settings.get(name)?.owner === settings.get(service)?.owner,
    );
  }

  private isLeftToMaster({ leaseEndMs, withdrawnAtMs }: Entry): boolean {
    const { clock, registration } = this.deps;
    const hasMaster = registration.currentMaster !== undefined;
    return hasMaster && withdrawnAtMs === undefined && clock.monotonicMs() < leaseEndMs;
  }

  /** Returns whether the drain is over. */
  private drain(entry: Entry, { delaySeconds, timeoutSeconds }: StopSettings): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    entry.withdrawnAtMs ??= nowMs;
    const isUnused = this.deps.host?.withdraw(getEndpointId(entry), 'draining') ?? true;
    const seconds = (nowMs - entry.withdrawnAtMs) / 1000;
    return seconds >= delaySeconds && (isUnused || seconds >= timeoutSeconds);
  }

  private signal(entry: Entry, graceMs: number): void {
    if (entry.service !== undefined) this.deps.host?.withdraw(getEndpointId(entry), 'stopping');
    this.deps.stop(entry.attempt, graceMs);
  }

  private listLive(): Entry[] {
    return this.entries.filter(({ attempt }) => {
      const { lifecycle, task } = attempt;
      // A framework's launch cannot be given up, and may hang for ever.
      if (lifecycle.matches('cancelling')) return task!.prerequisites !== undefined;
      // The process has exited. The attempt needs us only if its transfer is yet to be cancelled.
      if (lifecycle.matches('finalizing')) return isUnderWay(attempt);
      return isLive(attempt) && !lifecycle.matches('killing');
    });
  }
}

/** Operators know a submitted task by its number, and a framework's task by its name. */
function getDisplayName(attempt: Attempt): string {
  return getVariable(attempt, 'MESOZOO_TASK_NUMBER') ?? attempt.task!.info.name;
}

/** An endpoint has the id of its task, with which the id of an attempt begins. */
function getEndpointId({ attempt }: Entry): string {
  return attempt.attemptId.split('.')[0]!;
}
