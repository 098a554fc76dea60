/**
 * The agent actor: manages one host's resources and the attempts that run on it. An *attempt* is
 * one try at running a task. A *turn* is one batch of the actor's inputs, followed by `endTurn`.
 *
 * Messages from the leading master are fenced by epoch, a number that rises with each new leader
 * (master/registration.ts), and dispatched (message-dispatcher.ts) to the attempt manager
 * (attempts/). Every change of an attempt is checkpointed in the journal (checkpoint/) and reported
 * as a status update (status-updates/). At the end of each turn the new journal records are written
 * in one append, and messages that depend on them are sent once they are durable. After a restart,
 * agent recovery (attempts/recovery.ts) rebuilds the attempts from the checkpoint.
 */

import type { AgentMessageBody } from '#protocol/agents/messages.ts';
import { pack } from '#protocol/core/codec.ts';
import type { AttemptId, MasterId } from '#protocol/core/ids.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type { Actor, Logger } from '../ports/actor.ts';
import { RecordCipher } from '../shared/auth/record-cipher.ts';
import { Seal } from '../shared/auth/seal.ts';
import type { MetricFamily } from '../shared/prometheus.ts';
import { startHttpServer } from './api/server.ts';
import { hasFetchedFiles, isTaskRequest } from './attempts/attempt-files.ts';
import { AttemptHooks, type AttemptHooksDeps } from './attempts/attempt-hooks.ts';
import { AttemptManager } from './attempts/attempt-manager.ts';
import type { CallRelay } from './calls/call-relay.ts';
import { createCallRelay } from './calls/create-relay.ts';
import {
  type AgentIdentity,
  newIdentity,
  readIdentity,
  saveIdentity,
} from './checkpoint/identity.ts';
import { Journal } from './checkpoint/journal.ts';
import type { Replayed } from './checkpoint/records.ts';
import { createTaskAccess, type TaskAccess } from './exec/task-access.ts';
import type { Executors } from './executors/contract.ts';
import { noopExecutor } from './executors/noop.ts';
import { processExecutor } from './executors/process.ts';
import { Housekeeping } from './housekeeping.ts';
import { withAccount } from './launch/account.ts';
import { withAttemptVariables } from './launch/attempt-variables.ts';
import { withIngressProgram } from './launch/ingress-program.ts';
import { withWorkerProgram } from './launch/worker-program.ts';
import { AgentPresence } from './master/presence.ts';
import { Refusal } from './master/refusal.ts';
import { Registration } from './master/registration.ts';
import { Shutdown, type ShutdownReport } from './master/shutdown.ts';
import { MessageDispatcher } from './message-dispatcher.ts';
import {
  type AgentOptions,
  type AgentTiming,
  defaultAgentTiming,
  toAgentInfo,
} from './model/options.ts';
import type { AgentPorts } from './model/ports.ts';
import { DeviceAllocator } from './resources/device-allocator.ts';
import { Lender } from './resources/lender.ts';
import { buildAgentMetrics } from './resources/metrics.ts';
import { DirectoryCollector, SandboxGarbageCollector } from './resources/sandbox-gc.ts';
import { CatalogReplica } from './services/catalog-replica.ts';
import { buildProxyMetrics } from './services/proxy-metrics.ts';
import { StatusUpdateManager } from './status-updates/status-update-manager.ts';

export class AgentActor implements Actor {
  private readonly ports: AgentPorts;
  private readonly options: AgentOptions;
  private readonly timing: AgentTiming;
  private readonly log: Logger;
  private readonly subjects: Subjects;
  private readonly journal: Journal;
  private readonly updates: StatusUpdateManager;
  private readonly attempts: AttemptManager;
  private readonly sandboxes: SandboxGarbageCollector;
  private readonly artifacts: DirectoryCollector | undefined;
  private readonly housekeeping: Housekeeping;
  private readonly lender: Lender;
  private readonly access: TaskAccess;
  private readonly registration: Registration;
  private readonly refusal: Refusal;
  private readonly devices: DeviceAllocator;
  private readonly catalog: CatalogReplica;
  private readonly calls: CallRelay;
  private readonly dispatcher: MessageDispatcher;
  private readonly presence: AgentPresence;
  private readonly identity: AgentIdentity;
  /** Undefined for a new agent. */
  private readonly replayed: Replayed | undefined;
  private httpServer: { close(): void } | undefined;
  private shutdown: Shutdown | undefined;

