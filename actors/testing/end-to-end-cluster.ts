/**
 * An in-process cluster for tests: a real master, a real agent on a fake host, a framework, and its
 * custom executors.
 */

import { readAgentMessage, readMasterMessage } from '#protocol/agents/messages.ts';
import { encode } from '#protocol/core/codec.ts';
import { EXECUTOR_PATH } from '#protocol/frameworks/executor-api.ts';
import { OWN_PAYLOAD_BYTES } from '#protocol/nats/payload-sizes.ts';
import { hostInboxPrefix, inboxPrefixes } from '#protocol/nats/subjects.ts';
import { AgentActor } from '../agent/agent.ts';
import { relayThroughLeader } from '../agent/master/presence.ts';
import type { AgentOptions } from '../agent/model/options.ts';
import type { AgentPorts } from '../agent/model/ports.ts';
import { FakeHostUsage } from '../agent/testing/fake-host-usage.ts';
import { FakeProcesses } from '../agent/testing/fake-processes.ts';
import { Host } from '../core/host.ts';
import type { Operation } from '../framework/sdk/scheduler.ts';
import { TestFramework } from '../framework/testing/test-framework.ts';
import { SmallCluster } from '../master/testing/small-cluster.ts';
import type { Http, HttpReply } from '../ports/actor.ts';
import type { TaskFiles } from '../ports/task-files.ts';
import { deriveHostSecret } from '../shared/auth/seal.ts';
import { FakeStorage } from './fake-storage.ts';
import type { VirtualTransport } from './virtual-world.ts';

export class EndToEndCluster {
  readonly cluster = new SmallCluster();
  private readonly clock = this.cluster.world.clock;
  readonly processes = new FakeProcesses(this.clock);
  private readonly storage = new FakeStorage(this.clock);
  readonly hostUsage: FakeHostUsage;
  readonly framework: TestFramework;
  master = this.cluster.master('m1');
  private host!: Host<AgentPorts>;
  private agentTransport!: VirtualTransport;
  httpHandler!: Parameters<Http['listen']>[1];
  private readonly volumeIds = new Set<string>();
  agent!: AgentActor;
  private readonly options: Partial<AgentOptions>;
  private readonly files: TaskFiles | undefined;
  private starts = 0;
  private acknowledged = 0;

  constructor(options: Partial<AgentOptions> = {}, files?: TaskFiles) {
    const { cluster } = this;
    this.options = options;
    this.hostUsage = new FakeHostUsage(options.gpus);
    this.files = files;
    // A message that cannot be sent or decoded would be retried forever, so fail the test.
    cluster.world.intercept = ({ from, subject, payload }) => {
      let type = '';
      if (subject.startsWith('mz.agent.to.')) type = readMasterMessage(payload).type;
      if (subject.startsWith('mz.master.to.')) type = readAgentMessage(payload).type;
      // The sender halves a list that the transport refuses.
      const isList = type === 'batch' || type === 'statuses';
      if (/^(m1|agent)/.test(from) && payload.length > OWN_PAYLOAD_BYTES && !isList)
        throw new RangeError(`${payload.length} bytes to ${subject}`);
      return 'deliver';
    };
    cluster.lead(this.master);
    this.startAgent();
    this.framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' }, roles: ['db'] });
    this.run(1000);
  }

  /** Advances time. Rethrows the exception of a crashed actor. */
  run(forMs: number): void {
    const { cluster, framework } = this;
    for (let ms = 0; ms < forMs; ms += 100) {
      cluster.run(100);
      for (const status of framework.updates.slice(this.acknowledged))
        framework.scheduler.acknowledge(status);
      this.acknowledged = framework.updates.length;
      if (cluster.crashes.length > 0) throw cluster.crashes[0];
    }
    this.agent.invariants();
  }

  /** Accepts all outstanding offers. */
  accept(operations: unknown): void {
    const { framework } = this;
    framework.scheduler.accept(framework.take(), operations as Operation[], { refuse_seconds: 0 });
  }

  /** Calls the executor API as the most recently started custom executor. */
  callAgent(call: unknown): void {
    const token = this.processes.launches
      .map(({ env }) => env.MESOS_EXECUTOR_AUTHENTICATION_TOKEN)
      .findLast(Boolean);
    const reply: HttpReply = () => undefined;
    reply.stream = () => ({
      waitingBytes: 0,
      write: () => undefined,
      end: () => undefined,
      abort: () => undefined,
    });
    const headers = new Map(
      Object.entries({ 'content-type': 'application/json', authorization: `Bearer ${token}` }),
    );
    const head = { method: 'POST', path: EXECUTOR_PATH, query: new Map(), headers };
    this.httpHandler({ ...head, body: encode(call, 'json') }, reply);
  }

  /** Restarts the agent as after kill -9. */
  restartAgent(awayMs = 10): void {
    this.host.abandon();
    this.processes.agentCrashed();
    this.cluster.run(awayMs);
    this.startAgent();
  }

  reconnectAgent(): void {
    this.agentTransport.setConnected(false);
    this.agentTransport.setConnected(true);
  }

  failOver(): void {
    this.master = this.cluster.failOver(this.master);
  }

  private startAgent(): void {
    const { cluster, clock, storage, processes, files, options } = this;
    const { joinedHost } = options;
    const own = cluster.world.ports(`agent${++this.starts}`);
    const prefix = joinedHost ? hostInboxPrefix(joinedHost) : inboxPrefixes.agent;
    Object.assign(own.transport, { inbox: `${prefix}.agent${this.starts}` });
    this.agentTransport = own.transport;
    const ports: AgentPorts = {
      ...own,
      storage,
      processes,
      hostUsage: this.hostUsage.attach(clock),
      ...(files && { files }),
      ...(joinedHost && {
        transport: relayThroughLeader(own.transport, 'mz', joinedHost),
      }),
      http: {
        listen: (_, httpHandler) => {
          this.httpHandler = httpHandler;
          return { close: () => undefined };
        },
      },
      volumes: {
        getPath: (id) => `/volumes/${id}`,
        list: () => [...this.volumeIds],
        create: (ids, _account, done) => {
          for (const id of ids) this.volumeIds.add(id);
          clock.soon(done);
        },
        measure: (_, done) => clock.soon(() => done(new Map())),
        hasFiles: (_, done) => clock.soon(() => done(false)),
        remove: (_, done) => clock.soon(done),
      },
    };
    const crash = (error: unknown) => cluster.crashes.push(error);
    this.host = new Host(ports, { name: 'agent', defer: (run) => clock.soon(run), crash });
    this.host.start((hosted) => {
      this.agent = new AgentActor(hosted, {
        cluster: 'mz',
        hostname: 'host',
        version: '0',
        digest: 'system:secret',
        ...(joinedHost && { digest: deriveHostSecret('secret', joinedHost) }),
        total: { cpus: 8, mem: 4096, disk: 4096, gpus: 0, ports: [[31000, 31009]] },
        attributes: { docker: 'yes', sandbox: 'yes' },
        http: { host: '0.0.0.0', port: 5051 },
        ...options,
      });
      return this.agent;
    });
  }
}
