/**
 * What the leader does for the agents of joined machines, which are trusted with their own tasks and nothing else
 * (decision 50): it tells them who leads, keeps their znodes, and publishes the output that it has asked them for.
 */
import { machineOf } from '../../../protocol/agents/agent-ids.ts';
import type { AgentMessage, AgentMessages } from '../../../protocol/agents/orders.ts';
import { pack } from '../../../protocol/core/codec.ts';
import type { AgentId, AttemptId, Epoch, TaskId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { isInbox, machineOfInbox, type Subjects } from '../../../protocol/nats/subjects.ts';
import type { RecipeDeps } from '../../client/recipes/parts.ts';
import type { Delivery, Subscription, Transport } from '../../ports/actor.ts';
import { AgentZnode } from '../../shared/scheduler/agent-znode.ts';
import type { LaunchBook } from '../launches/book.ts';
import type { MasterOptions } from '../options.ts';
import type { Agent, Agents } from './agents.ts';
import { isExcessive } from './excess.ts';

export interface MachinesDeps extends RecipeDeps {
  readonly transport: Transport;
  readonly options: Pick<MasterOptions, 'cluster' | 'masterId' | 'hostname' | 'digest'>;
  readonly subjects: Subjects;
  readonly epoch: Epoch;
  readonly agents: Agents;
  readonly launches: LaunchBook;
}

/** What one takes a master. Agents that come quicker are answered late, and send theirs again. */
const REGISTRATION_MS = 0.15;
const ZNODE_INTERVAL_MS = 1_000;
/** The agent's lease begins later than ours, and what it publishes last is on its way. */
const LEASE_SLACK_MS = 5_000;
/** `<cluster>.agent.of.<machine>.…` */
const MACHINE_TOKEN = 3;

export class Machines {
  private readonly deps: MachinesDeps;
  private subscriptions: readonly Subscription[] = [];
  private readonly znodes = new Map<
    Agent,
    { znode: AgentZnode; said: AgentMessages['presence'] }
  >();
  /** Monotonic ends of leases, by the subject on which the machine hands the output over. */
  private readonly outputs = new Map<string, number>();

  constructor(deps: MachinesDeps) {
    this.deps = deps;
  }

  /** `receive` gets what agents say to this master, with the machine that NATS has let say it. */
  begin(receive: (delivery: Delivery, machine: string) => void): void {
    const { transport, subjects, options, epoch } = this.deps;
    const { masterId, hostname } = options;
    const leading = { type: 'leading', masterId, epoch, hostname };
    const listen = (pattern: string, handler: typeof receive) =>
      transport.subscribe(pattern, (delivery) =>
        handler(delivery, delivery.subject.split('.')[MACHINE_TOKEN]!),
      );
    this.subscriptions = [
      listen(subjects.toMaster(masterId, '*'), receive),
      listen(subjects.passOn('*', '>'), (delivery, machine) => this.passOn(delivery, machine)),
      listen(subjects.seekLeader('*'), ({ reply = '' }, machine) => {
        if (isInbox(reply) && machineOfInbox(reply) === machine)
          transport.publish(reply, pack(leading));
      }),
    ];
    const spreadMs = Math.round(this.deps.agents.size * REGISTRATION_MS);
    transport.publish(subjects.whoLeads(), pack({ ...leading, spreadMs }));
  }

  /** Why a message of this machine, about an agent of its own, is not taken; undefined where it is. */
  problemOf(message: AgentMessage, machine: string): string | undefined {
    const { agents } = this.deps;
    if (message.type === 'register' && agents.get(message.agentId) === undefined) {
      const others = [...agents.all()].filter(({ id }) => machineOf(id) === machine);
      if (others.length >= limits.agentsPerMachine) return 'its machine has too many agents';
    }
    return isExcessive(message) ? 'it says more than an agent has to say' : undefined;
  }

  /** For `leaseMs` the agent's word counts as the output of `topic`, for the owner of `to`. */
  allowOutput(agentId: AgentId, to: Subjects, topic: TaskId, leaseMs: number): void {
    const { subjects, clock } = this.deps;
    const machine = machineOf(agentId);
    if (machine === undefined) return;
    for (const stream of ['stdout', 'stderr'] as const)
      this.outputs.set(
        subjects.passOn(machine, to.taskLogs(topic, stream)),
        clock.monotonicMs() + leaseMs + LEASE_SLACK_MS,
      );
  }

  present(agent: Agent, said: AgentMessages['presence']): void {
    const kept = this.znodes.get(agent);
    if (kept !== undefined) {
      kept.said = said;
      kept.znode.changed();
      return;
    }
    if (machineOf(agent.id) === undefined) return;
    const znode = new AgentZnode(this.deps, {
      agentId: agent.id,
      digest: this.deps.options.digest,
      intervalMs: ZNODE_INTERVAL_MS,
      describe: () => {
        const { hostname, attributes, total } = agent.info!;
        const { state, available } = this.znodes.get(agent)!.said;
        return { hostname, state, attributes, total, available };
      },
    });
    this.znodes.set(agent, { znode, said });
    znode.start();
  }

  tick(): void {
    const { agents, clock } = this.deps;
    for (const [agent, { znode }] of this.znodes) {
      if (agents.get(agent.id) === agent && agent.standing !== 'unreachable') continue;
      znode.stop();
      this.znodes.delete(agent);
    }
    for (const [subject, untilMs] of this.outputs)
      if (untilMs < clock.monotonicMs()) this.outputs.delete(subject);
  }

  end(): void {
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    for (const { znode } of this.znodes.values()) znode.stop();
    this.znodes.clear();
  }

  private passOn({ subject, payload }: Delivery, machine: string): void {
    const { transport, subjects } = this.deps;
    const wanted = subject.slice(subjects.passOn(machine, '').length);
    if (this.outputs.has(subject) || this.isOwnInspection(wanted, machine))
      transport.publish(wanted, payload);
  }

  /** Of its agent, or of an attempt there. One that has ended is forgotten here before the agent tells its last. */
  private isOwnInspection(subject: string, machine: string): boolean {
    const { subjects, launches } = this.deps;
    const [, , kind = '', ...rest] = subject.split('.');
    const id = rest.join('.');
    if (id === '' || subject !== subjects.inspect(kind, id)) return false;
    if (kind === 'agent') return machineOf(id) === machine;
    const agentId = launches.get(id as AttemptId)?.agentId;
    const isElsewhere = agentId !== undefined && machineOf(agentId) !== machine;
    return (kind === 'attempt' || kind === 'health') && !isElsewhere;
  }
}