  constructor(ports: AgentPorts, options: AgentOptions) {
    const { clock, random, storage, processes } = ports;
    this.ports = ports;
    this.options = options;
    this.timing = { ...defaultAgentTiming, ...options.timing };
    this.subjects = createSubjects(options.cluster);

    const known = readIdentity(storage, options, ports.log);
    this.identity = known ?? newIdentity(random, options);
    const { agentId } = this.identity;
    this.log = ports.log.child({ agentId });
    const seal = new Seal(options.digest);
    this.journal = new Journal(storage, this.log, {
      compactBytes: this.timing.journalCompactBytes,
      cipher: new RecordCipher(seal),
    });
    // A new agent ignores the journal of a previous id; `start` kills those processes as orphans.
    this.replayed = known && this.journal.recover();

    this.updates = new StatusUpdateManager({
      journal: this.journal,
      clock,
      timing: this.timing,
      launching: () => this.attempts.runner.launching() + this.attempts.series.waitingCount,
      send: (updates) => this.registration.sendUpdates(updates),
      onAcknowledged: (attemptId) => this.attempts.onAcknowledged(attemptId),
    });
    const executors: Executors = {
      process: processExecutor(processes, options, seal, options.account?.name, (spec, id) =>
        withAttemptVariables(
          withWorkerProgram(withIngressProgram(spec, options), options),
          this.attempts.get(id),
          options,
          clock.wallMs(),
        ),
      ),
      noop: noopExecutor,
    };
    this.artifacts = ports.files?.artifacts && new DirectoryCollector(ports.files.artifacts, ports);
    this.sandboxes = new SandboxGarbageCollector(processes, ports, {
      countMax: this.timing.sandboxesKept,
      bytesMax: this.timing.sandboxBytesMax,
    });
    this.attempts = new AttemptManager({
      uptime: options.uptime,
      lastSeen: options.uptimeRecord?.previous,
      getTotal: () => options.total,
      ip: options.ip,
      clock,
      log: this.log,
      journal: this.journal,
      processes,
      updates: this.updates,
      executors,
      files: ports.files,
      seal,
      inspection: ports.inspection,
      createHooks: (attempts) => new AttemptHooks(this.buildHooksDeps(), attempts),
      assignResources: (assigned, message) => {
        const task = withAccount(assigned, message, options.account);
        // A value with `state` is the status that rejects the launch, because of its account.
        return 'state' in task ? task : this.devices.assign(task);
      },
      awaitsReading: () => this.devices.monitor.isStale,
      checkHealth: (task) => this.devices.checkHealth(task),
      findDiskError: (periodMs) => this.devices.monitor.findDiskError(periodMs),
      findLendingObstacle: (task) => this.lender.findObstacle(task),
      mayLaunch: () => this.registration.mayLaunch(),
      onChanged: () => this.presence.changed(),
      onEnded: (attempt, status) => {
        this.devices.monitor.onEnded(attempt, status);
        const declared = attempt.task?.info.command?.artifacts;
        if (declared && isTaskRequest(attempt)) this.artifacts?.keep(declared.submission);
        this.housekeeping.onEnded(attempt, status);
        this.calls.onAttemptEnded(attempt.attemptId);
        this.access.history.ended(attempt, status);
        this.access.consoles.attemptEnded(attempt.attemptId, status);
      },
      onRemoved: (attempt) => {
        // An attempt that never started has a sandbox only if files were fetched for it.
        // Recovery does not restore `started` for an attempt that had ended.
        const isRecovered = this.replayed?.attempts.has(attempt.attemptId);
        if (attempt.started !== undefined || hasFetchedFiles(attempt) || isRecovered)
          this.sandboxes.keep(attempt.attemptId);
      },
    });
    this.access = createTaskAccess({
      ...ports,
      log: this.log,
      subjects: this.subjects,
      ownAccount: options.account?.name,
      attempts: this.attempts,
      updates: this.updates,
      sandboxes: this.sandboxes,
      agentId,
      cluster: options.cluster,
      followIntervalMs: this.timing.followIntervalMs,
    });
    this.registration = new Registration({
      clock,
      random,
      log: this.log,
      inspection: ports.inspection,
      storage,
      identity: this.identity,
      incarnation: options.incarnation,
      timing: this.timing,
      info: () => toAgentInfo(options),
      reports: () => this.attempts.reports(),
      send: (to, message) => this.send(to, message),
      withdrawal: () => this.devices.withdrawal,
      onRegistered: (abandon, complete) => {
        for (const attemptId of abandon) this.attempts.abandon(attemptId);
        this.devices.onRegistered();
        this.attempts.resume();
        // A registration that was too large has left out the updates, so we send them now.
        this.updates.restartRetries(!complete);
      },
      stateChanged: () => this.presence.changed(),
      onPing: (nextInMs) => this.presence.expectPing(nextInMs),
      settleAttempts: () => this.shutdown?.begin(),
      listEndingInstances: () => this.shutdown?.stopper?.listForMaster(),
      leave: () => this.leave(),
    });
    const { attempts, registration, log, timing } = this;
    this.devices = new DeviceAllocator({
      ...ports,
      log,
      options,
      timing,
      attempts,
      registration,
      sandboxes: this.sandboxes,
    });
    this.lender = new Lender({
      clock,
      lending: processes.lending,
      attempts,
      starvationMs: this.timing.starvationMs,
      fixedCpus: options.lendableCpus,
    });
    this.housekeeping = new Housekeeping({
      ...ports,
      lender: this.lender,
      host: this.devices.monitor,
      onTick: () => {
        this.devices.checkDisk();
        this.devices.adoptHostChanges();
      },
      log,
      attempts,
      registration,
      journal: this.journal,
      sandboxes: this.sandboxes,
      artifacts: this.artifacts,
      subjects: this.subjects,
      seal,
      keptMs: timing.sandboxRetentionMs,
      uptimeRecord: options.uptimeRecord,
      intervalMs: this.timing.usageIntervalMs,
    });
    this.catalog = new CatalogReplica(registration, ports.proxy, ports.processes);
    this.calls = createCallRelay({ ...ports, log }, attempts, registration);
    this.refusal = new Refusal({ options, registration, attempts });
    this.dispatcher = new MessageDispatcher({
      incarnation: options.incarnation,
      refusal: this.refusal,
      devices: this.devices,
      onRetiring: (attemptIds) => this.shutdown?.stopper?.onRetiring(attemptIds),
      catalog: this.catalog,
      calls: this.calls,
      log: this.log,
      registration: this.registration,
      attempts: this.attempts,
      updates: this.updates,
      ...this.access,
      processes,
      send: (to, message) => this.send(to, message),
    });
    this.presence = new AgentPresence({ ...ports, log, options, timing, attempts, registration });
  }

