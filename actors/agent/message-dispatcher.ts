/**
 * Decodes the messages from masters, applies fencing by epoch, and dispatches each message to its
 * handler.
 */

import { type SingleMasterMessage, splitMasterMessage } from '#protocol/agents/batches.ts';
import {
  type AgentMessageBody,
  type MasterMessage,
  type MasterMessages,
  readMasterMessage,
} from '#protocol/agents/messages.ts';
import type { Handlers } from '#protocol/core/checks.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import type { Delivery, Logger } from '../ports/actor.ts';
import type { Processes } from '../ports/processes.ts';
import type { AttemptManager } from './attempts/attempt-manager.ts';
import type { CallRelay } from './calls/call-relay.ts';
import type { AttachManager } from './exec/attach-manager.ts';
import type { ExecManager } from './exec/exec-manager.ts';
import type { ExecSessions } from './exec/exec-sessions.ts';
import type { OutputStreamer } from './exec/output-streamer.ts';
import type { Refusal } from './master/refusal.ts';
import type { Registration } from './master/registration.ts';
import { withShortMessage } from './model/launch-rejections.ts';
import type { DeviceAllocator } from './resources/device-allocator.ts';
import type { CatalogReplica } from './services/catalog-replica.ts';
import { FileReplacer } from './services/file-replacer.ts';
import { ImageFetcher } from './services/image-fetcher.ts';
import type { StatusUpdateManager } from './status-updates/status-update-manager.ts';

/**
 * A `signal` message may arrive twice, and the task must get the signal only once. A duplicate
 * follows its original closely, so we remember only this many requests.
 */
const SIGNALS_REMEMBERED = 256;

export interface MessageDispatcherDeps {
  readonly log: Logger;
  readonly incarnation: string | undefined;
  readonly registration: Registration;
  readonly refusal: Refusal;
  readonly attempts: AttemptManager;
  readonly devices: DeviceAllocator;
  readonly catalog: CatalogReplica;
  readonly calls: CallRelay;
  readonly updates: StatusUpdateManager;
  readonly output: OutputStreamer;
  readonly attachments: AttachManager;
  readonly execs: ExecManager;
  readonly execSessions: ExecSessions;
  readonly processes: Processes;
  readonly onRetiring: (attemptIds: MasterMessages['retiring']['attemptIds']) => void;
  readonly send: (to: MasterId, message: AgentMessageBody) => void;
}

export class MessageDispatcher {
  private readonly deps: MessageDispatcherDeps;
  private readonly handlers: Handlers<Omit<MasterMessages, 'batch'>>;
  /** Counts rejected messages by type. */
  readonly rejected = new Map<MasterMessage['type'], number>();

  constructor(deps: MessageDispatcherDeps) {
    this.deps = deps;
    this.handlers = createHandlers(deps);
  }

  receive({ payload }: Delivery): void {
    let message: MasterMessage;
    try {
      message = readMasterMessage(payload);
    } catch (error) {
      const { code, message: reason } = error as MesozooError;
      this.deps.log.warn('ignoring invalid message from master', { code, reason });
      return;
    }
    // An agent on a copied disk has the id, and so the subject, of its original. The incarnation
    // says which of the two processes the master means (docs/design/hosts.md#copies).
    if (message.incarnation !== undefined && message.incarnation !== this.deps.incarnation) return;
    for (const single of splitMasterMessage(message)) this.dispatch(single);
  }

  private dispatch(message: SingleMasterMessage): void {
    const { log, registration } = this.deps;
    // The agent has finished its shutdown, or the master has refused it because another process has
    // its id. In both cases it is about to exit.
    if (registration.lifecycle.isDone() || registration.lifecycle.matches('refused')) return;
    if (registration.passesEpochFence(message))
      (this.handlers[message.type] as (message: MasterMessage) => void)(message);
    else {
      this.rejected.set(message.type, (this.rejected.get(message.type) ?? 0) + 1);
      log.debug('message from master rejected', {
        messageType: message.type,
        epoch: message.epoch,
      });
    }
  }
}

