/**
 * The agent: one machine's resources, and the attempts that run on it.
 *
 * Orders come from the leading master (orders.ts, registration.ts decides whether they may be obeyed) and reach the
 * attempts (attempts.ts); what becomes of those is noted in the journal (checkpoint/), told as status updates
 * (status-updates.ts), and shown in the tree (presence/). At the end of each turn all that was noted goes to disk
 * in one append; what depends on it leaves when it is there.
 */

import { type AgentMessageBody, ORDERS_VERSION } from '../../protocol/agents/orders.ts';
import { pack } from '../../protocol/core/codec.ts';
import type { AttemptId, MasterId } from '../../protocol/core/ids.ts';
import { type Subjects, subjectsOf } from '../../protocol/nats/subjects.ts';
import { NO_PLANTED_BUGS, type PlantedBugs } from '../core/planted.ts';
import type { Actor, Http, Logger, Ports, Storage } from '../ports/actor.ts';
import type { MachineUse } from '../ports/machine-use.ts';
import type { Processes } from '../ports/processes.ts';
import type { TaskFiles } from '../ports/task-files.ts';
import type { VolumeDirectories } from '../ports/volume-directories.ts';
import { Seal } from '../shared/auth/seal.ts';
import type { MetricFamily } from '../shared/prometheus.ts';
import { openHttpDoor } from './api/door.ts';
import { hasUris } from './attempts/attempt-files.ts';
import { Attempts } from './attempts/attempts.ts';
import {
  type AgentIdentity,
  newIdentity,
  readIdentity,
  saveIdentity,
} from './attempts/checkpoint/identity.ts';
import { Journal } from './attempts/checkpoint/journal.ts';
import type { Replayed } from './attempts/checkpoint/records.ts';
import { StatusUpdates } from './attempts/status-updates.ts';
import { Ties, type TiesDeps } from './attempts/ties.ts';
import { type Access, openAccess } from './exec/access.ts';
import type { Executors } from './executors/contract.ts';
import { noopExecutor } from './executors/noop.ts';
import { processExecutor } from './executors/process.ts';
import { Housekeeping } from './housekeeping.ts';
import { withAccount } from './launch/account.ts';
import { Departure, type StopReport } from './master/departure.ts';
import { Orders } from './master/orders.ts';
import type { AgentPresence } from './master/presence/contract.ts';
import { type OpenCoordClient, TreePresence } from './master/presence/in-tree.ts';
import { MachinePresence } from './master/presence/of-machine.ts';
import { Registration } from './master/registration.ts';
import { type AgentOptions, type AgentTiming, defaultAgentTiming } from './options.ts';
import { Devices } from './resources/devices.ts';
import { agentFamilies } from './resources/metrics.ts';
import { Sandboxes } from './resources/sandboxes.ts';

export type AgentPorts = Ports & {
  readonly storage: Storage;
  readonly processes: Processes;
  readonly http?: Http;
  readonly machineUse?: MachineUse;
  readonly files?: TaskFiles;
  readonly volumes?: VolumeDirectories;
};

export class AgentActor implements Actor {
  private readonly ports: AgentPorts;
  private readonly options: AgentOptions;
  private readonly timing: AgentTiming;
  private readonly planted: PlantedBugs;
  private readonly log: Logger;
  private readonly subjects: Subjects;
  private readonly journal: Journal;
  private readonly updates: StatusUpdates;
  private readonly attempts: Attempts;
  private readonly sandboxes: Sandboxes;
  private readonly housekeeping: Housekeeping;
  private readonly access: Access;
  private readonly registration: Registration;
  private readonly devices: Devices;
  private readonly orders: Orders;
  private readonly presence: AgentPresence;
  private readonly identity: AgentIdentity;
  /** Undefined for a new agent. */
  private readonly replayed: Replayed | undefined;
  private masterHostname: string | undefined;
  private httpDoor: { close(): void } | undefined;
  private departure: Departure | undefined;

