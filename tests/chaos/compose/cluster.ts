/**
 * The cluster of docker-compose.yml, started by testcontainers. It has its own project name,
 * secrets and ports, so it conflicts neither with a user's cluster nor with another test run.
 */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { connect, type NatsConnection } from 'nats';
import {
  type ContainerRuntimeClient,
  DockerComposeEnvironment,
  getContainerRuntimeClient,
  type StartedDockerComposeEnvironment,
} from 'testcontainers';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { type ConnectedTransport, connectTransport } from '#runtime/nats/nats.ts';
import { pause, RETRY_TIMEOUT_MS, requestJson } from '../../cluster/harness.ts';
import { reservePublishedPorts } from './published-ports.ts';
import { Service } from './service.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const files = ['docker-compose.yml', 'tests/chaos/compose.yml'];
/** Each project has its own image, because two checkouts may run at the same time. */
const getImageName = (project: string) => `mesozoo:${project}`;
const HEALTHY_TIMEOUT_MS = 60_000;
const LOG_LINES = 5000;
/** The directory for reports and logs. Git ignores it. */
export const chaosDirectory = join(root, '.mesozoo', 'chaos');

export const coords = ['coord-1', 'coord-2', 'coord-3'] as const;
export const masters = ['master-1', 'master-2'] as const;
export const agents = ['agent-1', 'agent-2', 'agent-3'] as const;
export const natsServers = ['nats-1', 'nats-2', 'nats-3'] as const;

/** The exit of a container's process, for any reason. */
export interface ContainerExit {
  readonly service: string;
  readonly exitCode: number;
}

interface Deps {
  readonly project: string;
  readonly natsUrl: string;
  readonly clientSecret: string;
  readonly environment: StartedDockerComposeEnvironment;
  readonly zookeeperPorts: readonly number[];
  readonly masterPorts: readonly number[];
}

export class ContainerCluster {
  readonly project: string;
  /** The URLs of the three NATS servers as seen from the host, separated by commas. */
  readonly natsUrl: string;
  readonly clientSecret: string;
  /** The ZooKeeper port of each coord, as published on the host. */
  readonly zookeeperPorts: readonly number[];
  readonly masterPorts: readonly number[];
  readonly exits: ContainerExit[] = [];
  private readonly environment: StartedDockerComposeEnvironment;
  private readonly services: ReadonlyMap<string, Service>;
  private readonly events: Readable;
  private readonly closers: (() => Promise<void>)[] = [];
  private readonly observer: NatsConnection;

  private constructor(
    deps: Deps & {
      readonly services: ReadonlyMap<string, Service>;
      readonly events: Readable;
      readonly observer: NatsConnection;
    },
  ) {
    this.project = deps.project;
    this.natsUrl = deps.natsUrl;
    this.clientSecret = deps.clientSecret;
    this.zookeeperPorts = deps.zookeeperPorts;
    this.masterPorts = deps.masterPorts;
    this.environment = deps.environment;
    this.services = deps.services;
    this.events = deps.events;
    this.observer = deps.observer;
    createInterface({ input: this.events }).on('line', (line) => this.recordExit(line));
  }

  /** Builds the image from this checkout and starts all services. */
  static async start(): Promise<ContainerCluster> {
    // The reaper (Ryuk) would be one more image to pull. `stop` cleans up instead.
    process.env.TESTCONTAINERS_RYUK_DISABLED = 'true';
    const project = `mesozoo-chaos-${randomBytes(4).toString('hex')}`;
    const ports = await reservePublishedPorts();
    const secrets = Object.fromEntries(
      ['COORD', 'MASTER', 'AGENT', 'CLIENT', 'SYSTEM', 'ROUTE'].map((name) => [
        `MESOZOO_${name}_SECRET`,
        `s_${randomBytes(8).toString('hex')}`,
      ]),
    );
    const clientSecret = secrets.MESOZOO_CLIENT_SECRET as string;
    const environment = await new DockerComposeEnvironment(root, files)
      .withProjectName(project)
      .withAutoCleanup(false)
      .withBuild()
      .withEnvironment({
        ...secrets,
        MESOZOO_IMAGE: getImageName(project),
        ...ports.environment,
      })
      .withStartupTimeout(HEALTHY_TIMEOUT_MS)
      .up()
      .catch((error: unknown) => {
        // After a failed start, testcontainers leaves the other containers running.
        spawnSync('docker', ['compose', '-p', project, 'down', '--volumes', '--timeout', '0']);
        spawnSync('docker', ['image', 'rm', getImageName(project)]);
        throw error;
      });
    try {
      const natsUrl = ports.nats.map((port) => `nats://127.0.0.1:${port}`).join(',');
      const cluster = await ContainerCluster.attach({
        project,
        natsUrl,
        clientSecret,
        environment,
        zookeeperPorts: ports.zookeeper,
        masterPorts: ports.masters,
      });
      await cluster.waitUntilHealthy();
      return cluster;
    } catch (error) {
      await tearDown(project, environment);
      throw error;
    }
  }

  private static async attach(deps: Deps): Promise<ContainerCluster> {
    const client = await getContainerRuntimeClient();
    const { project, natsUrl, clientSecret } = deps;
    return new ContainerCluster({
      ...deps,
      services: await findServices(client, project),
      events: (await client.container.dockerode.getEvents({
        filters: { label: [`com.docker.compose.project=${project}`], event: ['die'] },
      })) as Readable,
      observer: await connectClient(natsUrl, clientSecret, 'observer'),
    });
  }

