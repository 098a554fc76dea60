/**
 * A fake agent for tests of the master. It follows protocol/agents/messages.ts, and the test
 * controls its attempts. It resends updates until they are acknowledged, and records every attempt
 * that it has started.
 */

import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import { type SingleMasterMessage, splitMasterMessage } from '#protocol/agents/batches.ts';
import type {
  AgentMessageBody,
  AttemptState,
  MasterMessage,
  MasterMessages,
  StatusUpdate,
  Withdrawal,
} from '#protocol/agents/messages.ts';
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import type { Account } from '#protocol/auth/accounts.ts';
import { pack, unpack } from '#protocol/core/codec.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import type { AgentId, AttemptId, Epoch, MasterId } from '#protocol/core/ids.ts';
import { findAttempt } from '#protocol/frameworks/latest-attempt.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import type { Resources, StandardResources } from '#protocol/resources/resources.ts';
import type { CatalogEntry, ProxyReport } from '#protocol/services/catalog.ts';
import { isFinal, type TaskReason } from '#protocol/tasks/task-states.ts';
import type { Ports } from '../../ports/actor.ts';
import type { CopyProgress } from '../../ports/volume-directories.ts';
import { FakeEngine } from '../../testing/fake-engine.ts';

const subjects = createSubjects('mz');

interface Running {
  readonly message: MasterMessages['launch'];
  state: AttemptState | 'TASK_STAGING';
  number: number;
  unacknowledged: StatusUpdate[];
}

export class FakeAgent {
  readonly agentId: AgentId;
  readonly ports: Ports;
  readonly total: Resources;
  readonly attributes: Record<string, string>;
  readonly attempts = new Map<AttemptId, Running>();
  /** One entry for each start of an attempt. */
  readonly started: AttemptId[] = [];
  readonly killed: AttemptId[] = [];
  readonly promoted: AttemptId[] = [];
  readonly amendments: MasterMessages['amend'][] = [];
  readonly replacements: MasterMessages['replaceFiles'][] = [];
  readonly engine = new FakeEngine();
  readonly catalog = new Map<string, CatalogEntry>();
  proxyReport: ProxyReport = { proxyId: '', draining: [], awaited: [], errors: [], requests: [] };
  readonly removedVolumes: string[] = [];
  /** The sizes in the last ping, and the usage to report. */
  volumeSizesMiB: Readonly<Record<string, number>> | undefined;
  volumeUsageMiB: Record<string, number> | undefined;
  /** What the agent reports for each order to copy volumes. */
  copyProgress: (order: MasterMessages['copyVolumes']) => CopyProgress = () => ({
    copiedBytes: 0,
    isDone: true,
  });
  readonly abandoned: AttemptId[] = [];
  epoch = 0 as Epoch;
  master: MasterId | undefined;
  leaderEpoch = 0 as Epoch;
  registered = false;
  /** Its registrations say that the host has rebooted. */
  isNewcomer = false;
  account: Account | undefined;
  /** Tests change it to simulate an agent of another version. */
  protocolVersion: number | undefined = formatVersions.agentProtocol;
  version = '1';
  hostname: string;
  ip: string | undefined;
  /** If set, every launch is rejected with this reason. */
  refusal: TaskReason | undefined;
  withdrawal: Withdrawal = {};
  /** The answer to every probe of its kind. */
  obstacle: Obstacle | undefined;
  /** The grace periods of the kill messages received. */
  readonly graces: number[] = [];
  readonly warningsMs: number[] = [];
  readonly killCauses: MasterMessages['kill']['cause'][] = [];
  readonly gangStates: MasterMessages['kill']['gang'][] = [];
  /** If set, killed attempts keep running. */
  slowToKill = false;
  /** If set, abandoned attempts keep running. */
  slowToAbandon = false;
  private lastMessageAtMs = 0;
  private pingTimeoutMs = Number.POSITIVE_INFINITY;
  /** Directory fingerprints, by directory path or marker file path. */
  readonly directories = new Map<string, string>();
  /** If set, the agent neither receives nor sends messages. */
  silent = false;
  /** The file `report` of every attempt. */
  output = 'hi\n';
  report = 'hi\n';
  onCalls: (message: MasterMessages['calls']) => void = () => undefined;
  /** Called for each launched attempt. */
  onLaunch: (message: MasterMessages['launch']) => void = () => undefined;

  constructor(
    ports: Ports,
    id: string,
    total: Partial<StandardResources> = {},
    attributes: Record<string, string> = {},
  ) {
    this.ports = ports;
    this.agentId = id as AgentId;
    this.hostname = `${id}.host`;
    this.attributes = attributes;
    this.total = { cpus: 4, mem: 4096, disk: 1000, gpus: 0, ports: [[31000, 31009]], ...total };
    ports.transport.subscribe(subjects.toAgent(this.agentId), (delivery) => {
      for (const message of splitMasterMessage(unpack(delivery.payload) as MasterMessage))
        if (!this.silent) this.receive(message);
    });
    this.repeat();
  }

