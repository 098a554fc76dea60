/**
 * A coord, masters and agents, all real, in one process under the virtual clock, and asked over HTTP. What their tasks
 * can do: simulation/processes/script.ts. An exception in an actor is thrown by whatever lets time pass.
 */

import { AgentActor } from '../../actors/agent/agent.ts';
import type { AgentOptions } from '../../actors/agent/model/options.ts';
import type { AgentPorts } from '../../actors/agent/model/ports.ts';
import { NO_INJECTED_BUGS } from '../../actors/core/injected-bugs.ts';
import { bundledTasks } from '../../actors/framework/tasks/tasks-framework.ts';
import { MasterActor, type MasterOptions } from '../../actors/master/master.ts';
import { decode, encode } from '../../protocol/core/codec.ts';
import type { MasterId } from '../../protocol/core/ids.ts';
import { inboxPrefixes } from '../../protocol/nats/subjects.ts';
import { systemFacts } from '../../runtime/agent/host/system.ts';
import { Truth } from '../../simulation/checkers/truth.ts';
import { SimulatedDisk } from '../../simulation/disk.ts';
import { Life } from '../../simulation/life.ts';
import { SimulatedConnection } from '../../simulation/network/connection.ts';
import type { HttpConnection } from '../../simulation/network/http.ts';
import { type CoordNode, makeCoordNode } from '../../simulation/nodes/coord.ts';
import { CLUSTER, SYSTEM_DIGEST } from '../../simulation/nodes/node.ts';
import { SimulatedProcess } from '../../simulation/process.ts';
import { MachineProcesses } from '../../simulation/processes/processes.ts';
import { World } from '../../simulation/world.ts';
import { getHttpPort } from '../../supervisor/config/http-ports.ts';
import { Answer, completed, type Json, type Request } from './answer.ts';

export interface VirtualOptions {
  readonly masters?: number;
  readonly agents?: number;
  readonly master?: Partial<MasterOptions>;
  readonly agent?: Partial<AgentOptions>;
}

export interface Server<A extends MasterActor | AgentActor = MasterActor | AgentActor> {
  readonly port: number;
  readonly process: SimulatedProcess<A>;
}

const common = {
  cluster: CLUSTER,
  digest: SYSTEM_DIGEST,
  version: 'simulated',
  hostname: 'localhost',
  ip: '127.0.0.1',
};

const ownProcess = { system: systemFacts, verbosity: () => 0, setVerbosity: () => undefined };

export class VirtualCluster {
  readonly world = new World({ seed: 1 });
  readonly coord: CoordNode;
  readonly masters: readonly Server<MasterActor>[];
  /** Each with 2 cpus, 1024 MiB of memory and 4096 of disk. */
  readonly agents: readonly (Server<AgentActor> & { readonly machine: MachineProcesses })[];
  private readonly client = new Life('client');
  readonly nats = new SimulatedConnection(this.world.server, this.client, {
    node: 'client',
    inbox: `${inboxPrefixes.client}.client`,
  });
  private questions = 0;

  /** Comes back when a master leads and all agents are registered. */
  constructor({ masters = 1, agents = 2, master = {}, agent = {} }: VirtualOptions = {}) {
    const { world } = this;
    this.coord = makeCoordNode({
      world,
      bounds: {},
      truth: new Truth(world.violations),
      injectedBugs: NO_INJECTED_BUGS,
      member: 1,
      members: 1,
      isObserver: false,
      hasGateway: false,
    });
    this.masters = Array.from({ length: masters }, (_, index) => this.master(index + 1, master));
    this.agents = Array.from({ length: agents }, (_, index) => this.agent(index + 1, agent));
    for (const { process } of [this.coord, ...this.masters, ...this.agents]) process.start();
    this.until(() => this.masters.some(isLeading));
    this.until(() => this.agents.every(({ process }) => process.actor?.state() === 'registered'));
    this.run(1000);
  }

