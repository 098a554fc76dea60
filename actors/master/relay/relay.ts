/**
 * Relays a framework's requests about a task (read or follow output, attach, signal, exec) to the
 * task's agent. Replies are matched by request id, and each request has a deadline.
 */

import type { AgentMessages } from '#protocol/agents/messages.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId, AttemptId, TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type { AttemptRelay, RelayTarget } from '../../client/system/attempt-relay.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Holder } from '../../shared/auth/shared-limit.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import type { JoinedHostProxy } from './joined-hosts.ts';

export interface RelayDeps {
  readonly clock: Clock;
  readonly agents: AgentRegistry;
  readonly launches: LaunchStore;
  readonly messenger: AgentMessenger;
  readonly joinedHosts: JoinedHostProxy;
  readonly cluster: string;
  readonly subjects: Subjects;
  readonly timeoutMs: number;
  readonly getCredentialVersion: (name: string) => string | undefined;
  readonly getHolder: (name: string) => Holder;
  readonly afterCommit: (effect: () => void) => void;
}
type Refuse = (error: MesozooError) => void;
type AgentReply = AgentMessages[
  | 'outputRead'
  | 'following'
  | 'attached'
  | 'signalled'
  | 'executed'
  | 'volumeProbed'];

interface RelayedRequest {
  /** Refuses the request instead of sending it. */
  readonly error: MesozooError | undefined;
  readonly send: (agentId: AgentId, ids: { requestId: string; attemptId: AttemptId }) => void;
  readonly onReply: (message: AgentReply) => void;
  readonly refuse: Refuse;
  readonly timeoutCode?: 'TIMEOUT';
  readonly extraTimeoutMs?: number | undefined;
}

interface PendingRequest extends RelayedRequest, RelayTarget {
  readonly deadlineMs: number;
}

export class AgentRelay implements AttemptRelay {
  private readonly deps: RelayDeps;
  private readonly pending = new Map<string, PendingRequest>();
  /** The number of pending requests, by the id of an external framework. */
  private readonly pendingCounts = new Map<string, number>();
  private lastId = 0;

  constructor(deps: RelayDeps) {
    this.deps = deps;
  }

  readOutput: AttemptRelay['readOutput'] = (target, { stream, offset, length }, respond, refuse) =>
    this.start(target, {
      error: this.checkOutput(target),
      send: (agentId, ids) =>
        this.deps.messenger.send(agentId, { type: 'readOutput', ...ids, stream, offset, length }),
      onReply: (message) => {
        if (message.type !== 'outputRead' || !message.found) refuse(describeNoOutput(target));
        else
          respond({
            data: message.data,
            offset: message.offset,
            size: message.size,
            ...(message.mayHaveGap && { mayHaveGap: true }),
          });
      },
      refuse,
    });

  follow: AttemptRelay['follow'] = (target, { topic, listeners }, respond, refuse) =>
    this.start(target, {
      error: this.checkOutput(target),
      send: (agentId, ids) => {
        const { joinedHosts, cluster, afterCommit, messenger } = this.deps;
        const taskId = topic as TaskId;
        const leaseMs = limits.followLeaseMs;
        for (const owner of listeners)
          joinedHosts.allowOutput(agentId, createSubjects(cluster, owner), taskId, leaseMs);
        // Must not overtake a launch message that is still waiting for its commit.
        afterCommit(() =>
          messenger.send(agentId, { type: 'follow', ...ids, taskId, leaseMs, listeners }),
        );
      },
      onReply: (message) => {
        if (message.type !== 'following' || !message.found) refuse(describeNoOutput(target));
        else respond({ stdoutOffset: message.stdoutOffset, stderrOffset: message.stderrOffset });
      },
      refuse,
    });

  attach: AttemptRelay['attach'] = (target, { onBehalfOf }, respond, refuse) =>
    this.start(target, {
      error: this.checkOutput(target),
      send: (agentId, ids) =>
        this.deps.messenger.send(agentId, { type: 'attach', ...ids, ...this.nameUser(onBehalfOf) }),
      onReply: (message) => {
        const cause = `task ${getTaskId(target)} is not running on agent ${target.agentId}`;
        if (message.type === 'attached' && message.found)
          respond({ subject: this.deps.subjects.taskAt(message.agentId, message.token) });
        else refuse(new MesozooError('NO_OUTPUT', cause));
      },
      refuse,
    });

  signal: AttemptRelay['signal'] = (target, { signal, to }, respond, refuse) =>
    this.start(target, {
      error: this.checkSignal(target),
      send: (agentId, ids) => {
        const processes = { to: to ?? 'all', isDefaultTarget: to === undefined };
        this.deps.messenger.send(agentId, { type: 'signal', ...ids, signal, ...processes });
      },
      onReply: (message) => {
        if (message.type === 'signalled' && message.found) respond({});
        else refuse(describeNotRunning(target));
      },
      refuse,
    });

