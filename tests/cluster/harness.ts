/**
 * Starts a real cluster of processes with a real nats-server, in a temporary directory and on free
 * ports. It uses the same code as `mesozoo up`. Tests talk to it through a plain client of the
 * `nats` package.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type NatsConnection } from 'nats';
import { createTerminal } from '#cli/up/terminal.ts';
import { toLoginName } from '#protocol/auth/logins.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { assert } from '#protocol/core/errors.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { type Connection, connectCluster } from '#runtime/nats/client-connection.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import type { ChildExit } from '#supervisor/children/child.ts';
import { ShutdownFollower } from '#supervisor/children/instance-shutdown.ts';
import { Cluster } from '#supervisor/cluster/cluster.ts';
import { ClusterObserver, type ObservedState } from '#supervisor/cluster/observer.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { listHttpPorts } from '#supervisor/config/http-ports.ts';
import { firstPorts, type MemberPorts } from '#supervisor/config/member-ports.ts';
import { readZooCfgFile } from '#supervisor/config/zoo-cfg-file.ts';
import { SupervisorInspection } from '#supervisor/core/inspection.ts';
import { readLocalLogin } from '#supervisor/logins/login-files.ts';
import { LoginManager } from '#supervisor/logins/login-manager.ts';
import { closeSession } from '#supervisor/nats/close-session.ts';
import { ensureNatsServer } from '#supervisor/nats/nats-server.ts';
import { openTreeSession } from '#supervisor/nats/tree-session.ts';
import { isListening, reservePort, reservePortOffset } from '../support/nats-server.ts';
import { Relay } from '../support/relay.ts';
import { registerInterruptCleanup } from './interrupt-cleanup.ts';

export interface CoordState {
  readonly id: number;
  readonly role: string;
  readonly slot: number;
  /** Null while the coord is within a slot. */
  readonly digest: string | null;
  readonly nodes: number;
  /** Whether the coord accepts client requests. */
  readonly isServing: boolean;
}

