/**
 * Relays a framework's requests about a task (read or follow output, attach, signal, exec) to the
 * task's agent. Replies are matched by request id, and each request has a deadline.
 */

import type { AgentMessages } from '#protocol/agents/messages.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { toDataField } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId, AttemptId, TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallReplies, FrameworkCall } from '#protocol/frameworks/framework-api.ts';
import { buildLatestAttemptId } from '#protocol/frameworks/latest-attempt.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Respond } from '../../shared/scheduler/handlers.ts';
import type { Framework } from '../model/framework.ts';
import { getAttemptIdPrefix } from '../model/launch.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { JoinedHostProxy } from './joined-hosts.ts';

export interface RelayDeps {
  readonly clock: Clock;
  readonly agents: AgentRegistry;
  readonly messenger: AgentMessenger;
  readonly joinedHosts: JoinedHostProxy;
  readonly cluster: string;
  readonly subjects: Subjects;
  readonly timeoutMs: number;
  readonly getCredentialVersion: (name: string) => string | undefined;
  readonly afterCommit: (effect: () => void) => void;
}
type Refuse = (error: MesozooError) => void;
type OutputRead = AgentMessages['outputRead'];
type Following = AgentMessages['following'];
type Attached = AgentMessages['attached'];
type Signalled = AgentMessages['signalled'];
type Executed = AgentMessages['executed'];
type Exec = Extract<FrameworkCall, { type: 'EXEC' }>['exec'];
type Signal = Extract<FrameworkCall, { type: 'SIGNAL' }>['signal'];
type Attach = Extract<FrameworkCall, { type: 'ATTACH' }>['attach'];
type ReadOutput = Extract<FrameworkCall, { type: 'READ_OUTPUT' }>['read_output'];
type FollowOutput = Extract<FrameworkCall, { type: 'FOLLOW_OUTPUT' }>['follow_output'];

interface PendingRequest {
  readonly framework: Framework;
  /** Replies from any other agent are ignored. */
  readonly agentId: AgentId;
  readonly deadlineMs: number;
  readonly onReply: (message: OutputRead | Following | Attached | Signalled | Executed) => void;
  readonly refuse: Refuse;
}

export class AgentRelay {
  private readonly deps: RelayDeps;
  private readonly pending = new Map<string, PendingRequest>();
  /** The number of pending requests of each framework. */
  private readonly pendingCounts = new Map<Framework, number>();
  private lastId = 0;

  constructor(deps: RelayDeps) {
    this.deps = deps;
  }

  /** Throws NO_OUTPUT if the task's agent is unknown or not active. */
  readOutput(framework: Framework, request: ReadOutput, respond: Respond, refuse: Refuse): void {
    const { attemptId, agentId } = this.locateOutput(framework, request);
    const requestId = this.addPending(framework, agentId, refuse, (message) => {
      if (message.type !== 'outputRead' || !message.found)
        refuse(createNoOutputError(agentId, request));
      else {
        const { data, offset, size } = message;
        respond({ ...toDataField(data, respond.format), offset, size });
      }
    });
    const { stream, offset, length } = request;
    this.deps.messenger.send(agentId, {
      type: 'readOutput',
      requestId,
      attemptId,
      stream,
      offset,
      length,
    });
  }