  exec: AttemptRelay['exec'] = (target, request, respond, refuse) => {
    const { messenger, subjects } = this.deps;
    const { env, terminal, stdin = '', timeoutSeconds = limits.execSeconds } = request;
    const buffered = request.stream ? undefined : { stdin, timeoutMs: timeoutSeconds * 1000 };
    this.start(target, {
      error: this.checkExec(target),
      send: (agentId, ids) =>
        messenger.send(agentId, {
          type: 'exec',
          ...ids,
          argv: request.argv ?? ['/bin/sh', '-c', request.command!],
          env,
          ...this.nameUser(request.onBehalfOf),
          allowance: this.deps.getHolder(request.onBehalfOf).allowance,
          ...(terminal && { terminal }),
          ...(buffered && { buffered }),
        }),
      onReply: (message) => {
        const { token, result, failure } = message.type === 'executed' ? message : {};
        if (token !== undefined) respond({ subject: subjects.taskAt(message.agentId, token) });
        else if (result !== undefined) respond(result);
        else if (failure !== undefined) refuse(new MesozooError('LAUNCH_FAILED', failure));
        else refuse(describeNotRunning(target));
      },
      refuse,
      // Not UNAVAILABLE: the client would retry, and the command could run twice.
      timeoutCode: 'TIMEOUT',
      extraTimeoutMs: buffered?.timeoutMs,
    });
  };

  /** Asks whether the volume's directory has any entry. */
  probeVolume(
    agentId: AgentId,
    volumeId: string,
    respond: (hasFiles: boolean) => void,
    refuse: Refuse,
  ): void {
    this.start(
      { agentId, attemptId: '' },
      {
        error: undefined,
        send: (_, { requestId }) =>
          this.deps.messenger.send(agentId, { type: 'probeVolume', requestId, volumeId }),
        onReply: (message) => respond(message.type === 'volumeProbed' && message.hasFiles),
        refuse,
      },
    );
  }

  onReply(message: AgentReply): void {
    const pending = this.pending.get(message.requestId);
    // The reply is late, a duplicate, or from the wrong agent.
    if (pending?.agentId !== message.agentId) return;
    this.removePending(message.requestId, pending);
    pending.onReply(message);
  }

  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const [id, pending] of this.pending) {
      if (pending.deadlineMs > nowMs) continue;
      this.removePending(id, pending);
      const { refuse, timeoutCode = 'UNAVAILABLE' } = pending;
      refuse(new MesozooError(timeoutCode, "the task's agent did not reply in time"));
    }
  }

  /**
   * Names the session's user, so that the agent can close the session when the user's permission is
   * revoked (actors/agent/exec/exec-sessions.ts).
   */
  private nameUser(name: string) {
    if (name === LOCAL_USER) return {};
    return { user: { name, credentialVersion: this.deps.getCredentialVersion(name) } };
  }

  private checkOutput({ agentId }: RelayTarget): MesozooError | undefined {
    const state = this.deps.agents.get(agentId as AgentId)?.chart.state ?? 'not registered';
    if (state === 'active') return undefined;
    return new MesozooError('NO_OUTPUT', `agent ${agentId}, which has the output, is ${state}`);
  }

  /**
   * The launch is missing if the attempt has ended and the master has forgotten it. The same holds
   * in `checkExec`.
   */
  private checkSignal(target: RelayTarget): MesozooError | undefined {
    const launch = this.deps.launches.get(target.attemptId as AttemptId);
    if (launch === undefined) return describeNotRunning(target);
    if (!launch.membership?.isCustom) return undefined;
    return new MesozooError('BAD_REQUEST', 'a custom executor runs this task: send it a MESSAGE');
  }

  private checkExec(target: RelayTarget): MesozooError | undefined {
    const launch = this.deps.launches.get(target.attemptId as AttemptId);
    if (launch === undefined) return describeNotRunning(target);
    if (this.deps.agents.get(launch.agentId)?.chart.state === 'active') return undefined;
    return new MesozooError('UNAVAILABLE', `the task's agent ${launch.agentId} is not connected`);
  }

  private start({ attemptId, agentId, external }: RelayTarget, request: RelayedRequest): void {
    const { error, refuse, extraTimeoutMs = 0 } = request;
    const count = (external && this.pendingCounts.get(external.frameworkId)) ?? 0;
    const isFull =
      count >= limits.outputRequestsPerFramework || this.pending.size >= limits.operationsWaiting;
    if (error !== undefined || isFull) {
      const tooMany = 'too many requests to agents are pending; try again later';
      refuse(error ?? new MesozooError('TOO_MANY_REQUESTS', tooMany));
      return;
    }
    if (external !== undefined) this.pendingCounts.set(external.frameworkId, count + 1);
    const requestId = String(++this.lastId);
    const deadlineMs = this.deps.clock.monotonicMs() + this.deps.timeoutMs + extraTimeoutMs;
    this.pending.set(requestId, { ...request, attemptId, agentId, external, deadlineMs });
    request.send(agentId as AgentId, { requestId, attemptId: attemptId as AttemptId });
  }

  private removePending(id: string, { external }: PendingRequest): void {
    this.pending.delete(id);
    if (external === undefined) return;
    const remaining = this.pendingCounts.get(external.frameworkId)! - 1;
    if (remaining > 0) this.pendingCounts.set(external.frameworkId, remaining);
    else this.pendingCounts.delete(external.frameworkId);
  }
}

function getTaskId({ attemptId, external }: RelayTarget): string {
  return external?.taskId ?? attemptId;
}

function describeNoOutput(target: RelayTarget): MesozooError {
  const message = `agent ${target.agentId} has no output of task ${getTaskId(target)}: it has been deleted, or its file belongs to another account`;
  return new MesozooError('NO_OUTPUT', message);
}

function describeNotRunning(target: RelayTarget): MesozooError {
  return new MesozooError('NOT_RUNNING', `task ${getTaskId(target)} is not running`);
}