function createHandlers(deps: MessageDispatcherDeps): Handlers<Omit<MasterMessages, 'batch'>> {
  const { registration, attempts, updates, output, attachments, processes, send } = deps;
  const files = new FileReplacer(attempts, processes);
  const images = new ImageFetcher(processes);
  const signalsSent: string[] = [];
  return {
    registered: (message) => registration.registered(message),
    registerAgain: () => registration.registerAgain(),
    challenge: ({ masterId, newcomer }) => send(masterId, { type: 'challengeAnswered', newcomer }),
    duplicate: ({ holder }) => deps.refusal.begin(holder),
    ping: (message) => {
      const { volumeSizesMiB, confirmEnded } = message;
      const volumeUsageMiB = attempts.hooks.volumes.onPing(volumeSizesMiB);
      deps.execSessions.onPing(message.partitioned);
      // The master has lost these attempts of singleton services, and starts no replacement until
      // we confirm that their tasks have no process here. Abandoning an attempt kills it, and also
      // refuses a launch of it that is still on its way.
      for (const attemptId of confirmEnded ?? []) attempts.abandon(attemptId);
      // An attempt's id begins with its task's id. Any live attempt of that task counts.
      const isLive = (id: string) =>
        [...attempts.live()].some((one) => one.attemptId.split('.')[0] === id.split('.')[0]);
      registration.ping(message, {
        ...(volumeSizesMiB && { volumeUsageMiB }),
        ...(confirmEnded && { ended: confirmEnded.filter((id) => !isLive(id)) }),
      });
    },
    retiring: ({ attemptIds }) => deps.onRetiring(attemptIds),
    // The device allocator reads the host if needed, and then calls `AttemptManager.launch`.
    launch: (message) => deps.devices.launch(message),
    kill: ({ attemptId, graceMs, warningMs, cause, gang }) => {
      const attempt = attempts.get(attemptId);
      if (attempt !== undefined) attempt.killCause = cause;
      if (attempt !== undefined && gang !== undefined) attempts.runner.setGangState(attempt, gang);
      // With `warningMs`, the task first gets its warning signal, and that much time before the
      // kill.
      if (warningMs && attempts.isLive(attemptId))
        attempts.runner.evict(attempt!, graceMs, warningMs);
      else attempts.kill(attemptId, graceMs);
    },
    amend: ({ masterId, attemptId, revision, timeoutMs, isSuspended }) => {
      // The attempt may have ended, or its launch not have arrived yet. We then do not reply, and
      // the master repeats the amendment as long as it needs it.
      if (attempts.isLive(attemptId))
        attempts.runner.amend(attempts.get(attemptId)!, { revision, timeoutMs, isSuspended }, () =>
          send(masterId, { type: 'amended', attemptId, revision }),
        );
    },
    calls: (message) => deps.calls.receive(message),
    promote: ({ attemptId }) => attempts.promote(attemptId),
    abandon: ({ attemptId }) => attempts.abandon(attemptId),
    message: ({ attemptId, data }) => attempts.hooks.custom.messageTo(attemptId, data),
    catalog: (message) => deps.catalog.receive(message),
    replaceFiles: (message) => {
      const { masterId, attemptId, revision } = message;
      const error = files.replace(message);
      send(masterId, { type: 'filesReplaced', attemptId, revision, ...(error && { error }) });
    },
    fetchImage: (message) => {
      const { masterId, service, requestId } = message;
      images.fetch(message, (result) =>
        send(masterId, { type: 'imageFetched', service, requestId, result }),
      );
    },
    removeVolume: ({ masterId, volumeId }) =>
      attempts.hooks.volumes.remove(volumeId, () =>
        send(masterId, { type: 'volumeRemoved', volumeId }),
      ),
    probeVolume: ({ masterId, requestId, volumeId }) =>
      attempts.hooks.volumes.probe(volumeId, (hasFiles) =>
        send(masterId, { type: 'volumeProbed', requestId, hasFiles }),
      ),
    confirmUnused: ({ masterId, moveId, volumeIds }) => {
      if (!volumeIds.some((id) => attempts.hooks.volumes.isUsed(id)))
        send(masterId, { type: 'volumesUnused', moveId });
    },
    copyVolumes: (message) =>
      attempts.hooks.volumes.receiver.receive(message, (report) =>
        send(message.masterId, { type: 'copyReport', ...report }),
      ),
    acknowledge: ({ attemptId, number }) => updates.acknowledge(attemptId, number),
    readOutput: ({ masterId, requestId, attemptId, stream, offset, length }) => {
      const read = output.read(attemptId, stream, offset, length);
      send(masterId, { type: 'outputRead', requestId, ...read });
    },
    follow: ({ masterId, requestId, attemptId, taskId, leaseMs, listeners }) => {
      const following = output.follow(attemptId, taskId, leaseMs, listeners);
      send(masterId, { type: 'following', requestId, ...following });
    },
    attach: ({ masterId, requestId, attemptId, user }) =>
      send(masterId, { type: 'attached', requestId, ...attachments.attach(attemptId, user) }),
    exec: (message) =>
      deps.execs.run(message, (reply) =>
        send(message.masterId, { type: 'executed', requestId: message.requestId, ...reply }),
      ),
    signal: ({ masterId, epoch, requestId, attemptId, signal, to, isDefaultTarget }) => {
      const attempt = attempts.running(attemptId);
      const key = `${epoch} ${requestId}`;
      if (attempt !== undefined && !signalsSent.includes(key)) {
        if (signalsSent.push(key) > SIGNALS_REMEMBERED) signalsSent.shift();
        attempts.runner.forwardSignal(attempt, signal, isDefaultTarget ? 'topmost' : to);
      }
      send(masterId, { type: 'signalled', requestId, found: attempt !== undefined });
    },
    probeDirectory: ({
      masterId,
      requestId,
      kind = 'directory',
      path,
      markerFile,
      account,
      isUid,
    }) =>
      processes.probeDirectory(
        { kind, path: path || undefined, markerFile, account, isUid },
        (answer) => {
          const obstacle = answer.obstacle && withShortMessage(answer.obstacle);
          send(masterId, { type: 'directoryProbed', requestId, ...answer, obstacle });
        },
      ),
  };
}
