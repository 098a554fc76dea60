/**
 * The bundled framework `tasks`, which runs what is submitted on `mz.task.submit`. It persists its
 * state (tasks with their launches, dependencies, retries) in the tree. This file is its side
 * towards the master: recovery, the steps of a turn, and queries. wired-components.ts builds it.
 *
 * A task's path: api/handlers.ts → submit/submit.ts and admission.ts →
 * lifecycle/task-lifecycle.ts → lifecycle/resource-requests.ts → the master's allocator →
 * lifecycle/attempts.ts.
 */

import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import {
  type BundledDeps,
  type BundledFramework,
  concatWriteGroups,
  type WriteGroup,
} from '../../client/system/bundled-framework.ts';
import type { LaunchRecovery } from '../../client/system/launch-host.ts';
import { findServiceSecretOwners } from '../services/needs/secrets.ts';
import { interleavePuts } from '../services/store/write-order.ts';
import { resolveTaskId } from './api/task-numbers.ts';
import { buildSuccessMetric } from './cron/outcomes.ts';
import { listPastAllocations } from './history/accounting.ts';
import { hasRequest } from './lifecycle/resource-requests.ts';
import type { Call } from './model/calls.ts';
import type { Task } from './model/task.ts';
import { encodeTaskState, type StateEncoder } from './model/task-codec.ts';
import { assertStateConsistent } from './model/task-consistency.ts';
import { restoreTasks } from './restore-tasks.ts';
import { createSecretUses } from './secret-uses.ts';
import { SegmentReader } from './store/segment-reader.ts';
import type { Orphan } from './store/task-store.ts';
import type { WiredComponents } from './wired-components.ts';

export class TasksFramework implements BundledFramework {
  readonly attempts: BundledFramework['attempts'];
  readonly handlers: BundledFramework['handlers'];
  readonly metricsCollector: BundledFramework['metricsCollector'];
  private readonly deps: BundledDeps;
  private readonly parts: WiredComponents;
  private movesVersion = 0;

  constructor(parts: WiredComponents) {
    this.attempts = parts.attempts;
    this.handlers = parts.handlers;
    this.metricsCollector = parts.metricsCollector;
    this.deps = parts.deps;
    this.parts = parts;
  }

  getRecordPath(taskId: TaskId): string {
    const segment = this.parts.taskStore.get(taskId)?.call?.segment;
    return segment ? treePaths.callSegment(segment.serial) : treePaths.task(taskId);
  }

  resolveTaskId(text: string): string {
    return resolveTaskId(this.parts.taskStore, text);
  }

  identifyTask(taskId: string) {
    const task = this.parts.taskStore.get(taskId as TaskId);
    return task && { name: task.request.name, number: task.order };
  }

  recover(launches: LaunchRecovery, ready: () => void): void {
    const { parts } = this;
    // A task can have a lease: it is killed when a certain session or another task ends. Such a
    // session may have ended while there was no leader, so we check before any task starts.
    const checkLeases = () =>
      parts.lifecycle.leases.poll(() => {
        parts.lifecycle.leases.start();
        ready();
      });
    const segments = new SegmentReader(this.deps.seal, parts.segments);
    const recoverTasks = () =>
      parts.recovery.start(
        [parts.archiver.accounting, parts.ends.positions, parts.uses, parts.functions, segments],
        () => segments.replay(this.deps.ports.clock.wallMs()),
        (...found) => this.restore(launches, ...found),
        checkLeases,
      );
    parts.services.store.recover(() => parts.schedules.store.recover(recoverTasks));
  }

  private *restore(
    launches: LaunchRecovery,
    tasks: readonly Task[],
    orphans: readonly Orphan[],
  ): Steps<void> {
    yield* restoreTasks(this.parts, launches, tasks, orphans);
    this.deps.secrets.watchUse(createSecretUses(this.parts.stores, this.parts.historyMs));
    this.deps.sources.watchUse(this.parts.sourceUses);
  }

  tick(): void {
    const { parts } = this;
    parts.lifecycle.tick();
    parts.lifecycle.arrays.tick();
    parts.failedAttempts.tick();
    parts.calls.tick();
    parts.runs.tick();
    parts.output.tick();
    parts.schedules.tick();
    parts.waits.tick();
    parts.directories.tick(parts.requests.tasksWithDirectory);
    parts.uses.tick();
    parts.archiver.tick();
    parts.health.tick();
    parts.taskStore.archived?.tick();
    parts.taskStore.archivedCalls?.tick();
    parts.taskStore.listIndexes.call.tick();
  }

