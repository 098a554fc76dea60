/**
 * Workload of a host that goes down with a task and returns, with a webhook whose receiver is faulty.
 * The host stays in each state until the receiver knows of it, so a lost post keeps the run from
 * completing.
 */
import type { Clock } from '#actors/ports/actor.ts';
import type { HttpClient } from '#actors/ports/http-client.ts';
import type { WebhookPost } from '#protocol/cluster/alert-api.ts';
import { getProblemKey } from '#protocol/cluster/problems.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { SeededRandom } from '../../core/random.ts';
import { SYSTEM_DIGEST } from '../../core/secret.ts';
import type { Profile } from '../../faults/profile.ts';
import { makeAgentNode } from '../../nodes/agent.ts';
import { isLeadingMaster, makeMasterNode } from '../../nodes/master.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import type { World } from '../../world/world.ts';
import { type Command, CommandClient } from '../services/command-client.ts';
import { AGENT } from '../tasks.ts';
import type { Workload } from '../workload.ts';

const HOST = {
  id: 'agent1',
  name: 'agent1',
  address: '127.0.0.1',
  coords: [],
  masters: 0,
  joined: {},
};
const HOST_DOWN = getProblemKey({ code: 'AGENT_UNREACHABLE', object: `host/${HOST.name}` });
const TASK_WAITS = getProblemKey({ code: 'TASK_UNREACHABLE', object: `host/${HOST.name}` });
const EXPECTED = [HOST_DOWN, TASK_WAITS];
/** Faults strike requests, so they also occur in the recovery phase. This bounds their delay. */
const FAULTS_MAX = 5;

export class AlertWorkload implements Workload {
  readonly nodes: readonly ClusterNode[];
  private readonly world: World;
  private readonly random: SeededRandom;
  /** Not among `nodes`, so that only this workload starts it. */
  private readonly agent: ClusterNode;
  /** The keys of the problems that the receiver has seen raised, and not resolved. */
  private readonly open = new Set<string>();
  private wasRaised = false;
  private faults = 0;

  constructor(world: World, logOracle: LogOracle, profile: Profile) {
    this.world = world;
    this.random = world.random.fork('alerts');
    world.createHttpClient = (clock) => this.createHttpClient(clock);
    const onStart = () => {
      if (!this.wasRaised) this.after(5_000, 20_000, () => this.agent.process.crash('host'));
    };
    this.agent = makeAgentNode({ world, number: 1, total: AGENT, onStart, onEnd: () => undefined });
    const auth = [{ scheme: 'digest', auth: SYSTEM_DIGEST }];
    const registry = {
      path: treePaths.hostRegistry,
      data: JSON.stringify({ hosts: [HOST] }),
      auth,
    };
    const queue: Command[] = [
      { endpoint: 'alert.set', request: { receiver: 'webhook', url: 'http://receiver/' } },
      { endpoint: 'znode.create', request: registry, refusals: ['NODE_EXISTS'] },
      {
        endpoint: 'task.submit',
        request: { name: 'job', command: 'sleep 100000', idempotencyKey: 'job' },
      },
    ];
    this.nodes = [
      ...Array.from({ length: profile.masters }, (_, index) =>
        makeMasterNode(world, index + 1, logOracle),
      ),
      makeClientNode(world, 'operator', (ports) => new CommandClient(ports, [queue])),
    ];
    this.after(0, 300, () => this.agent.process.start());
  }

  stopIssuing(): void {
    // The host fails only once.
  }

  probe(): void {
    // The leader posts by itself.
  }

  isDone(): boolean {
    return this.describeIncomplete() === '';
  }

  describeIncomplete(): string {
    if (!this.wasRaised) return `${EXPECTED.join(' and ')} were never posted together`;
    return Array.from(this.open, (key) => `the end of ${key} was never posted`).join(', ');
  }

  check(): void {
    if (!this.isDone()) this.world.violations.report('problem-posted', this.describeIncomplete());
  }

  private createHttpClient(clock: Clock): HttpClient {
    return {
      send: ({ body, timeoutMs }, done) => {
        const post: WebhookPost = JSON.parse(body!);
        const hasChanges = post.raised.length + post.resolved.length > 0;
        const drawFault = () => hasChanges && this.random.chance(0.3) && this.faults++ < FAULTS_MAX;
        const isRequestLost = drawFault();
        if (!isRequestLost) this.receive(post);
        if (isRequestLost || drawFault())
          clock.after(timeoutMs, () => done({ error: 'no response' }));
        else clock.after(this.random.between(1, 2_000), () => done({ status: 200, bodyStart: '' }));
        // The injector would rarely crash the leader just before or after a response.
        if (drawFault()) this.after(0, 3_000, () => this.restartLeader());
      },
    };
  }

  private receive({ raised, resolved, text }: WebhookPost): void {
    this.world.trace.record('receiver', 'post', text);
    // Only the master that has posted a lost quorum posts its end, and that master may crash.
    for (const problem of raised)
      if (problem.code !== 'NO_QUORUM') this.open.add(getProblemKey(problem));
    if (EXPECTED.every((key) => this.open.has(key)) && !this.wasRaised) {
      this.wasRaised = true;
      this.after(0, 60_000, () => this.agent.process.start());
    }
    for (const problem of resolved) this.open.delete(getProblemKey(problem));
    for (const key of EXPECTED)
      if (this.wasRaised && !this.open.has(key) && !this.agent.process.isAlive)
        this.world.violations.report('problem-posted', `${key} was resolved while it lasts`);
  }

  private restartLeader(): void {
    const leader = this.nodes.find(isLeadingMaster);
    leader?.process.crash('process');
    this.after(100, 5_000, () => leader?.process.start());
  }

  private after(minMs: number, maxMs: number, run: () => void): void {
    this.world.scheduler.after(this.random.between(minMs, maxMs) * 1000, run);
  }
}
