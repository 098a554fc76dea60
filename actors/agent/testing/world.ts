/** A test harness: an agent on fake ports, with a minimal well-behaved master. */

import { splitAgentMessage } from '#protocol/agents/batches.ts';
import type {
  AgentMessage,
  AgentMessages,
  ExecutorName,
  MasterMessageBody,
  StatusUpdate,
} from '#protocol/agents/messages.ts';
import { decode, pack, unpack } from '#protocol/core/codec.ts';
import type { AttemptId, Epoch, MasterId } from '#protocol/core/ids.ts';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { NumberRanges } from '#protocol/tasks/in-use.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import { Host } from '../../core/host.ts';
import { FakeStorage } from '../../testing/fake-storage.ts';
import { type VirtualTransport, VirtualWorld } from '../../testing/virtual-world.ts';
import { AgentActor } from '../agent.ts';
import type { AgentOptions } from '../model/options.ts';
import type { AgentPorts } from '../model/ports.ts';
import { FakeHostUsage } from './fake-host-usage.ts';
import { FakeProcesses } from './fake-processes.ts';

export const total: Resources = { cpus: 4, mem: 1024, disk: 0, gpus: 0, ports: [[31000, 31009]] };

/** The task settings that a test can override. */
export interface TaskOverrides {
  readonly resources?: Resources;
  readonly timeoutMs?: number;
  readonly killGraceMs?: number;
  readonly executor?: ExecutorName;
  readonly revocable?: boolean;
  /** Arbitrary TaskInfo fields, valid or not. */
  readonly info?: object;
}

export class AgentWorld {
  private readonly network = new VirtualWorld({ latencyMs: 0 });
  /** Masters and clients. */
  private readonly peer = this.network.ports('peer', { noEcho: true }).transport;
  readonly clock = this.network.clock;
  readonly storage = new FakeStorage(this.clock);
  readonly processes = new FakeProcesses(this.clock);
  /** That of the running agent. */
  transport!: VirtualTransport;
  /** Called for each message of the agent, before the master handles it. */
  onPublished: (payload: Uint8Array) => void = () => undefined;
  leader: ReturnType<typeof master> | undefined;
  /** The messages that the agent sent to masters, oldest first. */
  readonly sent: { readonly to: string; readonly message: AgentMessage }[] = [];
  /** The messages that the agent published to clients. */
  readonly published: { readonly subject: string; readonly message: unknown }[] = [];
  /** Whether the master replies to registrations, and acknowledges updates. */
  answers = true;
  acknowledges = true;
  /** What the leader reports as in use. Undefined for a leader that does not answer. */
  inUse: NumberRanges | undefined = [];
  abandon: AttemptId[] = [];
  /** The resources requested for each attempt. */
  readonly requested = new Map<string, Resources>();
  /** Additional ports for the next start. */
  morePorts: Partial<AgentPorts> = {};
  crashes: unknown[] = [];
  readonly hostUsage: FakeHostUsage;
  private readonly options: Partial<AgentOptions>;
  private host: Host<AgentPorts> | undefined;
  private current: AgentActor | undefined;

  constructor(options: Partial<AgentOptions> = {}) {
    this.options = options;
    this.hostUsage = new FakeHostUsage(options.gpus);
    this.peer.subscribe('>', ({ subject, payload, reply }) => {
      if (subject === 'mz.agent.request.leader') this.announceLeader(reply!);
      else if (subject === 'mz.agent.request.use') this.reportUse(reply!);
      else this.receive(subject, payload);
    });
    this.storage.crashed = () => this.crash();
  }

  get agent(): AgentActor {
    return this.current!;
  }

  /** Returns an agent that is registered with master `m1` at epoch 10. */
  static registered(options: Partial<AgentOptions> = {}): AgentWorld {
    const world = new AgentWorld(options);
    world.lead('m1', 10);
    world.start();
    world.run(1000);
    return world;
  }

  lead(masterId: string, epoch: number): void {
    this.leader = master(masterId, epoch);
    this.announceLeader('mz.agent.all');
  }

  start(): void {
    const common = this.network.ports('agent', { noEcho: true });
    this.transport = common.transport;
    const ports: AgentPorts = {
      ...common,
      storage: this.storage,
      hostUsage: this.hostUsage.attach(this.clock),
      processes: this.processes,
      ...this.morePorts,
    };
    const host = new Host(ports, {
      name: 'agent',
      defer: (run) => this.clock.soon(run),
      crash: (error) => this.crashes.push(error),
    });
    this.host = host;
    host.start((hosted) => {
      this.current = new AgentActor(hosted, {
        cluster: 'mz',
        hostname: 'host-1',
        total,
        attributes: { rack: 'a' },
        version: '0.1.0',
        digest: 'system:secret',
        ...this.options,
        timing: { updateLingerMs: 0, ...this.options.timing },
      });
      return this.current;
    });
  }

  /** kill -9 */
  crash(): void {
    this.host?.abandon();
    this.host = undefined;
    this.transport.setConnected(false);
    this.clock.clear();
    this.storage.crashAfter(0);
    this.processes.agentCrashed();
    this.storage.crashAt = Number.POSITIVE_INFINITY;
  }

  get isUp(): boolean {
    return this.host !== undefined;
  }

