/** Questions about output, which the task's agent answers: passed on, matched by request id, each with a deadline. */

import type { AgentMessages } from '../../../protocol/agents/messages.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { toJsonData } from '../../../protocol/core/codec.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId, AttemptId, TaskId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { CallReplies, FrameworkCall } from '../../../protocol/frameworks/framework-api.ts';
import { buildLatestAttemptId } from '../../../protocol/frameworks/latest-attempt.ts';
import { createSubjects, type Subjects } from '../../../protocol/nats/subjects.ts';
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

interface Pending {
  readonly framework: Framework;
  /** Who was asked: no other is believed. */
  readonly agentId: AgentId;
  readonly deadlineMs: number;
  readonly answered: (message: OutputRead | Following | Attached | Signalled | Executed) => void;
  readonly refuse: Refuse;
}

export class OutputRelay {
  private readonly deps: RelayDeps;
  private readonly pending = new Map<string, Pending>();
  /** How many of them each framework waits for. */
  private readonly waitingFor = new Map<Framework, number>();
  private lastId = 0;

  constructor(deps: RelayDeps) {
    this.deps = deps;
  }

  /** Throws NO_OUTPUT when there is nobody to ask. */
  output(framework: Framework, asked: ReadOutput, respond: Respond, refuse: Refuse): void {
    const { attemptId, agentId } = this.whom(framework, asked);
    const requestId = this.expect(framework, agentId, refuse, (message) => {
      if (message.type !== 'outputRead' || !message.found) refuse(noneAt(agentId, asked));
      else respond(outputReply(message, respond.form));
    });
    const { stream, offset, length } = asked;
    this.deps.messenger.send(agentId, {
      type: 'readOutput',
      requestId,
      attemptId,
      stream,
      offset,
      length,
    });
  }

