/** The masters' test cluster, with a measurement of the leader's turns in cpu time. */
import { deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import type { FakeAgent } from '#actors/master/testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from '#actors/master/testing/small-cluster.ts';
import type { HistoryStore } from '#actors/ports/history-store.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { encode } from '#protocol/core/codec.ts';
import { getTurnMs, recordTurns } from './turn-recorder.ts';

/** The master is quiet once it has written nothing for this long, in virtual time. */
const QUIET_MS = 600;

export class MeasuredCluster {
  private readonly cluster = new SmallCluster();
  readonly world = this.cluster.world;
  private readonly agents: FakeAgent[] = [];
  private leader: RunningMaster;
  private writes = 0;

  constructor(history?: HistoryStore) {
    const { world, coord } = this.cluster;
    const getPorts = world.ports.bind(world);
    // Time passes within a turn, so that time slices end as they do in production.
    const monotonicMs = () => world.clock.monotonicMs() + getTurnMs();
    const { wallMs, uptimeMs, after } = world.clock;
    world.ports = (name) => ({
      ...getPorts(name),
      clock: { monotonicMs, wallMs, uptimeMs, after },
    });
    coord.refuse = (name) => {
      if (name === 'multi') this.writes += 1;
      return undefined;
    };
    this.leader = this.cluster.master('m', { history, retention: { count: Infinity } });
    this.cluster.lead(this.leader);
    this.run(5000);
  }

  /** Records the turns from the start of the action until the master is quiet. */
  measure(title: string, action: () => void): void {
    recordTurns(title, () => {
      action();
      this.settle();
    });
  }

  /** Sends `count` equal requests at once, and measures them. */
  ask(title: string, endpoint: string, request: object, count = 1): void {
    this.measure(title, () => {
      const send = () => this.cluster.send(endpoint, encode(request, 'json'));
      const replies = Array.from({ length: count }, send);
      this.world.runUntil(() => replies.every(({ answer }) => answer !== undefined));
      const { error } = replies[0]!.answer as { error?: { code: string } };
      if (error !== undefined) console.log(`  ${title} is refused with ${error.code}`);
    });
  }

  submit(request: Parameters<SmallCluster['submit']>[0]): string {
    return this.cluster.submit(request);
  }

  /** Returns the id of the last task. `before` is that of the previous one. */
  submitMany(count: number, build: (index: number, before?: string) => object): string {
    let last: string | undefined;
    for (let index = 0; index < count; index++) {
      const idempotencyKey = `key-${index}`;
      const name = `task-${index}`;
      const request = { name, command: 'true', idempotencyKey, ...build(index, last) };
      this.cluster.publish('task.submit', request);
      last = deriveTaskId(idempotencyKey, LOCAL_USER);
      if (index % 500 === 499) this.run(5);
    }
    this.settle();
    return last!;
  }

  addAgents(count: number, cpus: number): void {
    for (let index = 0; index < count; index++) {
      const agent = this.cluster.agent(`agent-${this.agents.length}`, this.leader, { cpus });
      agent.onLaunch = ({ attemptId }) => agent.status(attemptId, 'TASK_RUNNING');
      this.agents.push(agent);
      if (index % 20 === 0) this.run(1);
    }
    this.settle();
  }

  silenceAgents(isSilent: boolean): void {
    for (const agent of this.agents) agent.silent = isSilent;
    this.run(isSilent ? 15_000 : 2000);
  }

  replaceLeader(): void {
    this.leader = this.cluster.failOver(this.leader);
  }

  run(forMs: number): void {
    this.cluster.run(forMs);
    this.cluster.events.length = 0;
    if (this.cluster.crashes.length > 0) throw this.cluster.crashes[0];
  }

  private settle(): void {
    for (let before = -1; before !== this.writes; this.run(QUIET_MS)) before = this.writes;
  }
}