  beforeWrites(): void {
    const { parts } = this;
    parts.runs.flush();
    parts.lifecycle.throttles.flush();
    // A lease that has ended must kill its calls before they start.
    if (!parts.lifecycle.leases.isCatchingUp) parts.calls.flush();
    parts.notifications.submitSenders();
    this.observeMoves();
    parts.services.reconcile();
    parts.imageTasks.updateRequests(parts.requests);
    parts.requests.flush();
    parts.reservationHolders.update();
  }

  isCatchingUp(): boolean {
    return this.parts.isCatchingUp();
  }

  takeChanges(): Iterable<WriteGroup> {
    const { parts } = this;
    const acl = this.deps.privateAcl();
    const services = parts.services.store.takeChanges();
    const encodeState: StateEncoder = (task) => {
      assertStateConsistent(task);
      return encodeTaskState(task, this.deps.launches);
    };
    const writeCalls = (calls: readonly Call[]) => parts.segments.write(calls, acl);
    const tasks = parts.taskStore.takeChanges(acl, encodeState, this.deps.cipher, writeCalls);
    const encrypted = parts.encryption.takeChanges();
    parts.endRequests.answerDue();
    parts.waits.answerDue();
    const archived = parts.archiver.takeChanges();
    parts.uses.flush();
    // A failover can cut these writes anywhere. A scheduled run's task is written before the
    // schedule that records it, or a new leader would take the run for submitted and lose it.
    // Likewise a use is stored before the end or removal after which it could not be derived.
    return concatWriteGroups([
      parts.uses.records.takeChanges(acl, 'puts'),
      services.puts,
      parts.functions.takeChanges(acl),
      parts.ends.positions.takeChanges(),
      interleavePuts(tasks, services.deferred),
      services.deletes,
      parts.schedules.store.takeChanges(acl, this.deps.acl),
      encrypted,
      archived,
      parts.segments.clean(acl),
      parts.uses.records.takeChanges(acl),
    ]);
  }

  *listProblems() {
    const { parts } = this;
    yield* parts.health.listProblems();
    yield* parts.callStoreLimit.listProblems();
    yield* parts.requests.lostTasks.listProblems();
    yield* parts.heldTasks.listProblems();
    yield* parts.calls.monitor.listProblems();
    yield* parts.runs.index.listProblems();
    yield* parts.taskStore.liveLimit.listProblems();
    yield* parts.schedules.listProblems(parts.getHolder);
    yield* parts.services.listProblems(parts.getHolder);
    const services = parts.services.store.services.values();
    yield* parts.imageTasks.listProblems(services, parts.schedules.store.byName.values());
  }

  listMetrics() {
    return [buildSuccessMetric(this.parts.schedules.store.byName.values())];
  }

  pastAllocations() {
    return listPastAllocations(this.parts.taskStore.ended());
  }

  /** A request names the agent of its task's volumes, or none while they move. */
  private observeMoves(): void {
    const { parts } = this;
    const version = this.deps.serviceHost.volumes.getMovesVersion();
    if (version === this.movesVersion) return;
    this.movesVersion = version;
    parts.services.onMovesChanged();
    for (const task of parts.taskStore.all())
      if (task.request.volumes && hasRequest(task)) parts.requests.enqueue(task);
  }

  taskWithVolume(name: string, user: string): string | undefined {
    for (const { id, owner, chart, request } of this.parts.taskStore.all())
      if (!chart.isFinal && owner === user && request.volumes?.some((one) => one.name === name))
        return id;
    return undefined;
  }

  *listOwners(): Generator<string> {
    const { parts } = this;
    const { counts, calls } = parts.taskStore.liveLimit;
    for (const [owner] of [...counts.holdings(), ...calls.holdings()]) yield owner;
    for (const name of parts.schedules.store.byName.keys()) yield parseQualifiedName(name).owner;
    for (const { owner } of parts.services.store.services.values()) yield owner;
    yield* findServiceSecretOwners(parts.services.store).values();
  }

  *listServiceAgents(): Generator<string> {
    const { parts } = this;
    yield* this.deps.workers.listAgents!();
    for (const { binding, unconfirmed = [], volatile } of parts.services.store.services.values()) {
      if (binding !== undefined) yield binding.agentId;
      for (const { agentId } of [...unconfirmed, ...volatile.lastEnds.values()])
        if (agentId) yield agentId;
    }
  }

  encryptClearRecords(): void {
    const { parts } = this;
    parts.services.store.encryptClearRecords();
    parts.schedules.store.encryptClearRecords(this.deps.getRecordBytesMax());
    parts.encryption.start();
  }

  hasLiveTasks(): boolean {
    return this.parts.taskStore.liveCount > 0;
  }

  queueAgeMs(wallMs: number): number {
    return this.parts.taskStore.queueAgeMs(wallMs);
  }

  countByState() {
    return this.parts.taskStore.countByState();
  }
}