  /** Simulates a restart with an intact checkpoint. */
  restart(): void {
    this.registered = false;
  }

  status(attemptId: AttemptId, state: AttemptState, more: Partial<StatusUpdate> = {}): void {
    const attempt = this.attempts.get(attemptId);
    if (attempt === undefined) throw new Error(`no attempt ${attemptId}`);
    attempt.state = state;
    attempt.number += 1;
    const update: StatusUpdate = {
      attemptId,
      number: attempt.number,
      state,
      atMs: this.ports.clock.wallMs(),
      ...more,
    };
    attempt.unacknowledged.push(update);
    this.send({ type: 'status', epoch: this.epoch, update });
  }

  run(attemptId: AttemptId): void {
    this.status(attemptId, 'TASK_STARTING');
    this.status(attemptId, 'TASK_RUNNING', { pid: 100 });
  }

  finish(attemptId: AttemptId): void {
    this.status(attemptId, 'TASK_FINISHED', { exitCode: 0, reason: 'REASON_COMMAND_EXITED' });
  }

  send(message: AgentMessageBody): void {
    if (this.master === undefined || this.silent) return;
    this.ports.transport.publish(
      subjects.toMaster(this.master, parseJoinedHost(this.agentId)),
      pack({ ...message, agentId: this.agentId }),
    );
  }

  register(afterSerial?: number, round?: number): void {
    this.send({
      type: 'register',
      afterSerial,
      round,
      isNewcomer: this.isNewcomer,
      epoch: this.leaderEpoch,
      info: {
        hostname: this.hostname,
        ip: this.ip,
        total: this.total,
        attributes: this.attributes,
        account: this.account,
        version: this.version,
        protocolVersion: this.protocolVersion,
      },
      attempts: [...this.attempts.values()].map(({ message, state, unacknowledged }) => ({
        attemptId: message.attemptId,
        state,
        resources: fromMesos(message.info.resources),
        unacknowledged,
      })),
    });
  }

  /** Retries registration and unacknowledged updates. */
  private repeat(): void {
    this.ports.clock.after(500, () => {
      if (this.ports.clock.monotonicMs() - this.lastMessageAtMs > this.pingTimeoutMs)
        this.registered = false;
      if (!this.registered) this.register();
      else
        for (const { unacknowledged } of this.attempts.values())
          for (const update of unacknowledged)
            this.send({ type: 'status', epoch: this.epoch, update });
      this.repeat();
    });
  }

  private receive(message: SingleMasterMessage): void {
    if (message.epoch < this.epoch) {
      this.send({ type: 'refused', epoch: this.epoch, messageType: message.type });
      return;
    }
    this.lastMessageAtMs = this.ports.clock.monotonicMs();
    switch (message.type) {
      case 'registered':
        this.pingTimeoutMs = message.pingTimeoutMs;
        this.epoch = message.epoch;
        this.registered = true;
        for (const attemptId of message.abandon) this.abandon(attemptId);
        this.send({ type: 'epochAccepted', epoch: message.epoch, serial: message.serial });
        return;
      case 'registerAgain':
        this.register();
        return;
      case 'ping':
        this.answerPing(message);
        return;
      case 'launch':
        this.launch(message);
        return;
      case 'kill':
        this.warningsMs.push(message.warningMs ?? 0);
        this.killCauses.push(message.cause);
        this.gangStates.push(message.gang);
        this.kill(message.attemptId, message.graceMs);
        return;
      case 'amend':
        this.amendments.push(message);
        this.send({ type: 'amended', attemptId: message.attemptId, revision: message.revision });
        return;
      case 'catalog':
        this.applyCatalog(message);
        return;
      case 'fetchImage': {
        const { service, requestId } = message;
        this.send({ type: 'imageFetched', service, requestId, result: this.engine.fetch(message) });
        return;
      }
      case 'replaceFiles':
        this.replacements.push(message);
        this.send({
          type: 'filesReplaced',
          attemptId: message.attemptId,
          revision: message.revision,
        });
        return;
      case 'message':
        this.send({ type: 'message', attemptId: message.attemptId, data: message.data });
        return;
      case 'probeVolume': {
        const hasFiles = Boolean(this.volumeUsageMiB?.[message.volumeId]);
        this.send({ type: 'volumeProbed', requestId: message.requestId, hasFiles });
        return;
      }
      case 'removeVolume':
        this.removedVolumes.push(message.volumeId);
        this.send({ type: 'volumeRemoved', volumeId: message.volumeId });
        return;
      case 'confirmUnused': {
        const live = [...this.attempts.values()].filter(({ state }) => !isFinal(state));
        const used = live.flatMap((attempt) => attempt.message.volumes ?? []);
        if (!used.some(({ id }) => message.volumeIds.includes(id)))
          this.send({ type: 'volumesUnused', moveId: message.moveId });
        return;
      }
      case 'copyVolumes': {
        const { moveId, isDryRun } = message;
        this.send({ type: 'copyReport', moveId, isDryRun, ...this.copyProgress(message) });
        return;
      }
      case 'abandon':
        this.abandon(message.attemptId);
        return;
      case 'acknowledge':
        this.acknowledged(message.attemptId, message.number);
        return;
      case 'readOutput': {
        const content = new TextEncoder().encode(
          message.stream === 'report' ? this.report : this.output,
        );
        this.send({
          type: 'outputRead',
          requestId: message.requestId,
          found: this.started.includes(findAttempt(message.attemptId, this.started)),
          data: content.subarray(message.offset, message.offset + message.length),
          offset: message.offset,
          size: content.length,
        });
        return;
      }
      case 'follow':
        this.send({
          type: 'following',
          requestId: message.requestId,
          found: this.started.includes(findAttempt(message.attemptId, this.started)),
          stdoutOffset: 3,
          stderrOffset: 0,
        });
        return;
      case 'signal':
        this.send({
          type: 'signalled',
          requestId: message.requestId,
          found: this.started.includes(message.attemptId),
        });
        return;
      case 'attach':
        this.send({
          type: 'attached',
          requestId: message.requestId,
          found: this.started.includes(message.attemptId),
          token: 'token',
        });
        return;
      case 'exec':
        this.send({ type: 'executed', requestId: message.requestId, token: 'token' });
        return;
      case 'probeDirectory': {
        const { requestId, path, markerFile } = message;
        const fingerprint = this.directories.get(
          markerFile === undefined ? path : `${path}/${markerFile}`,
        );
        const { obstacle } = this;
        const isLacking = obstacle?.kind === message.kind && (obstacle?.path ?? path) === path;
        this.send({
          type: 'directoryProbed',
          requestId,
          ...(isLacking ? { obstacle } : { fingerprint }),
        });
        return;
      }
      case 'promote':
        this.promoted.push(message.attemptId);
        return;
      case 'calls':
        this.onCalls(message);
        return;
      case 'challenge':
      case 'duplicate':
      case 'retiring':
        break;
      default:
        message satisfies never;
    }
  }