export interface TestCluster {
  readonly natsUrl: string;
  readonly directory: string;
  /** The ZooKeeper client address of each coord. */
  readonly zookeeperAddresses: readonly { readonly host: string; readonly port: number }[];
  /** The HTTP ports of masters and agents. They listen only with the option `http`. */
  readonly httpPorts: Cluster['httpPorts'];
  /** The port of the service proxy's DNS server. */
  readonly dnsPort: number;
  /** The admin server of each coord. */
  readonly adminUrls: readonly string[];
  readonly memberPorts: readonly MemberPorts[];
  readonly exits: readonly ChildExit[];
  /**
   * The relay between each coord or master and nats-server, in order. Empty without the option
   * `relays`.
   */
  readonly relays: readonly Relay[];
  /** Waits until a coord leads, a master leads, and all agents are active. */
  waitUntilHealthy(): Promise<ObservedState>;
  /** Returns the leader's process name, such as `coord-2`. */
  leadingCoord(): Promise<string>;
  leadingMaster(): Promise<string>;
  /** Returns the state of each coord that replies within 400 ms. */
  coordStates(): Promise<CoordState[]>;
  signal(name: string, signal: NodeJS.Signals): void;
  /** Sends SIGKILL. The process is not restarted until `start`. */
  kill(name: string): Promise<void>;
  start(name: string): void;
  pidOf(name: string): number | undefined;
  readonly configureNats: Cluster['configureNats'];
  /** Returns a plain NATS client that reconnects forever. */
  client(): Promise<NatsConnection>;
  /**
   * Connects as a user, who is created if necessary. Requires the option `auth`. The password is in
   * the connection's `login`. Without `account`, the user's tasks run as the account of that name.
   */
  connectAs(name: string, account?: string): Promise<Connection>;
  /** Kills all processes at once, as in a host failure, and restarts them. */
  crashAndRestart(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * A value for `env`: the leading master keeps its session when the host or its disk stalls for
 * three seconds.
 */
export const longMasterSessionEnv = { MESOZOO_SESSION_TIMEOUT_SECONDS: '6' };

export async function startCluster(
  options: {
    coords?: number;
    masters?: number;
    agents?: number;
    executor?: 'process' | 'noop';
    /** Environment variables for coords, masters and agents. */
    env?: Readonly<Record<string, string>>;
    /** The text of a zoo.cfg. */
    zooCfg?: string;
    /** Connects each coord, or each master, to nats-server through a relay that a test can cut. */
    relays?: boolean | 'masters';
    /** Masters and agents listen for HTTP. */
    http?: boolean;
    /** One port range (`31000-32000`) for all agents or one for each, instead of the default shares. */
    taskPorts?: string | readonly string[];
    /** The host name that each agent reports. By default, all report this host's. */
    hostnames?: readonly string[];
    /**
     * Enables NATS logins for users and local authentication. `required` also refuses clients
     * without credentials, as `npm start` does.
     */
    auth?: boolean | 'required';
    /**
     * Closes the session of a master that has exited, as `npm start` does. Otherwise a killed
     * leader is replaced after its timeout, as under Compose, so a test can observe the gap.
     */
    closesSessions?: boolean;
    /** Publishes the statecharts of the supervised processes, as `npm start` does. */
    inspectsChildren?: boolean;
  } = {},
): Promise<TestCluster> {
  const { coords = 3, masters = 2, agents = 3, executor = 'process', env = {} } = options;
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-cluster-'));
  const data = new DataDirectory(directory);
  const server = await ensureNatsServer(() => undefined);
  const natsPort = await reservePort();
  const zooCfg = options.zooCfg === undefined ? undefined : writeZooCfg(directory, options.zooCfg);
  const { secure, metrics, admin, client } = zooCfg?.ports ?? firstPorts;
  const http =
    options.http === true
      ? [...listHttpPorts('master', masters, 0), ...listHttpPorts('agent', agents, 0)]
      : [];
  const basePorts = [client, secure, admin, metrics, ...http].filter((port) => port !== undefined);
  const portOffset = await reservePortOffset(coords, basePorts);
  const secrets = data.loadSecrets();
  const relayCount = options.relays === 'masters' ? masters : options.relays ? coords : 0;
  const relays = await Promise.all(Array.from({ length: relayCount }, () => Relay.start(natsPort)));
  const deaths: ChildExit[] = [];
  const inspection = options.inspectsChildren ? new SupervisorInspection() : undefined;
  const createCluster = () =>
    new Cluster(
      {
        data,
        secrets,
        masters,
        agents,
        natsPort,
        portOffset,
        taskPorts: options.taskPorts,
        record: data.openCluster(coords),
        nats: { server },
        inspection,
        getExtraArguments: (kind, port) => {
          if (kind === 'master' && options.relays === 'masters')
            return [
              '--nats',
              relays[listHttpPorts(kind, masters, portOffset).indexOf(port)]!.natsUrl,
            ];
          const hostname =
            options.hostnames?.[listHttpPorts(kind, agents, portOffset).indexOf(port)];
          return kind === 'agent' && hostname ? ['--hostname', hostname] : [];
        },
        ...(zooCfg !== undefined && { zooCfg }),
        ...(options.relays === true && {
          getCoordNatsUrl: (member) => relays[member - 1]!.natsUrl,
        }),
        env: {
          // A single master has no standby, so a short session gains nothing. Benchmarks keep the
          // default.
          ...(process.env.VITEST && masters === 1 && agents > 0 && longMasterSessionEnv),
          ...env,
          MESOZOO_EXECUTOR: executor,
          MESOZOO_HTTP: options.http === true ? 'on' : 'off',
        },
      },
      {
        onExit: (exit) => deaths.push(exit),
        onChange: () => undefined,
        onSessionAbandoned: (session) =>
          options.closesSessions && closeSession(observerConnection.transport, session),
      },
    );
  let cluster = createCluster();
  const logins = options.auth
    ? new LoginManager({
        data,
        cluster,
        secrets,
        anonymous: options.auth === 'required' ? 'off' : 'on',
        reporter: createTerminal((text) => process.stderr.write(text), false),
      })
    : undefined;
  await logins?.open();
  cluster.start();
  const stopProcesses = registerInterruptCleanup(async () => {
    const follower = new ShutdownFollower(
      data,
      createTerminal(() => undefined, false),
    );
    follower.hurry();
    await follower.follow(
      cluster.stop(() => undefined),
      '',
    );
    for (const relay of relays) relay.close();
    rmSync(directory, { recursive: true, force: true });
  });
  const observerConnection = await connectTransport({
    url: cluster.natsUrl,
    role: 'master',
    credentials: { kind: 'user', user: 'master', password: secrets.master },
    name: 'test',
    log: createLogger({ level: 'silent', fields: {} }),
  });
  inspection?.attach(observerConnection.transport, undefined);
  let serving = cluster.serveEvents(observerConnection.transport);
  const observer = new ClusterObserver(observerConnection.transport);
  const tree = logins && openTreeSession(observerConnection.transport, secrets.system);
  if (tree !== undefined) logins?.follow(tree);
  const clients: NatsConnection[] = [];
  const connections: Connection[] = [];

  const waitUntilHealthy = async () => {
    for (;;) {
      const observed = await observer.observe();
      cluster.markInitialized(observer.seenCoords);
      const active = observed.agents.filter(({ state }) => state === 'active').length;
      if (observed.leadingCoord && observed.leadingMaster && active >= agents) return observed;
      await pause(50);
    }
  };
  const waitForName = async (name: (observed: ObservedState) => string | undefined) => {
    for (;;) {
      const found = name(await observer.observe());
      if (found !== undefined) return found;
      await pause(50);
    }
  };
  const replyWindowMs = 400;
  let queryCount = 0;
  const coordStates = async () => {
    const states: CoordState[] = [];
    const reply = `${observerConnection.transport.inbox}.states.${queryCount++}`;
    const subscription = observerConnection.transport.subscribe(reply, ({ payload }) =>
      states.push(decode(payload).value as unknown as CoordState),
    );
    observerConnection.transport.publish('mz.quorum.state', encode({}, 'json'), { reply });
    await pause(replyWindowMs);
    subscription.unsubscribe();
    return states;
  };
  /** A healthy cluster needs only a majority and one master, but a test may address any process. */
  const waitUntilAllServing = async () => {
    await waitUntilHealthy();
    const members = Array.from({ length: coords }, (_, index) => index + 1);
    while (!(await observer.areServing(members))) await pause(50);
    cluster.markInitialized(observer.seenCoords);
    for (const port of http) while (!(await isListening(port + portOffset))) await pause(50);
  };
  await waitUntilAllServing();
  return {
    natsUrl: cluster.natsUrl,
    directory,
    memberPorts: cluster.memberPorts,
    httpPorts: cluster.httpPorts,
    dnsPort: cluster.dnsPort,
    zookeeperAddresses: cluster.memberPorts.map(({ client: port }) => ({
      host: '127.0.0.1',
      port,
    })),
    adminUrls: cluster.memberPorts.map(({ admin: port }) => `http://127.0.0.1:${port}`),
    exits: deaths,
    relays,
    waitUntilHealthy,
    leadingCoord: () =>
      waitForName(({ leadingCoord }) => leadingCoord && `coord-${leadingCoord.member}`),
    leadingMaster: () =>
      waitForName(({ leadingMaster }) => leadingMaster?.id.split('-').slice(0, 2).join('-')),
    coordStates,
    signal: (name, signal) => cluster.child(name).signal(signal),
    kill: (name) => cluster.child(name).kill(),
    start: (name) => cluster.child(name).start(),
    configureNats: (...args) => cluster.configureNats(...args),
    pidOf: (name) => cluster.child(name).identity?.pid,
    async client() {
      const client = await connect({
        servers: cluster.natsUrl,
        ...(options.auth === 'required' && { user: 'client', pass: secrets.client }),
        maxReconnectAttempts: -1,
        reconnectTimeWait: 50,
        timeout: 2000,
      });
      clients.push(client);
      return client;
    },
    async connectAs(name, account) {
      const local = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
      await local.call('user.add', { name, account });
      const { password } = await local.call('user.password', { name });
      await local.close();
      const credentials = { kind: 'user', user: toLoginName(name), password } as const;
      const connection = await connectCluster({ url: cluster.natsUrl, cluster: 'mz', credentials });
      connections.push(connection);
      return connection;
    },
    async crashAndRestart() {
      assert(logins === undefined, 'crashAndRestart does not support the option "auth"');
      await cluster.crash();
      cluster = createCluster();
      serving.unsubscribe();
      serving = cluster.serveEvents(observerConnection.transport);
      cluster.start();
      await waitUntilHealthy();
    },
    async stop() {
      await Promise.all(clients.map((client) => client.close()));
      await Promise.all(connections.map((connection) => connection.close()));
      logins?.close();
      tree?.client.close();
      inspection?.detach();
      await observerConnection.close();
      await stopProcesses();
    },
  };
}

/** Returns the variables of the login line that `npm start` prints. Requires the option `auth`. */
export function readLoginEnv({ directory }: TestCluster) {
  const { user, password } = readLocalLogin(new DataDirectory(directory))!;
  return { NATS_USER: user, NATS_PASSWORD: password };
}

function writeZooCfg(directory: string, text: string) {
  const path = join(directory, 'zoo.cfg');
  writeFileSync(path, text);
  return readZooCfgFile(path);
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Options for a request that is not retried. The `nats` package's default timeout is only one
 * second.
 */
export const longTimeout = { timeout: 30_000 };
/** The timeout for a request that a fault may drop, and that the caller retries. */
export const RETRY_TIMEOUT_MS = 2000;

/** Sends a JSON request and parses the JSON reply. Rejects on a timeout. */
export async function requestJson(
  client: NatsConnection,
  subject: string,
  request: object,
  timeoutMs = longTimeout.timeout,
): Promise<Record<string, unknown>> {
  const reply = await client.request(subject, JSON.stringify(request), { timeout: timeoutMs });
  return reply.json<Record<string, unknown>>();
}