  constructor(ports: AgentPorts, options: AgentOptions, openClient?: OpenCoordClient) {
    const { clock, random, storage, processes } = ports;
    this.ports = ports;
    this.options = options;
    this.timing = { ...defaultAgentTiming, ...options.timing };
    this.planted = options.planted ?? NO_PLANTED_BUGS;
    this.subjects = subjectsOf(options.cluster);

    const known = readIdentity(storage, options, ports.log);
    this.identity = known ?? newIdentity(random, options);
    const { agentId } = this.identity;
    this.log = ports.log.child({ agentId });
    this.journal = new Journal(storage, this.log, {
      compactBytes: this.timing.journalCompactBytes,
    });
    // What ran under another id is not this agent's: `start` ends it.
    this.replayed = known && this.journal.recover();

    this.updates = new StatusUpdates({
      journal: this.journal,
      clock,
      timing: this.timing,
      planted: this.planted,
      launching: () => this.attempts.execution.launching(),
      send: (update) =>
        this.registration.sayToPartner((epoch) => ({ type: 'status', epoch, update })),
      settled: (attemptId) => this.attempts.settled(attemptId),
    });
    const seal = new Seal(options.digest);
    const executors: Executors = {
      process: processExecutor(processes, options.hostname, seal, options.account?.name),
      noop: noopExecutor,
    };
    this.sandboxes = new Sandboxes(processes, clock, {
      retentionMs: this.timing.sandboxRetentionMs,
      kept: this.timing.sandboxesKept,
      bytesMax: this.timing.sandboxBytesMax,
    });
    this.attempts = new Attempts({
      uptime: options.uptime,
      total: options.total,
      clock,
      log: this.log,
      journal: this.journal,
      processes,
      updates: this.updates,
      executors,
      files: ports.files,
      seal,
      inspection: ports.inspection,
      tiesOf: (attempts) => new Ties(this.tiesParts(), attempts),
      equip: (ordered, order) => {
        const task = withAccount(ordered, order, options.account);
        return 'state' in task ? task : this.devices.give(task);
      },
      mayLaunch: () => this.registration.mayLaunch(),
      changed: () => this.presence.changed(),
      ended: (attempt, status) => {
        this.access.chronicle.ended(attempt, status);
        this.access.consoles.attemptEnded(attempt.attemptId, status);
      },
      forgotten: (attempt) => {
        if (attempt.started !== undefined || hasUris(attempt))
          this.sandboxes.keep(attempt.attemptId);
      },
    });
    this.access = openAccess({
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
      timing: this.timing,
      info: {
        hostname: options.hostname,
        ip: options.ip,
        port: options.http?.port,
        total: options.total,
        attributes: options.attributes,
        version: options.version,
        account: options.account,
        orders: ORDERS_VERSION,
      },
      reports: () => this.attempts.reports(),
      say: (to, message) => this.say(to, message),
      taken: () => this.devices.taken,
      accepted: (giveUp, complete) => {
        for (const attemptId of giveUp) this.attempts.giveUp(attemptId);
        this.attempts.resume();
        this.updates.restartRetries(!complete);
      },
      stateChanged: () => this.presence.changed(),
      settleAttempts: () => this.departure?.begin(),
      leave: () => this.leave(),
    });
    const { attempts, registration, log } = this;
    this.devices = new Devices({ ...ports, log, gpus: options.gpus, attempts, registration });
    this.housekeeping = new Housekeeping({
      ...ports,
      log,
      attempts,
      registration,
      journal: this.journal,
      sandboxes: this.sandboxes,
      intervalMs: this.timing.usageIntervalMs,
    });
    this.orders = new Orders({
      devices: this.devices,
      log: this.log,
      planted: this.planted,
      registration: this.registration,
      attempts: this.attempts,
      updates: this.updates,
      ...this.access,
      processes,
      say: (to, message) => this.say(to, message),
    });
    const { machine } = options;
    const parts = { ...ports, log, options, registration, attempts, timing: this.timing };
    this.presence =
      machine === undefined
        ? new TreePresence(parts, openClient)
        : new MachinePresence(parts, machine);
  }

  // ── Life ──────────────────────────────────────────────────────────────────────────────────────────────────