  private answerPing({ volumeSizesMiB, confirmEnded }: MasterMessages['ping']): void {
    const { epoch, volumeUsageMiB } = this;
    this.volumeSizesMiB = volumeSizesMiB;
    for (const attemptId of confirmEnded ?? []) this.abandon(attemptId);
    const ended = confirmEnded?.filter((attemptId) => !this.attempts.has(attemptId));
    this.send({
      type: 'pong',
      epoch,
      ...this.withdrawal,
      ...(volumeUsageMiB && { volumeUsageMiB }),
      ...(ended && { ended }),
    });
  }

  private applyCatalog({ epoch, revision, names, changed }: MasterMessages['catalog']): void {
    for (const name of this.catalog.keys()) if (!names.includes(name)) this.catalog.delete(name);
    for (const entry of changed) this.catalog.set(entry.name, entry);
    this.send({ type: 'catalogApplied', epoch, revision, report: this.proxyReport });
  }

  private launch(message: MasterMessages['launch']): void {
    const { attemptId } = message;
    if (this.attempts.has(attemptId) || this.started.includes(attemptId)) return;
    if (this.refusal === undefined) this.started.push(attemptId);
    this.attempts.set(attemptId, { message, state: 'TASK_STAGING', number: 0, unacknowledged: [] });
    if (this.refusal !== undefined) this.status(attemptId, 'TASK_LOST', { reason: this.refusal });
    else this.onLaunch(message);
  }

  private killBeforeLaunch(attemptId: AttemptId): void {
    const update: StatusUpdate = {
      attemptId,
      number: 1,
      state: 'TASK_KILLED',
      atMs: this.ports.clock.wallMs(),
      reason: 'REASON_TASK_KILLED_DURING_LAUNCH',
    };
    this.send({ type: 'status', epoch: this.epoch, update });
  }

  private kill(attemptId: AttemptId, graceMs: number): void {
    const attempt = this.attempts.get(attemptId);
    if (attempt === undefined && !this.started.includes(attemptId))
      this.killBeforeLaunch(attemptId);
    if (attempt === undefined || isFinal(attempt.state as AttemptState)) return;
    this.graces.push(graceMs);
    if (this.slowToKill) return;
    this.killed.push(attemptId);
    this.status(attemptId, 'TASK_KILLED', { signal: 'SIGTERM' });
  }

  private abandon(attemptId: AttemptId): void {
    this.abandoned.push(attemptId);
    if (!this.slowToAbandon) this.attempts.delete(attemptId);
  }

  private acknowledged(attemptId: AttemptId, number: number): void {
    const attempt = this.attempts.get(attemptId);
    if (attempt === undefined) return;
    attempt.unacknowledged = attempt.unacknowledged.filter((update) => update.number > number);
    if (attempt.unacknowledged.length === 0 && isFinal(attempt.state as AttemptState))
      this.attempts.delete(attemptId);
  }
}
