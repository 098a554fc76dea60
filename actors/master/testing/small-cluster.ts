/**
 * Test fixture: real masters with a fake quorum and fake agents in a virtual world. Seeded runs
 * with real coords and agents are in `simulation/`.
 */

import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { decode, encode, type PayloadFormat } from '#protocol/core/codec.ts';
import type { ErrorBody } from '#protocol/core/errors.ts';
import type { AttemptId, MasterId, TaskId } from '#protocol/core/ids.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { StandardResources } from '#protocol/resources/resources.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { TaskEvent, TaskView } from '#protocol/tasks/task-views.ts';
import { parentPath, taskBuckets, treePaths } from '#protocol/znodes/paths.ts';
import { FakeCoord } from '../../client/testing/fake-coord.ts';
import { Host } from '../../core/host.ts';
import { bundledTasks, type TasksOptions } from '../../framework/tasks/bundled-tasks.ts';
import { buildAttemptId } from '../../framework/tasks/model/identity.ts';
import { decodeTaskNode } from '../../framework/tasks/model/task-codec.ts';
import type { Storage } from '../../ports/actor.ts';
import type { HistoryStore } from '../../ports/history-store.ts';
import type { HttpClient } from '../../ports/http-client.ts';
import type { SourceStore } from '../../ports/source-store.ts';
import { FakeRegistry } from '../../testing/fake-engine.ts';
import { type VirtualTransport, VirtualWorld } from '../../testing/virtual-world.ts';
import type { MasterOptions } from '../config/options.ts';
import { MasterActor } from '../master.ts';
import { FakeAgent } from './fake-agent.ts';

const subjects = createSubjects('mz');

interface OptionalPorts {
  readonly history: HistoryStore;
  readonly storage: Storage;
  readonly sourceStore: SourceStore;
  readonly httpClient: HttpClient;
}

export interface RunningMaster {
  readonly id: MasterId;
  readonly actor: MasterActor;
  readonly transport: VirtualTransport;
  /** Simulates a crash. The session lives on until it is expired. */
  readonly kill: () => void;
  readonly stop: (done: () => void) => void;
}

export class SmallCluster {
  readonly world = new VirtualWorld();
  readonly coord = new FakeCoord(this.world);
  readonly registry = new FakeRegistry();
  readonly events: TaskEvent[] = [];
  readonly crashes: unknown[] = [];
  private readonly client = this.world.ports('client').transport;
  private readonly agents: FakeAgent[] = [];
  private asked = 0;

  constructor(clusterVersion = LATEST_CLUSTER_VERSION) {
    const { masters, root, agents, tasks, frameworks } = treePaths;
    const buckets = taskBuckets.map((bucket) => `${tasks}/${bucket}`);
    for (const path of [masters, root, agents, tasks, frameworks, ...buckets])
      this.coord.write('create', { path });
    this.coord.write('set', { path: root, data: clusterVersion });
    this.client.subscribe('mz.task.events.*', ({ payload }) => {
      this.events.push(decode(payload).value as unknown as TaskEvent);
    });
    // The fake coord applies a multi's operations one by one, so a multi that must fail atomically
    // is rejected beforehand.
    this.coord.refuse = (name, request) =>
      name === 'multi' ? this.validateMulti(request.operations as Operation[]) : undefined;
  }

  master(
    id: string,
    {
      retention,
      historyLimits,
      history,
      storage,
      sourceStore,
      httpClient,
      ...options
    }: Partial<MasterOptions & TasksOptions & OptionalPorts> = {},
  ): RunningMaster {
    const ports = { ...this.world.ports(id), history, storage, sourceStore, httpClient };
    const host = new Host(ports, {
      name: id,
      defer: (run) => void this.world.clock.after(0, run),
      crash: (error) => this.crashes.push(error),
    });
    let actor: MasterActor | undefined;
    host.start((hosted) => {
      actor = new MasterActor(hosted, {
        cluster: 'mz',
        masterId: id as MasterId,
        hostname: 'localhost',
        ip: '127.0.0.1',
        port: 5050,
        version: '0',
        digest: 'system:secret',
        bundled: bundledTasks(hosted, {
          cluster: 'mz',
          masterId: id as MasterId,
          retention,
          historyLimits,
        }),
        ...options,
      });
      return actor;
    });
    return {
      id: id as MasterId,
      actor: actor!,
      transport: ports.transport,
      kill: () => {
        host.abandon();
        ports.transport.setConnected(false);
      },
      stop: (done) => host.stop(done),
    };
  }

  agent(
    id: string,
    master: RunningMaster,
    total: Partial<StandardResources> = {},
    attributes: Record<string, string> = {},
  ): FakeAgent {
    const agent = new FakeAgent(this.world.ports(id), id, total, attributes);
    agent.engine.registry = this.registry;
    agent.master = master.id;
    agent.leaderEpoch = master.actor.epoch()!;
    this.agents.push(agent);
    agent.register();
    return agent;
  }