  start(): void {
    const { transport } = this.ports;
    this.sandboxes.takeOver(
      (sandbox) => this.replayed?.attempts.has(sandbox as AttemptId) === true,
    );
    this.sandboxes.endStrays(this.log);
    this.ports.files?.open(this.agentId, [...(this.replayed?.attempts.keys() ?? [])]);
    if (this.replayed !== undefined) this.attempts.recover(this.replayed);
    if (this.options.onlyCleansUp) this.attempts.admitNoMore();
    transport.subscribe(this.subjects.toAgent(this.registration.agentId), (delivery) =>
      this.orders.receive(delivery),
    );
    this.presence.start((master) => {
      this.masterHostname = master?.hostname;
      this.registration.leaderSeen(master);
    });
    this.openHttpDoor();
    this.housekeeping.start();
    this.journal.compact(this.attempts.records());
    // The journal first: after a crash between the two there is no identity yet, and another new agent begins.
    if (this.replayed === undefined)
      saveIdentity(this.ports.storage, this.identity, () => this.recovered());
    else this.recovered();
  }

  endTurn(): void {
    this.attempts.endTurn();
    this.updates.endTurn();
    if (this.journal.wantsCompaction) this.journal.compact(this.attempts.records());
    this.journal.commit();
    this.departure?.endTurn();
  }

  /** Says that the agent leaves; `tasksAtStop` says what becomes of its attempts. May be asked for more than once. */
  stop(done: () => void): void {
    const { log, timing, attempts, updates, registration } = this;
    const parts = { clock: this.ports.clock, log, timing, attempts, updates, registration };
    this.departure ??= new Departure(parts, this.options.tasksAtStop?.() ?? 'keep');
    this.departure.whenGone(done);
    registration.lifecycle.offer({ type: 'STOP_ASKED' });
    this.presence.changed();
  }

  /** Undefined before a stop. */
  get stopReport(): StopReport | undefined {
    return this.departure?.report;
  }

  /** Throws InvariantError: an agent never holds more than its attempts do. For simulation. */
  invariants(): void {
    this.attempts.invariants();
  }

  /** For health checks: the chart's state. */
  state(): string {
    return this.registration.lifecycle.state();
  }

  metricFamilies(): readonly MetricFamily[] {
    const { options, attempts } = this;
    return agentFamilies({
      agentId: this.agentId,
      hostname: options.hostname,
      version: options.version,
      series: options.series?.() ?? [],
      isRegistered: this.registration.isAdmitted,
      total: options.total,
      held: attempts.heldNow,
      used: this.housekeeping.used,
      attempts: attempts.countByState(),
      unacknowledged: this.updates.openCount,
      ordersRefused: this.orders.refused,
      launchesRefused: attempts.launchesRefused,
    });
  }

  get agentId(): Registration['agentId'] {
    return this.registration.agentId;
  }

  // ── Inside ────────────────────────────────────────────────────────────────────────────────────────────────

  private tiesParts(): TiesDeps {
    const { ports, options, journal, updates } = this;
    return {
      ports,
      options,
      journal,
      updates,
      agentId: this.identity.agentId,
      message: (attemptId, data) =>
        this.registration.sayToPartner(() => ({ type: 'message', attemptId, data })),
    };
  }

  private openHttpDoor(): void {
    const { ports, options, registration, attempts, updates, sandboxes, access } = this;
    const context = {
      ports,
      options,
      registration,
      attempts,
      updates,
      sandboxes,
      ...access,
      masterHostname: () => this.masterHostname,
    };
    this.httpDoor = openHttpDoor(context, () => this.metricFamilies());
  }

  private recovered(): void {
    if (!this.registration.lifecycle.matches('recovering')) return;
    this.log.info('recovered', { attempts: this.attempts.size, epoch: this.registration.epoch });
    this.registration.recovered();
  }

  private leave(): void {
    this.journal.commit(true);
    const { restarts } = this.departure!;
    this.registration.sayToPartner((epoch) => ({ type: 'leaving', epoch, restarts }));
    this.housekeeping.stop();
    this.access.output.stop();
    this.access.attachments.stop();
    this.access.execs.stop();
    this.access.visits.stop();
    this.updates.stop();
    this.httpDoor?.close();
    this.presence.close(() => this.departure?.gone());
  }

  private say(to: MasterId, message: AgentMessageBody): void {
    const { agentId } = this.registration;
    const subject = this.subjects.toMaster(to, this.options.machine);
    this.ports.transport.publish(subject, pack({ ...message, agentId }));
  }
}
