/**
 * Test fixture: a real master and three fake agents that run the service `web`. An instance becomes
 * ready after 200 ms, unless its command is `crash` or `never-ready`.
 */

import type { FakeAgent } from '#actors/master/testing/fake-agent.ts';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { EndpointName, MasterReply } from '#protocol/nats/endpoints.ts';
import type { StandardResources } from '#protocol/resources/resources.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { DeploymentView, ServiceStatus } from '#protocol/services/service-views.ts';
import { READINESS_REASON } from '#protocol/tasks/check-results.ts';

export const web = {
  name: 'web',
  count: 3,
  command: 'v1',
  resources: { cpus: 0.1, mem: 64, ports: 1 },
  listen: 8080,
  update: { minReadySeconds: 1 },
} satisfies ServiceInput;

export interface FakeProcess {
  readonly agent: FakeAgent;
  readonly launch: MasterMessages['launch'];
  readonly command: string;
  readonly index: number;
  isReady: boolean;
}

export class ServiceCluster {
  readonly cluster = new SmallCluster();
  readonly agents: FakeAgent[] = [];
  /** Every process that was ever started, in order. */
  readonly started: FakeProcess[] = [];
  /** The extremes since the last `deploy`, measured on the agents at every message. */
  bounds = { readyMin: Number.POSITIVE_INFINITY, runningMax: 0 };
  master: ReturnType<SmallCluster['master']>;

  /** `totals` has each agent's differences from the default resources. */
  constructor(
    totals: readonly Partial<StandardResources>[] = [{}, {}, {}],
    limits: { readonly multiOperationsMax?: number } = {},
  ) {
    const { cluster } = this;
    this.master = cluster.master('m1', { reservedPorts: [4222], limits });
    cluster.lead(this.master);
    for (const total of totals) this.addAgent({}, total);
    cluster.world.intercept = () => {
      const { running, bounds } = this;
      bounds.readyMin = Math.min(bounds.readyMin, running.filter((one) => one.isReady).length);
      bounds.runningMax = Math.max(bounds.runningMax, running.length);
      return 'deliver';
    };
    this.run(3_500);
  }

  get running(): FakeProcess[] {
    return this.started.filter(
      ({ agent, launch }) => agent.attempts.get(launch.attemptId)?.state === 'TASK_RUNNING',
    );
  }

  get commands(): string[] {
    return this.running.map(({ command }) => command).sort();
  }

  /** The endpoints that the first agent's proxy has, as `index:version`. */
  get discovered(): string[] {
    const { endpoints = [] } = this.agents[0]!.catalog.get('web') ?? {};
    return endpoints.map(({ index, version }) => `${index}:${version}`).sort();
  }

  get status(): ServiceStatus {
    return this.call('service.status');
  }

  addAgent(
    attributes: Record<string, string> = {},
    total: Partial<StandardResources> = {},
    agentId = `a${this.agents.length + 1}`,
  ): FakeAgent {
    const agent = this.cluster.agent(agentId, this.master, total, attributes);
    agent.onLaunch = (launch) => this.start(agent, launch);
    this.agents.push(agent);
    return agent;
  }

  /** Requests to `service.*` name `web` by default. Throws an error of the form `CODE: message`. */
  call<Name extends EndpointName>(name: Name, request: object = {}): MasterReply<Name> {
    const isNamed =
      name.startsWith('service.') && !/^service\.(list|ingress|setIngress|\w+All)$/.test(name);
    const reply = this.cluster.ask(name, isNamed ? { name: 'web', ...request } : request);
    const error = reply.error as { code: string; message: string } | undefined;
    if (error !== undefined) throw new Error(`${error.code}: ${error.message}`);
    return reply as MasterReply<Name>;
  }

  apply(changes: Partial<ServiceInput> = {}) {
    const update = { ...web.update, ...changes.update };
    return this.call('service.apply', { ...web, ...changes, update });
  }

  /** Applies, waits for the end of the deployment, and starts measuring the bounds afresh. */
  deploy(changes: Partial<ServiceInput> = {}): void {
    this.apply(changes);
    const { state, message } = this.finish();
    if (state !== 'succeeded') throw new Error(`the deployment ended as ${state}: ${message}`);
    this.bounds = { readyMin: Number.POSITIVE_INFINITY, runningMax: 0 };
  }

  /** Runs until the latest deployment has ended. */
  finish(): DeploymentView {
    for (let elapsedMs = 0; elapsedMs < 120_000; elapsedMs += 500) {
      const { deployment } = this.status;
      if (deployment.endedAtMs !== undefined) return deployment;
      this.run(500);
    }
    throw new Error(`the deployment does not end: ${JSON.stringify(this.status)}`);
  }

  /** Advances time. Rethrows the exception of a crashed master. */
  run(forMs: number): void {
    this.cluster.run(forMs);
    if (this.cluster.crashes.length > 0) throw this.cluster.crashes[0];
  }

  /** Kills the leader at this very moment. */
  failOver(): void {
    this.master.kill();
    this.master = this.cluster.failOver(this.master);
  }

  setReady(process: FakeProcess, succeeded: boolean, { timedOut = false } = {}): void {
    process.isReady = succeeded;
    process.agent.status(process.launch.attemptId, 'TASK_RUNNING', {
      reason: READINESS_REASON,
      message: succeeded ? undefined : 'connection refused',
      checks: {
        readiness: { type: 'TCP', tcp: timedOut ? {} : { succeeded } },
        ...(!succeeded && { timedOut }),
      },
    });
  }

  crash({ agent, launch }: FakeProcess): void {
    agent.status(launch.attemptId, 'TASK_FAILED', { exitCode: 3, reason: 'REASON_COMMAND_EXITED' });
  }

  private start(agent: FakeAgent, launch: FakeProcess['launch']): void {
    const { value: command = '', environment } = launch.info.command!;
    const index = environment?.variables.find(({ name }) => name === 'MESOZOO_INSTANCE')?.value;
    const process = { agent, launch, command, index: Number(index), isReady: false };
    this.started.push(process);
    agent.run(launch.attemptId);
    this.cluster.world.clock.after(200, () => {
      if (!this.running.includes(process)) return;
      if (command === 'crash') this.crash(process);
      else this.setReady(process, command !== 'never-ready');
    });
  }
}
