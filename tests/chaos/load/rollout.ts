/**
 * A rolling update that is in progress when a fault begins: only the first new instance can become
 * ready before `resume` is called. The service stays between rounds, so each replaces the last one's.
 */
import type { NatsConnection } from 'nats';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { pause, RETRY_TIMEOUT_MS, requestJson } from '../../cluster/harness.ts';
import { agents, type ContainerCluster } from '../compose/cluster.ts';

const NAME = 'rollout';
const INDEXES = [0, 1, 2];
/** Contains the release whose instances may all become ready. All agents mount its directory. */
const RESUMED_FILE = '/runs/resumed';
const SERVER = `
  $0 = "instance $ENV{RELEASE} $ENV{MESOZOO_INSTANCE} $ENV{MESOZOO_TASK_ID}";
  select undef, undef, undef, 0.1
    until $ENV{MESOZOO_INSTANCE} == 0 or open(F, "${RESUMED_FILE}") && <F> eq $ENV{RELEASE};
  $socket = IO::Socket::INET->new(LocalPort => $ENV{PORT0}, Listen => 8, ReuseAddr => 1) or die $!;
  $socket->accept while 1;`;
const LIST_PROCESSES = `grep -ahos '^instance [[:print:]]*' /proc/[0-9]*/cmdline || true`;
const TIMEOUT_MS = 90_000;
const POLL_MS = 200;

export class Rollout {
  private readonly cluster: ContainerCluster;
  private readonly client: NatsConnection;
  private readonly release: string;

  constructor(cluster: ContainerCluster, client: NatsConnection, release: string) {
    this.cluster = cluster;
    this.client = client;
    this.release = release;
  }

  /** Resolves when one instance has been updated. Rejects if that does not happen. */
  async start(): Promise<void> {
    const spec: ServiceInput = {
      name: NAME,
      count: INDEXES.length,
      argv: ['perl', '-MIO::Socket::INET', '-e', SERVER],
      env: { RELEASE: this.release },
      resources: { cpus: 0.01, mem: 32, ports: 1 },
      readinessCheck: { tcp: {} },
      update: { minReadySeconds: 0.2 },
      shutdown: { delaySeconds: 0 },
    };
    const [problem] = await pollUntilEmpty(async () => {
      await this.request('service.apply', spec);
      const status = await this.getStatus();
      return status.updated === 1 ? [] : [JSON.stringify(status)];
    });
    if (problem !== undefined) throw new Error(`the rollout did not begin: ${problem}`);
  }

  async resume(): Promise<void> {
    await this.cluster.service('disks').run(`printf ${this.release} > ${RESUMED_FILE}`);
  }

  /** Waits until exactly the new instances run and are in discovery. Returns the violations. */
  check(): Promise<string[]> {
    return pollUntilEmpty(async () => {
      const status = await this.getStatus();
      if (status.deploymentState !== 'succeeded' || status.state !== 'healthy')
        return [`the rollout has not succeeded: ${JSON.stringify(status)}`];
      const outputs = agents.map((name) => this.cluster.service(name).run(LIST_PROCESSES));
      const running = (await Promise.all(outputs)).join('\n').match(/instance \S+ \d+ \S+/g) ?? [];
      const taskIds = status.instances.map(({ taskId }) => String(taskId));
      const expected = INDEXES.map(
        (index) => `instance ${this.release} ${index} ${taskIds[index]}`,
      );
      const { children } = await this.request('znode.children', { path: `/services/${NAME}` });
      return [
        ...compare('processes', running, expected),
        ...compare('znodes', children as string[], taskIds),
      ];
    });
  }

  private async getStatus(): Promise<ServiceStatus> {
    return (await this.request('service.status', { name: NAME })) as unknown as ServiceStatus;
  }

  private async request(endpoint: string, request: object): Promise<Record<string, unknown>> {
    const reply = await requestJson(this.client, `mz.${endpoint}`, request, RETRY_TIMEOUT_MS);
    if (reply.error !== undefined) throw new Error(`${endpoint}: ${JSON.stringify(reply.error)}`);
    return reply;
  }
}

function compare(what: string, ...lists: [actual: string[], expected: string[]]): string[] {
  const [actual, expected] = lists.map((items) => items.toSorted().join(', '));
  return actual === expected ? [] : [`the service has the ${what} [${actual}], not [${expected}]`];
}

/** Returns the problems that remain at the deadline. A failed request is one. */
async function pollUntilEmpty(listProblems: () => Promise<string[]>): Promise<string[]> {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  for (;;) {
    const problems = await listProblems().catch((error: Error) => [error.message]);
    if (problems.length === 0 || performance.now() > deadlineMs) return problems;
    await pause(POLL_MS);
  }
}