  /** A lease. Throws NO_OUTPUT when there is nobody to ask. */
  follow(framework: Framework, asked: FollowOutput, respond: Respond, refuse: Refuse): void {
    const { attemptId, agentId } = this.whom(framework, asked);
    const leaseMs = limits.followLeaseMs;
    // Names of task requests are for the bundled ones: nobody publishes under that of another's.
    const topic = ((framework.isBundled && asked.topic) ||
      attemptId.replaceAll('.', '-')) as TaskId;
    const listeners = (framework.isBundled && asked.listeners) || [framework.owner];
    const requestId = this.expect(framework, agentId, refuse, (message) => {
      if (message.type !== 'following' || !message.found) {
        refuse(noneAt(agentId, asked));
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
    // After the launch, where that waits for its decision.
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

  /** The client speaks with the agent from then on: no master stands between them. Throws NO_OUTPUT. */
  attach(framework: Framework, asked: Attach, respond: Respond, refuse: Refuse): void {
    const { attemptId, agentId } = this.whom(framework, asked);
    const requestId = this.expect(framework, agentId, refuse, (message) => {
      if (message.type !== 'attached' || !message.found) {
        const { value } = asked.task_id;
        refuse(new MesozooError('NO_OUTPUT', `task ${value} does not run on agent ${agentId}`));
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
      ...this.visitorOf(framework, asked),
    });
  }

  /** Refuses with NOT_RUNNING, or UNAVAILABLE where the agent is silent. */
  signal(framework: Framework, asked: Signal, respond: Respond, refuse: Refuse): void {
    const { task_id, signal, to } = asked;
    const notRunning = () => new MesozooError('NOT_RUNNING', `task ${task_id.value} does not run`);
    const launch = framework.launches.get(task_id.value);
    if (launch === undefined) throw notRunning();
    if (launch.membership?.isCustom)
      throw new MesozooError('BAD_REQUEST', 'a custom executor runs this task: send it a MESSAGE');
    const { attemptId, agentId } = launch;
    const requestId = this.expect(framework, agentId, refuse, (message) => {
      if (message.type === 'signalled' && message.found) respond({});
      else refuse(notRunning());
    });
    this.deps.messenger.send(agentId, { type: 'signal', requestId, attemptId, signal, to });
  }

  /** Refuses with NOT_RUNNING, LAUNCH_FAILED, or TIMEOUT where the agent is silent. */
  exec(framework: Framework, asked: Exec, respond: Respond, refuse: Refuse): void {
    const { task_id, env, terminal, stdin = '', timeoutSeconds = limits.execSeconds } = asked;
    const notRunning = () => new MesozooError('NOT_RUNNING', `task ${task_id.value} does not run`);
    const launch = framework.launches.get(task_id.value);
    if (launch === undefined) throw notRunning();
    const { attemptId, agentId } = launch;
    if (this.deps.agents.get(agentId)?.chart.state !== 'active')
      throw new MesozooError('UNAVAILABLE', `agent ${agentId}, which runs the task, is not heard`);
    const buffered = asked.stream ? undefined : { stdin, timeoutMs: timeoutSeconds * 1000 };
    const answered: Pending['answered'] = (message) => {
      const { token, result, failure } = message.type === 'executed' ? message : {};
      if (token !== undefined) respond({ subject: this.deps.subjects.taskAt(agentId, token) });
      else if (result !== undefined) respond(result);
      else
        refuse(failure === undefined ? notRunning() : new MesozooError('LAUNCH_FAILED', failure));
    };
    // Not UNAVAILABLE, after which a client would have it run again.
    const silent: Refuse = ({ message }) => refuse(new MesozooError('TIMEOUT', message));
    const requestId = this.expect(framework, agentId, silent, answered, buffered?.timeoutMs);
    const argv = asked.argv ?? ['/bin/sh', '-c', asked.command!];
    this.deps.messenger.send(agentId, {
      type: 'exec',
      requestId,
      attemptId,
      argv,
      env,
      ...this.visitorOf(framework, asked),
      ...(terminal && { terminal }),
      ...(buffered && { buffered }),
    });
  }

  /** The agent ends the visit when he loses the right to it (actors/agent/exec/exec-sessions.ts). */
  private visitorOf(framework: Framework, asked: Attach | Exec) {
    const name = (framework.isBundled && asked.onBehalfOf) || framework.owner;
    if (name === LOCAL_USER) return {};
    return { user: { name, credentialVersion: this.deps.getCredentialVersion(name) } };
  }

  answered(message: OutputRead | Following | Attached | Signalled | Executed): void {
    const found = this.pending.get(message.requestId);
    // Too late, a repeat, or from one that was not asked.
    if (found?.agentId !== message.agentId) return;
    this.settled(message.requestId, found);
    found.answered(message);
  }

  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const [id, pending] of this.pending) {
      if (pending.deadlineMs > nowMs) continue;
      this.settled(id, pending);
      pending.refuse(new MesozooError('UNAVAILABLE', 'the agent of the task does not answer'));
    }
  }

  /**
   * A bundled framework's task ids are those of the attempts. Of another's task whose end is acknowledged the master knows
   * nothing: its agent, which the framework names, still has what it has written. Throws NO_OUTPUT.
   */
  private whom(
    framework: Framework,
    asked: { readonly task_id: { value: string }; readonly agent_id?: { value: string } },
  ): { readonly attemptId: AttemptId; readonly agentId: AgentId } {
    const taskId = asked.task_id.value;
    const launch = framework.launches.get(taskId);
    // What a custom executor runs has no sandbox but that of the executor.
    const runs = launch?.membership?.isCustom ? launch.membership.executor : launch?.attemptId;
    const attemptId = framework.isBundled
      ? (taskId as AttemptId)
      : (runs ?? buildLatestAttemptId(getAttemptIdPrefix(framework, taskId)));
    const agentId = launch?.agentId ?? (asked.agent_id?.value as AgentId | undefined);
    if (agentId === undefined)
      throw new MesozooError(
        'NO_OUTPUT',
        `no task ${taskId} is known: if its end was acknowledged, name its agent in "agent_id"`,
      );
    const standing = this.deps.agents.get(agentId)?.chart.state;
    if (standing !== 'active')
      throw new MesozooError(
        'NO_OUTPUT',
        `agent ${agentId}, which has the output, is ${standing ?? 'not registered'}`,
      );
    return { attemptId, agentId };
  }

  private settled(id: string, { framework }: Pending): void {
    this.pending.delete(id);
    const left = this.waitingFor.get(framework)! - 1;
    if (left > 0) this.waitingFor.set(framework, left);
    else this.waitingFor.delete(framework);
  }

  private expect(
    framework: Framework,
    agentId: AgentId,
    refuse: Refuse,
    answered: Pending['answered'],
    takesMs = 0,
  ): string {
    const waiting = this.waitingFor.get(framework) ?? 0;
    const isFull = waiting >= limits.outputRequestsPerFramework && !framework.isBundled;
    if (isFull || this.pending.size >= limits.operationsWaiting)
      throw new MesozooError('TOO_MANY_REQUESTS', 'too many questions about output wait');
    this.waitingFor.set(framework, waiting + 1);
    const id = String(++this.lastId);
    const deadlineMs = this.deps.clock.monotonicMs() + this.deps.timeoutMs + takesMs;
    this.pending.set(id, { framework, agentId, deadlineMs, answered, refuse });
    return id;
  }
}

function noneAt(agentId: AgentId, { task_id }: ReadOutput | FollowOutput): MesozooError {
  return new MesozooError('NO_OUTPUT', `agent ${agentId} has no output of task ${task_id.value}`);
}

/** JSON has text where the bytes are UTF-8, else base64. */
function outputReply(message: OutputRead, form: Respond['form']): CallReplies['READ_OUTPUT'] {
  const { data, offset, size } = message;
  if (form === 'msgpack') return { data, offset, size };
  return { ...toJsonData(data), offset, size };
}