  /** Starts or renews a lease on live output. Throws NO_OUTPUT if the agent is unavailable. */
  follow(framework: Framework, request: FollowOutput, respond: Respond, refuse: Refuse): void {
    const { attemptId, agentId } = this.locateOutput(framework, request);
    const leaseMs = limits.followLeaseMs;
    // Only bundled frameworks choose the topic, so that no other can publish under a foreign task id.
    const topic = ((framework.isBundled && request.topic) ||
      attemptId.replaceAll('.', '-')) as TaskId;
    const listeners = (framework.isBundled && request.listeners) || [framework.owner];
    const requestId = this.addPending(framework, agentId, refuse, (message) => {
      if (message.type !== 'following' || !message.found) {
        refuse(createNoOutputError(agentId, request));
        return;
      }
      const reply: CallReplies['FOLLOW_OUTPUT'] = {
        topic,
        lease_ms: leaseMs,
        stdout_offset: message.stdoutOffset,
        stderr_offset: message.stderrOffset,
      };
      respond(reply);
    });
    for (const owner of listeners)
      this.deps.joinedHosts.allowOutput(
        agentId,
        createSubjects(this.deps.cluster, owner),
        topic,
        leaseMs,
      );
    // Must not overtake a launch message that is still waiting for its commit.
    this.deps.afterCommit(() =>
      this.deps.messenger.send(agentId, {
        type: 'follow',
        requestId,
        attemptId,
        taskId: topic,
        leaseMs,
        listeners,
      }),
    );
  }

  /** Replies with a subject on which the client reaches the agent directly. Throws NO_OUTPUT. */
  attach(framework: Framework, request: Attach, respond: Respond, refuse: Refuse): void {
    const { attemptId, agentId } = this.locateOutput(framework, request);
    const requestId = this.addPending(framework, agentId, refuse, (message) => {
      if (message.type !== 'attached' || !message.found) {
        const { value } = request.task_id;
        refuse(new MesozooError('NO_OUTPUT', `task ${value} is not running on agent ${agentId}`));
        return;
      }
      const reply: CallReplies['ATTACH'] = {
        subject: this.deps.subjects.taskAt(agentId, message.token),
      };
      respond(reply);
    });
    this.deps.messenger.send(agentId, {
      type: 'attach',
      requestId,
      attemptId,
      ...this.getSessionUser(framework, request),
    });
  }

  /** Fails with NOT_RUNNING, or with UNAVAILABLE if the agent does not reply. */
  signal(framework: Framework, request: Signal, respond: Respond, refuse: Refuse): void {
    const { task_id, signal, to } = request;
    const notRunning = () =>
      new MesozooError('NOT_RUNNING', `task ${task_id.value} is not running`);
    const launch = framework.launches.get(task_id.value);
    if (launch === undefined) throw notRunning();
    if (launch.membership?.isCustom)
      throw new MesozooError('BAD_REQUEST', 'a custom executor runs this task: send it a MESSAGE');
    const { attemptId, agentId } = launch;
    const requestId = this.addPending(framework, agentId, refuse, (message) => {
      if (message.type === 'signalled' && message.found) respond({});
      else refuse(notRunning());
    });
    const target = { to: to ?? 'all', isDefaultTarget: to === undefined };
    this.deps.messenger.send(agentId, { type: 'signal', requestId, attemptId, signal, ...target });
  }

  /** Fails with NOT_RUNNING or LAUNCH_FAILED, or with TIMEOUT if the agent does not reply. */
  exec(framework: Framework, request: Exec, respond: Respond, refuse: Refuse): void {
    const { task_id, env, terminal, stdin = '', timeoutSeconds = limits.execSeconds } = request;
    const notRunning = () =>
      new MesozooError('NOT_RUNNING', `task ${task_id.value} is not running`);
    const launch = framework.launches.get(task_id.value);
    if (launch === undefined) throw notRunning();
    const { attemptId, agentId } = launch;
    if (this.deps.agents.get(agentId)?.chart.state !== 'active')
      throw new MesozooError('UNAVAILABLE', `the task's agent ${agentId} is not connected`);
    const buffered = request.stream ? undefined : { stdin, timeoutMs: timeoutSeconds * 1000 };
    const onReply: PendingRequest['onReply'] = (message) => {
      const { token, result, failure } = message.type === 'executed' ? message : {};
      if (token !== undefined) respond({ subject: this.deps.subjects.taskAt(agentId, token) });
      else if (result !== undefined) respond(result);
      else
        refuse(failure === undefined ? notRunning() : new MesozooError('LAUNCH_FAILED', failure));
    };
    // Not UNAVAILABLE: the client would retry, and the command could run twice.
    const onTimeout: Refuse = ({ message }) => refuse(new MesozooError('TIMEOUT', message));
    const requestId = this.addPending(framework, agentId, onTimeout, onReply, buffered?.timeoutMs);
    const argv = request.argv ?? ['/bin/sh', '-c', request.command!];
    this.deps.messenger.send(agentId, {
      type: 'exec',
      requestId,
      attemptId,
      argv,
      env,
      ...this.getSessionUser(framework, request),
      ...(terminal && { terminal }),
      ...(buffered && { buffered }),
    });
  }

