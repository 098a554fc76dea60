/** Creates masters and agents, and measures the time from a task's submission to its process. */

import type { Profile } from '../faults/profile.ts';
import { makeAgentNode } from '../nodes/agent.ts';
import { makeMasterNode } from '../nodes/master.ts';
import { type ClusterNode, makeClientNode } from '../nodes/node.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { type Command, CommandClient } from '../workload/services/command-client.ts';
import { AGENT } from '../workload/tasks.ts';
import type { World } from '../world/world.ts';
import { UNREACHABLE_SECONDS } from './bounds.ts';
import type { Deadlines } from './deadlines.ts';

export class TaskProbes {
  readonly servers: readonly ClusterNode[];
  readonly client: ClusterNode;
  readonly healthyAgent: ClusterNode;
  private readonly queue: Command[] = [];
  /** By the task's name. */
  private readonly onStarted = new Map<string | undefined, () => void>();

  constructor(world: World, logOracle: LogOracle, profile: Profile) {
    const masters = Array.from({ length: profile.masters }, (_, index) =>
      makeMasterNode(world, index + 1, logOracle),
    );
    const agents = Array.from({ length: profile.agents }, (_, index) =>
      makeAgentNode({
        world,
        number: index + 1,
        total: AGENT,
        onStart: ({ spec }) => this.onStarted.get(spec.env.PROBE)?.(),
        onEnd: () => undefined,
      }),
    );
    this.servers = [...masters, ...agents];
    this.healthyAgent = world.random.fork('healthy agent').pick(agents);
    this.client = makeClientNode(world, 'user', (ports) => new CommandClient(ports, [this.queue]));
  }

  /** Submits a task, unless the previous one is not acknowledged yet. */
  issue(deadlines: Deadlines): void {
    if (this.queue.length > 0) return;
    const name = `probe${this.onStarted.size}`;
    const isPinned = this.onStarted.size % 2 === 1;
    const goal = isPinned ? 'a task starts that only healthy agents can run' : 'any task starts';
    this.onStarted.set(name, deadlines.expect(goal, name));
    const request = {
      name,
      idempotencyKey: name,
      command: 'sleep 0.1',
      env: { PROBE: name },
      resources: { cpus: 0.1, mem: 32 },
      unreachableSeconds: UNREACHABLE_SECONDS,
      constraints: isPinned ? [{ attribute: 'hostname', equals: this.healthyAgent.name }] : [],
    };
    this.queue.push({ endpoint: 'task.submit', request });
  }
}