  restart(): void {
    if (this.isUp) this.crash();
    this.start();
    this.run(1000);
  }

  stop(): { done: boolean } {
    const stopped = { done: false };
    this.host?.stop(() => {
      stopped.done = true;
    });
    return stopped;
  }

  run(ms: number): void {
    this.clock.advance(ms);
    if (this.crashes.length > 0) throw this.crashes[0];
    this.current?.invariants();
  }

  /** Sends a message to the agent, which handles it in the next `run`. */
  deliver(subject: string, payload: Uint8Array): void {
    this.peer.publish(subject, payload);
  }

  sendFromMaster(
    sendFromMaster: MasterMessageBody,
    from: { masterId?: string; epoch?: number } = {},
  ): void {
    const whole = {
      masterId: from.masterId ?? this.leader?.masterId,
      epoch: from.epoch ?? this.leader?.epoch,
      ...sendFromMaster,
    };
    this.deliver(`mz.agent.to.${this.agent.agentId}`, pack(whole));
    this.run(0);
  }

  launch(attemptId: string, overrides: TaskOverrides = {}): void {
    this.requested.set(attemptId, overrides.resources ?? usualResources);
    this.sendFromMaster(launchMessage(attemptId, overrides));
    this.run(5);
  }

  kill(attemptId: string, graceMs: number): void {
    this.sendFromMaster({ type: 'kill', attemptId: attemptId as AttemptId, graceMs });
    this.run(1);
  }

  messages<Type extends AgentMessage['type']>(type: Type): AgentMessages[Type][] {
    return this.sent.flatMap(({ message }) =>
      message.type === type ? [message as AgentMessages[Type]] : [],
    );
  }

  updates(attemptId: string): StatusUpdate[] {
    return this.messages('status')
      .map(({ update }) => update)
      .filter((update) => update.attemptId === attemptId);
  }

  /** Returns the states as the master sees them: deduplicated, and ordered by update number. */
  states(attemptId: string): string[] {
    const reported = this.messages('register')
      .flatMap(({ attempts }) => attempts)
      .filter((attempt) => attempt.attemptId === attemptId)
      .flatMap(({ unacknowledged }) => unacknowledged);
    const byNumber = new Map(
      [...this.updates(attemptId), ...reported].map((update) => [update.number, update]),
    );
    return [...byNumber].sort(([a], [b]) => a - b).map(([, update]) => update.state);
  }

  private reportUse(reply: string): void {
    const { inUse } = this;
    if (inUse === undefined) return;
    this.peer.publish(reply, pack({ nowMs: this.clock.wallMs(), inUse, live: inUse }));
  }

  private announceLeader(subject: string): void {
    if (this.leader !== undefined)
      this.deliver(subject, pack({ type: 'leading', ...this.leader, hostname: 'master-host' }));
  }

  private receive(subject: string, payload: Uint8Array): void {
    this.onPublished(payload);
    if (!subject.startsWith('mz.master.to.')) {
      this.published.push({ subject, message: decode(payload).value });
      return;
    }
    for (const message of splitAgentMessage(unpack(payload) as AgentMessage))
      this.receiveAsMaster(subject.slice('mz.master.to.'.length), message);
  }

  private receiveAsMaster(to: string, message: AgentMessage): void {
    this.sent.push({ to, message });
    const { leader } = this;
    if (leader === undefined || to !== leader.masterId) return;
    const answer = (sendFromMaster: MasterMessageBody) =>
      this.deliver(`mz.agent.to.${message.agentId}`, pack({ ...leader, ...sendFromMaster }));
    if (message.type === 'register' && this.answers) {
      answer({
        type: 'registered',
        pingIntervalMs: 1000,
        pingTimeoutMs: 5000,
        abandon: this.abandon,
        round: message.round,
      });
      if (!this.acknowledges) return;
      for (const { unacknowledged } of message.attempts)
        for (const { attemptId, number } of unacknowledged)
          answer({ type: 'acknowledge', attemptId, number });
    }
    if (message.type === 'status' && this.acknowledges)
      answer({
        type: 'acknowledge',
        attemptId: message.update.attemptId,
        number: message.update.number,
      });
  }
}

const usualResources: Resources = { cpus: 1, mem: 64, disk: 0, gpus: 0, ports: [] };

export function launchMessage(attemptId: string, overrides: TaskOverrides = {}) {
  const { resources = usualResources, timeoutMs, killGraceMs = 3000, info, executor } = overrides;
  const nanoseconds = (milliseconds: number) => ({ nanoseconds: milliseconds * 1e6 });
  return {
    type: 'launch' as const,
    attemptId: attemptId as AttemptId,
    info: {
      name: 'test',
      task_id: { value: attemptId },
      agent_id: { value: 'a' },
      resources: [...toMesos(resources)],
      command: { shell: false, value: '/bin/true' },
      kill_policy: { grace_period: nanoseconds(killGraceMs) },
      ...(timeoutMs !== undefined && { max_completion_time: nanoseconds(timeoutMs) }),
      ...info,
    } satisfies TaskInfo as TaskInfo,
    executor: executor ?? 'process',
    ...(overrides.revocable && { revocable: true }),
  };
}

export const master = (id: string, epoch: number) => ({
  masterId: id as MasterId,
  epoch: epoch as Epoch,
});