  // ── Lifecycle ──────────────────────────────────────────────────────────────────────────────────────────────────

  start(): void {
    const { transport } = this.ports;
    // A sandbox that no recovered attempt uses belongs to an attempt that has ended, or to one
    // whose journal is lost. The processes of the second kind may still run.
    this.sandboxes.adopt((sandbox) => this.replayed?.attempts.has(sandbox as AttemptId) === true);
    this.artifacts?.adopt();
    this.sandboxes.killOrphans(this.log);
    // A newcomer's data directory was last used under another boot or path, so it may be a copy
    // whose original still runs with the same agent id. Both would answer requests for files, so a
    // newcomer answers none until a master has accepted it.
    this.ports.files?.open(
      this.agentId,
      [...(this.replayed?.attempts.keys() ?? [])],
      () => !this.registration.isNewcomer,
      (attemptId) => this.sandboxes.markRead(attemptId),
    );
    if (this.replayed !== undefined) this.attempts.recover(this.replayed);
    if (this.options.onlyCleansUp) this.attempts.stopAdmitting();
    else this.devices.start();
    transport.subscribe(this.subjects.toAgent(this.registration.agentId), (delivery) =>
      this.dispatcher.receive(delivery),
    );
    this.presence.start();
    this.startHttpServer();
    this.housekeeping.start();
    this.journal.compact(this.attempts.records());
    // The journal is written before the identity. A crash in between leaves no identity, so the
    // next start is a new agent again.
    if (this.replayed === undefined)
      saveIdentity(this.ports.storage, this.identity, () => this.recovered());
    else this.recovered();
  }

  endTurn(): void {
    this.attempts.endTurn();
    this.devices.endTurn();
    this.housekeeping.endTurn();
    this.updates.endTurn();
    if (this.journal.wantsCompaction) this.journal.compact(this.attempts.records());
    this.journal.commit();
    this.shutdown?.endTurn();
    this.refusal.endTurn();
  }

