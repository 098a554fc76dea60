/**
 * A real coord, masters and agents in one process under the virtual clock, with HTTP and NATS
 * clients. Tasks can run only the commands in simulation/processes/script.ts. An exception in an
 * actor is rethrown by the method that advances time.
 */

import { AgentActor } from '#actors/agent/agent.ts';
import type { AgentOptions } from '#actors/agent/model/options.ts';
import type { AgentPorts } from '#actors/agent/model/ports.ts';
import { bundledTasks } from '#actors/framework/tasks/bundled-tasks.ts';
import { MasterActor, type MasterOptions } from '#actors/master/master.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import { getSystemStats } from '#runtime/process/system-stats.ts';
import { Lifetime } from '#simulation/core/lifetime.ts';
import { SYSTEM_DIGEST } from '#simulation/core/secret.ts';
import { SimulatedConnection } from '#simulation/network/connection.ts';
import type { HttpConnection } from '#simulation/network/http.ts';
import { type CoordNode, makeCoordNode } from '#simulation/nodes/coord.ts';
import { CLUSTER } from '#simulation/nodes/node.ts';
import { LogOracle } from '#simulation/oracles/log-oracle.ts';
import { HostProcesses } from '#simulation/processes/processes.ts';
import { SimulatedVolumes } from '#simulation/processes/volumes.ts';
import { SimulatedDisk } from '#simulation/world/disk.ts';
import { SimulatedProcess } from '#simulation/world/process.ts';
import { World } from '#simulation/world/world.ts';
import { getHttpPort } from '#supervisor/config/http-ports.ts';
import { type Json, normalizeRequest, type Request, TestResponse } from './http-response.ts';

export interface VirtualOptions {
  readonly masters?: number;
  readonly agents?: number;
  readonly master?: Partial<MasterOptions>;
  readonly agent?: Partial<AgentOptions>;
  /** The agents estimate their idle cpus and lend them. */
  readonly lends?: boolean;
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

const ownProcess = { system: getSystemStats, verbosity: () => 0, setVerbosity: () => undefined };

export class VirtualCluster {
  readonly world = new World({ seed: 1 });
  readonly coord: CoordNode;
  readonly masters: readonly Server<MasterActor>[];
  /** Each agent has 2 cpus, 1024 MiB of memory and 4096 MiB of disk. */
  readonly agents: readonly (Server<AgentActor> & { readonly hostProcesses: HostProcesses })[];
  private readonly client = new Lifetime('client');
  readonly nats = new SimulatedConnection(this.world.server, this.client, {
    node: 'client',
    inbox: `${inboxPrefixes.client}.client`,
  });
  private requestCount = 0;

  /** Returns once a master is leading and all agents have registered. */
  constructor({
    masters = 1,
    agents = 2,
    master = {},
    agent = {},
    lends = false,
  }: VirtualOptions = {}) {
    const { world } = this;
    this.coord = makeCoordNode({
      world,
      limits: {},
      logOracle: new LogOracle(world.violations),
      member: 1,
      members: 1,
      isObserver: false,
      hasGateway: false,
    });
    this.masters = Array.from({ length: masters }, (_, index) =>
      this.createMaster(index + 1, master),
    );
    this.agents = Array.from({ length: agents }, (_, index) =>
      this.createAgent(index + 1, agent, lends),
    );
    for (const { process } of [this.coord, ...this.masters, ...this.agents]) process.start();
    this.until(() => this.masters.some(isLeading));
    this.until(() => this.agents.every(({ process }) => process.actor?.state() === 'registered'));
    this.run(1000);
  }

  /** Advances time until there is a leader. */
  get leader(): Server<MasterActor> {
    this.until(() => this.masters.some(isLeading));
    return this.masters.find(isLeading)!;
  }

  run(forMs: number, isDone?: () => boolean): void {
    if (!isDone?.()) this.world.runForMs(forMs, isDone);
    const [violation] = this.world.violations.found;
    if (violation !== undefined) throw new Error(violation.text);
  }

  until(condition: () => boolean, withinMs = 60_000): void {
    this.run(withinMs, condition);
    if (!condition()) throw new Error(`condition not met within ${withinMs} ms: ${condition}`);
  }

  /** Sends a request, and waits for the complete response or the headers of a stream. */
  request(request: Request, server: Server = this.leader): ReturnType<VirtualCluster['send']> {
    const response = this.send(request, server);
    this.until(() => response.hasArrived);
    return response;
  }

  /** Sends a request on a new connection, without waiting. */
  send(
    request: Request & { readonly goesOn?: boolean },
    { process, port }: Server = this.leader,
  ): TestResponse & { readonly http: HttpConnection } {
    const { world } = this;
    const sentMs = world.nowMs;
    const response = new TestResponse(() => http.disconnect());
    const http = world.http.dial('client', this.client, { node: process.name, port }, () => {
      response.isClosed = true;
    });
    const { pathname, searchParams } = new URL(`http://localhost${request.path}`);
    const target = { path: decodeURIComponent(pathname), query: Object.fromEntries(searchParams) };
    http.request(
      { ...normalizeRequest(request), ...target, isBodyStreamed: request.goesOn ?? false },
      {
        head: (status, headers) => Object.assign(response, { status, headers }),
        data: (bytes) => response.chunks.push({ afterMs: world.nowMs - sentMs, bytes }),
        end: () => {
          response.isEnded = true;
        },
      },
    );
    return Object.assign(response, { http });
  }

  /** Sends a NATS request and waits for the reply. `subject` includes the cluster prefix. */
  requestNats(subject: string, request: object): Json {
    let response: Json;
    const reply = `${this.nats.inbox}.${++this.requestCount}`;
    this.nats.subscribe(reply, ({ payload }) => {
      response = decode(payload).value;
    });
    this.nats.publish(subject, encode(request, 'json'), { reply });
    this.until(() => response !== undefined);
    return response;
  }

  private createMaster(number: number, options: Partial<MasterOptions>): Server<MasterActor> {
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
            bundled: bundledTasks(ports, { cluster: CLUSTER, masterId }),
            ...options,
          },
        );
      },
    });
    return { port, process };
  }

  private createAgent(number: number, options: Partial<AgentOptions>, lends: boolean) {
    const [name, port] = [`agent-${number}`, getHttpPort('agent', number, 0)];
    const { scheduler, trace } = this.world;
    const random = this.world.random.fork(name);
    const hostProcesses = new HostProcesses({
      hostname: name,
      scheduler,
      random,
      trace,
      ...(lends && { cpus: 2 }),
    });
    const process = new SimulatedProcess<AgentActor>({
      world: this.world,
      name,
      inboxPrefix: inboxPrefixes.agent,
      listens: true,
      disk: new SimulatedDisk(scheduler, random.fork('disk')),
      processes: hostProcesses,
      volumes: new SimulatedVolumes(scheduler, () => this.world.nowMs),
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
    return { port, process, hostProcesses };
  }
}

function isLeading({ process }: Server<MasterActor>): boolean {
  return process.isRunning && process.actor?.state().endsWith('serving') === true;
}