  service(name: string): Service {
    const service = this.services.get(name);
    if (service === undefined) throw new TypeError(`no service ${name}`);
    return service;
  }

  /** Returns the long-running services: all except `bootstrap` and the helper container `disks`. */
  all(): readonly Service[] {
    return [...this.services.values()].filter(
      ({ name }) => name !== 'disks' && name !== 'bootstrap',
    );
  }

  /** Returns a plain NATS client with the client role's credentials. It reconnects forever. */
  async client(name: string): Promise<NatsConnection> {
    const client = await connectClient(this.natsUrl, this.clientSecret, name);
    this.closers.push(() => client.close());
    return client;
  }

  /** Returns a transport for clients that hold sessions. */
  async transport(name: string): Promise<ConnectedTransport> {
    const connected = await connectTransport({
      url: this.natsUrl,
      role: 'client',
      name,
      credentials: { kind: 'user', user: 'client', password: this.clientSecret },
      log: createLogger({ level: 'silent', fields: {} }),
    });
    this.closers.push(() => connected.close());
    return connected;
  }

  async leadingCoord(): Promise<string> {
    const { coords: members } = await this.waitUntilHealthy();
    return `coord-${members.find(({ role }) => role === 'leading')?.id}`;
  }

  async leadingMaster(): Promise<string> {
    const { leader } = await this.waitUntilHealthy();
    return leader.masterId.split('-').slice(0, 2).join('-');
  }

  /** Counts the masters in the election, including the leader. Rejects if no coord answers. */
  async countContenders(): Promise<number> {
    const { children } = await requestJson(
      this.observer,
      'mz.znode.children',
      { path: '/mesos' },
      RETRY_TIMEOUT_MS,
    );
    return (children as string[]).length;
  }

  /**
   * Waits for one leading and two following coords, a leading and a standby master, and three
   * active agents. Throws at the deadline, naming what is missing.
   */
  async waitUntilHealthy(deadlineMs = HEALTHY_TIMEOUT_MS): Promise<ClusterState> {
    const endMs = performance.now() + deadlineMs;
    for (;;) {
      const { state, missing } = await this.checkHealth();
      if (state !== undefined && missing === undefined) return state;
      if (performance.now() > endMs)
        throw new Error(`the cluster is not healthy after ${deadlineMs / 1000} s: ${missing}`);
      await pause(50);
    }
  }

  /**
   * Saves the tail of each container's log to a file, because the logs are deleted with the
   * cluster.
   */
  async saveLogs(directory: string): Promise<void> {
    mkdirSync(directory, { recursive: true });
    for (const service of this.all())
      writeFileSync(join(directory, `${service.name}.log`), await service.log(LOG_LINES));
  }

  async stop(): Promise<void> {
    this.events.destroy();
    await Promise.all([this.observer.close(), ...this.closers.map((close) => close())]);
    await tearDown(this.project, this.environment);
  }

  private async checkHealth(): Promise<{ state?: ClusterState; missing?: string }> {
    try {
      const state = (await requestJson(
        this.observer,
        'mz.cluster.state',
        {},
        RETRY_TIMEOUT_MS,
      )) as unknown as ClusterState;
      if (state.leader === undefined) return { missing: 'no master responds' };
      const roles = state.coords.map(({ role }) => role).sort();
      if (roles.join() !== 'following,following,leading')
        return { missing: `the coords' roles are ${roles.join(', ')}` };
      const active = state.agents.filter(({ state: agentState }) => agentState === 'active');
      if (active.length !== agents.length) return { missing: `${active.length} agents are active` };
      const candidates = await this.countContenders();
      if (candidates !== masters.length) return { missing: `${candidates} masters contend` };
      return { state };
    } catch (error) {
      return { missing: `no reply: ${(error as Error).message}` };
    }
  }

  private recordExit(line: string): void {
    const { Actor } = JSON.parse(line) as { Actor: { Attributes: Record<string, string> } };
    this.exits.push({
      service: Actor.Attributes['com.docker.compose.service'] as string,
      exitCode: Number(Actor.Attributes.exitCode),
    });
  }
}

async function tearDown(
  project: string,
  environment: StartedDockerComposeEnvironment,
): Promise<void> {
  await environment.down({ timeout: 1000, removeVolumes: true });
  const client = await getContainerRuntimeClient();
  await client.container.dockerode.getImage(getImageName(project)).remove();
}

async function findServices(
  client: ContainerRuntimeClient,
  project: string,
): Promise<ReadonlyMap<string, Service>> {
  const containers = await client.container.dockerode.listContainers({
    all: true,
    filters: { label: [`com.docker.compose.project=${project}`] },
  });
  return new Map(
    containers.map(({ Id, Labels }) => {
      const name = Labels['com.docker.compose.service'] as string;
      return [name, new Service(name, Id, `${project}_default`, client)];
    }),
  );
}

function connectClient(natsUrl: string, secret: string, name: string): Promise<NatsConnection> {
  return connect({
    servers: natsUrl.split(','),
    user: 'client',
    pass: secret,
    name,
    maxReconnectAttempts: -1,
    reconnectTimeWait: 50,
    pingInterval: 1000,
    maxPingOut: 2,
    timeout: 2000,
  });
}