  /**
   * Names the session's user, so that the agent can close the session when the user's permission is
   * revoked (actors/agent/exec/exec-sessions.ts).
   */
  private getSessionUser(framework: Framework, request: Attach | Exec) {
    const name = (framework.isBundled && request.onBehalfOf) || framework.owner;
    if (name === LOCAL_USER) return {};
    return { user: { name, credentialVersion: this.deps.getCredentialVersion(name) } };
  }

  onReply(message: OutputRead | Following | Attached | Signalled | Executed): void {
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
      pending.refuse(new MesozooError('UNAVAILABLE', "the task's agent did not reply in time"));
    }
  }

  /**
   * Finds the attempt and agent that have a task's output. A bundled framework's task ids are attempt
   * ids. The master forgets a task once its terminal update is acknowledged; the framework must then
   * name the agent, which still has the output. Throws NO_OUTPUT.
   */
  private locateOutput(
    framework: Framework,
    request: { readonly task_id: { value: string }; readonly agent_id?: { value: string } },
  ): { readonly attemptId: AttemptId; readonly agentId: AgentId } {
    const taskId = request.task_id.value;
    const launch = framework.launches.get(taskId);
    // The tasks of a custom executor share the executor's sandbox.
    const sandboxOwner = launch?.membership?.isCustom
      ? launch.membership.executor
      : launch?.attemptId;
    const attemptId = framework.isBundled
      ? (taskId as AttemptId)
      : (sandboxOwner ?? buildLatestAttemptId(getAttemptIdPrefix(framework, taskId)));
    const agentId = launch?.agentId ?? (request.agent_id?.value as AgentId | undefined);
    if (agentId === undefined)
      throw new MesozooError(
        'NO_OUTPUT',
        `unknown task ${taskId}: if its terminal update was acknowledged, specify its agent in "agent_id"`,
      );
    const state = this.deps.agents.get(agentId)?.chart.state;
    if (state !== 'active')
      throw new MesozooError(
        'NO_OUTPUT',
        `agent ${agentId}, which has the output, is ${state ?? 'not registered'}`,
      );
    return { attemptId, agentId };
  }

  private removePending(id: string, { framework }: PendingRequest): void {
    this.pending.delete(id);
    const remaining = this.pendingCounts.get(framework)! - 1;
    if (remaining > 0) this.pendingCounts.set(framework, remaining);
    else this.pendingCounts.delete(framework);
  }

  private addPending(
    framework: Framework,
    agentId: AgentId,
    refuse: Refuse,
    onReply: PendingRequest['onReply'],
    extraTimeoutMs = 0,
  ): string {
    const count = this.pendingCounts.get(framework) ?? 0;
    const isFull = count >= limits.outputRequestsPerFramework && !framework.isBundled;
    if (isFull || this.pending.size >= limits.operationsWaiting)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        'too many requests to agents are pending; try again later',
      );
    this.pendingCounts.set(framework, count + 1);
    const id = String(++this.lastId);
    const deadlineMs = this.deps.clock.monotonicMs() + this.deps.timeoutMs + extraTimeoutMs;
    this.pending.set(id, { framework, agentId, deadlineMs, onReply, refuse });
    return id;
  }
}

function createNoOutputError(
  agentId: AgentId,
  { task_id }: ReadOutput | FollowOutput,
): MesozooError {
  return new MesozooError('NO_OUTPUT', `agent ${agentId} has no output of task ${task_id.value}`);
}