  /**
   * Starts a graceful shutdown; `tasksAtStop` decides what happens to the attempts. May be called
   * more than once.
   */
  stop(done: () => void): void {
    const { log, timing, attempts, updates, registration, options } = this;
    const deps = {
      catalog: this.catalog,
      ...{ clock: this.ports.clock, log, timing, attempts, updates, registration },
      host: options.hostShutdown,
      asksMaster: !options.onlyCleansUp,
    };
    this.shutdown ??= new Shutdown(deps, this.options.tasksAtStop?.() ?? 'keep');
    this.shutdown.whenComplete(done);
    registration.lifecycle.trySend({ type: 'STOP_REQUESTED' });
    this.devices.releaseWaiting();
    this.presence.changed();
  }

  /** Undefined until a shutdown has started. */
  get shutdownReport(): ShutdownReport | undefined {
    return this.shutdown?.report;
  }

  /**
   * Throws InvariantError if the allocated resources differ from the sum over the attempts. Used by
   * the simulation.
   */
  invariants(): void {
    this.attempts.invariants();
  }

  /** The state of the agent's statechart, for readiness checks. */
  state(): string {
    return this.registration.lifecycle.state();
  }

  /** The longest time in which the leader may send nothing, if it has announced one. */
  get pingIntervalMs(): number | undefined {
    return this.registration.announcedPingIntervalMs;
  }

  metricFamilies(): readonly MetricFamily[] {
    const { options, attempts } = this;
    return buildAgentMetrics({
      agentId: this.agentId,
      hostname: options.hostname,
      version: options.version,
      series: options.series?.() ?? [],
      isRegistered: this.registration.isAdmitted,
      total: options.total,
      allocated: attempts.allocated,
      lent: attempts.revocable.allocated,
      used: this.housekeeping.used,
      fault: this.devices.monitor.fault,
      attempts: attempts.countByState(),
      unacknowledged: this.updates.openCount,
      messagesRejected: this.dispatcher.rejected,
      launchesRejected: attempts.admission.launchesRejected,
    }).concat(buildProxyMetrics(options.proxyMetrics?.() ?? []));
  }

  get agentId(): Registration['agentId'] {
    return this.registration.agentId;
  }

  // ── Internals ────────────────────────────────────────────────────────────────────────────────────────────────

  private buildHooksDeps(): AttemptHooksDeps {
    const { ports, options, journal, updates } = this;
    return {
      ports,
      options,
      journal,
      updates,
      agentId: this.identity.agentId,
      message: (attemptId, data) =>
        this.registration.sendToMaster(() => ({ type: 'message', attemptId, data })),
    };
  }

  private startHttpServer(): void {
    const { ports, options, registration, attempts, updates, sandboxes, access } = this;
    const context = {
      ports,
      options,
      registration,
      attempts,
      updates,
      sandboxes,
      ...access,
      masterHostname: () => this.presence.masterHostname,
      getLendableCpus: () => this.lender.estimate.lendableCpus ?? 0,
    };
    this.httpServer = startHttpServer(context, () => this.metricFamilies(), {
      findOutage: () =>
        registration.isAdmitted && ports.transport.isConnected() ? undefined : 'NO_MASTER',
    });
  }

  private recovered(): void {
    // A stop may have been requested while the identity of a new agent was being saved.
    if (!this.registration.lifecycle.matches('recovering')) return;
    this.log.info('recovered', { attempts: this.attempts.size, epoch: this.registration.epoch });
    this.registration.recovered();
  }

  private leave(): void {
    this.journal.commit(true);
    const { restarts } = this.shutdown!;
    this.registration.sendToMaster((epoch) => ({ type: 'leaving', epoch, restarts }));
    this.housekeeping.stop();
    this.access.output.stop();
    this.access.attachments.stop();
    this.access.execs.stop();
    this.access.execSessions.stop();
    this.calls.stop();
    this.updates.stop();
    this.httpServer?.close();
    this.presence.close(() => this.shutdown?.complete());
  }

  private send(to: MasterId, message: AgentMessageBody): void {
    const { agentId } = this.registration;
    const { joinedHost, incarnation } = this.options;
    const subject = this.subjects.toMaster(to, joinedHost);
    this.ports.transport.publish(subject, pack({ ...message, agentId, incarnation }));
  }
}