  /** Waits for one. */
  get leader(): Server<MasterActor> {
    this.until(() => this.masters.some(isLeading));
    return this.masters.find(isLeading)!;
  }

  run(forMs: number, enough?: () => boolean): void {
    if (!enough?.()) this.world.runForMs(forMs, enough);
    const [violation] = this.world.violations.found;
    if (violation !== undefined) throw new Error(violation.text);
  }

  until(holds: () => boolean, withinMs = 60_000): void {
    this.run(withinMs, holds);
    if (!holds()) throw new Error(`not within ${withinMs} ms: ${holds}`);
  }

  /** Waits for the whole answer, or for the head of a stream. */
  ask(request: Request, server: Server = this.leader): ReturnType<VirtualCluster['send']> {
    const answer = this.send(request, server);
    this.until(() => answer.hasCome);
    return answer;
  }

  /** On a connection of its own. */
  send(
    request: Request & { readonly goesOn?: boolean },
    { process, port }: Server = this.leader,
  ): Answer & { readonly http: HttpConnection } {
    const { world } = this;
    const sentMs = world.nowMs;
    const answer = new Answer(() => http.leave());
    const http = world.http.dial('client', this.client, { node: process.name, port }, () => {
      answer.isClosed = true;
    });
    const { pathname, searchParams } = new URL(`http://localhost${request.path}`);
    const target = { path: decodeURIComponent(pathname), query: Object.fromEntries(searchParams) };
    http.ask(
      { ...completed(request), ...target, goesOn: request.goesOn ?? false },
      {
        head: (status, headers) => Object.assign(answer, { status, headers }),
        data: (bytes) => answer.chunks.push({ afterMs: world.nowMs - sentMs, bytes }),
        end: () => {
          answer.isEnded = true;
        },
      },
    );
    return Object.assign(answer, { http });
  }

  /** Through the other door; `subject` is a whole one. */
  askNats(subject: string, request: object): Json {
    let answer: Json;
    const reply = `${this.nats.inbox}.${++this.questions}`;
    this.nats.subscribe(reply, ({ payload }) => {
      answer = decode(payload).value;
    });
    this.nats.publish(subject, encode(request, 'json'), { reply });
    this.until(() => answer !== undefined);
    return answer;
  }

  private master(number: number, options: Partial<MasterOptions>): Server<MasterActor> {
    const [name, port] = [`master-${number}`, getHttpPort('master', number, 0)];
    const process = new SimulatedProcess<MasterActor>({
      world: this.world,
      name,
      inboxPrefix: inboxPrefixes.master,
      listens: true,
      create(ports, run) {
        const masterId = `${name}-${run}` as MasterId;
        return new MasterActor(
          { ...ports, ownProcess },
          {
            ...common,
            masterId,
            port,
            http: { host: common.ip },
            bundled: [bundledTasks(ports, { cluster: CLUSTER, masterId })],
            ...options,
          },
        );
      },
    });
    return { port, process };
  }

  private agent(number: number, options: Partial<AgentOptions>) {
    const [name, port] = [`agent-${number}`, getHttpPort('agent', number, 0)];
    const { scheduler, trace } = this.world;
    const random = this.world.random.fork(name);
    const machine = new MachineProcesses({ machine: name, scheduler, random, trace });
    const process = new SimulatedProcess<AgentActor>({
      world: this.world,
      name,
      inboxPrefix: inboxPrefixes.agent,
      listens: true,
      disk: new SimulatedDisk(scheduler, random.fork('disk')),
      processes: machine,
      create: (ports) =>
        new AgentActor(ports as AgentPorts, {
          ...common,
          name,
          attributes: {},
          account: { name: 'root', uid: 0 },
          total: { cpus: 2, mem: 1024, disk: 4096, gpus: 0, ports: [[31_000, 32_000]] },
          ...options,
          http: { host: common.ip, ...options.http, port },
        }),
    });
    return { port, process, machine };
  }
}

function isLeading({ process }: Server<MasterActor>): boolean {
  return process.isRunning && process.actor?.state().endsWith('serving') === true;
}