  /** Points the fake agents at a new leader. Real agents detect it through the znodes. */
  follow(master: RunningMaster): void {
    for (const agent of this.agents) {
      agent.master = master.id;
      agent.leaderEpoch = master.actor.epoch()!;
      agent.registered = false;
    }
  }

  /** Kills the leader and returns its successor, which the agents then follow. */
  failOver(from: RunningMaster): RunningMaster {
    const next = this.master(`${from.id}x`);
    this.run(500);
    from.kill();
    this.expireSessions(from);
    this.lead(next);
    this.follow(next);
    this.run(1_000);
    return next;
  }

  lead(master: RunningMaster): void {
    this.world.runUntil(() => master.actor.state().endsWith('serving'));
  }

  /** Expires the sessions of a killed master. */
  expireSessions(master: RunningMaster): void {
    for (const [id, { eventsTo }] of [...this.coord.sessions])
      if (eventsTo.startsWith(master.transport.inbox)) this.coord.expire(id);
  }

  /** Sends a request and runs the world until the reply arrives. */
  ask(name: string, request: unknown, format: PayloadFormat = 'json'): Record<string, unknown> {
    return this.askBytes(name, request instanceof Uint8Array ? request : encode(request, format));
  }

  private askBytes(name: string, payload: Uint8Array): Record<string, unknown> {
    const pending = this.send(name, payload);
    this.world.runUntil(() => pending.answer !== undefined);
    return pending.answer!;
  }

  send(name: string, payload: Uint8Array): { answer: Record<string, unknown> | undefined } {
    const pending: { answer: Record<string, unknown> | undefined } = { answer: undefined };
    const reply = `_INBOX.client.${++this.asked}`;
    const subscription = this.client.subscribe(reply, (delivery) => {
      subscription.unsubscribe();
      pending.answer =
        delivery.status === 503
          ? { error: { code: 'no responders' } }
          : decode(delivery.payload).value;
    });
    this.client.publish(`mz.${name}`, payload, { reply });
    return pending;
  }

  publish(name: string, request: unknown): void {
    this.client.publish(`mz.${name}`, encode(request, 'json'));
  }

  submit(request: Partial<SubmitInput> & { name: string }): string {
    const answer = this.ask('task.submit', { command: 'true', ...request });
    if (answer.error !== undefined) throw new Error(JSON.stringify(answer.error));
    return answer.taskId as string;
  }

  refusal(name: string, request: unknown, format: PayloadFormat = 'json'): ErrorBody {
    return this.ask(name, request, format).error as ErrorBody;
  }

  get(taskId: string): TaskView {
    return this.ask('task.get', { taskId }) as unknown as TaskView;
  }

  /** Returns the states in the task's events, in order. */
  listStates(taskId: string): string[] {
    return this.events.filter((event) => event.taskId === taskId).map(({ state }) => state);
  }

  /** The id of the task's attempt with this number. */
  attempt(taskId: string, number = 1): AttemptId {
    const data = this.coord.nodes.get(treePaths.task(taskId as TaskId))?.data;
    if (data === undefined) throw new Error(`no task ${taskId} in the tree`);
    return buildAttemptId({ id: taskId as TaskId, ...decodeTaskNode(data) }, number);
  }

  /** Returns the state in the task's znodes. */
  stateInTree(taskId: string): string | undefined {
    const { nodes } = this.coord;
    const data = nodes.get(treePaths.taskState(taskId as TaskId))?.data;
    if (data !== undefined) return JSON.parse(new TextDecoder().decode(data)).state;
    return nodes.has(treePaths.task(taskId as TaskId)) ? 'TASK_QUEUED' : undefined;
  }

  run(forMs: number): void {
    this.world.run(forMs);
  }

  private validateMulti(operations: readonly Operation[]) {
    const made = new Set<string>();
    const gone = new Set<string>();
    for (const { op, path, version = -1 } of operations) {
      const exists = (this.coord.nodes.has(path) && !gone.has(path)) || made.has(path);
      if (op === 'create') {
        if (exists) return 'NODE_EXISTS' as const;
        if (!this.coord.nodes.has(parentPath(path)) && !made.has(parentPath(path)))
          return 'NO_NODE' as const;
        made.add(path);
      } else if (!exists) return 'NO_NODE' as const;
      if (version !== -1 && version !== this.coord.nodes.get(path)?.stat.version)
        return 'BAD_VERSION' as const;
      if (op !== 'delete') continue;
      const isParent = (each: string) => parentPath(each) === path && !gone.has(each);
      if ([...this.coord.nodes.keys(), ...made].some(isParent)) return 'NOT_EMPTY' as const;
      made.delete(path);
      gone.add(path);
    }
    return undefined;
  }
}

interface Operation {
  readonly op: string;
  readonly path: string;
  readonly version?: number;
}

export { subjects };
