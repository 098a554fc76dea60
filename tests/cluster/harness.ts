/**
 * A real cluster of processes over a real nats-server, in a temporary directory on a free port: started by the same
 * code as `mesozoo up`, spoken to by a bare client of the `nats` package.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type NatsConnection } from 'nats';
import { createTerminal } from '../../cli/up/terminal.ts';
import { type Login, loginNameOf } from '../../protocol/auth/logins.ts';
import { decode, encode } from '../../protocol/core/codec.ts';
import { assert } from '../../protocol/core/errors.ts';
import { createLogger } from '../../runtime/basics/log.ts';
import { type Connection, connectCluster } from '../../runtime/nats/client-connection.ts';
import { connectTransport } from '../../runtime/nats/nats.ts';
import type { ChildExit } from '../../supervisor/children/child.ts';
import { Cluster } from '../../supervisor/cluster/cluster.ts';
import { ClusterObserver, type ObservedState } from '../../supervisor/cluster/observer.ts';
import { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { listHttpPorts } from '../../supervisor/config/http-ports.ts';
import { firstPorts, type MemberPorts } from '../../supervisor/config/member-ports.ts';
import { readZooCfgFile } from '../../supervisor/config/zoo-cfg-file.ts';
import { LoginManager } from '../../supervisor/logins/login-manager.ts';
import { ensureNatsServer } from '../../supervisor/nats/nats-server.ts';
import { openTreeSession } from '../../supervisor/nats/tree-session.ts';
import { accepts, freePort, freePortOffset } from '../support/nats-server.ts';
import { Relay } from '../support/relay.ts';
import { alsoWhenInterrupted } from './interrupted.ts';

export interface CoordState {
  readonly id: number;
  readonly role: string;
  readonly slot: number;
  readonly digest: string;
  readonly nodes: number;
  /** It takes requests. */
  readonly isOffered: boolean;
}

export interface TestCluster {
  readonly natsUrl: string;
  readonly directory: string;
  /** Where clients of ZooKeeper find each coord. */
  readonly zookeeperAddresses: readonly { readonly host: string; readonly port: number }[];
  /** Of masters and agents, where they were asked for. */
  readonly pagePorts: Cluster['httpPorts'];
  /** Where monitors find each coord. */
  readonly adminUrls: readonly string[];
  readonly memberPorts: readonly MemberPorts[];
  readonly deaths: readonly ChildExit[];
  /** Of each coord, in the order of the members, between it and nats-server; none unless asked for. */
  readonly relays: readonly Relay[];
  /** Has a leading coord, a leading master and all its agents. */
  untilWell(): Promise<ObservedState>;
  /** `coord-2` */
  leadingCoord(): Promise<string>;
  leadingMaster(): Promise<string>;
  /** What the coords that answer soon say of themselves. */
  coordStates(): Promise<CoordState[]>;
  signal(part: string, signal: NodeJS.Signals): void;
  /** With -9, and it stays away until `start`. */
  kill(part: string): Promise<void>;
  start(part: string): void;
  pidOf(part: string): number | undefined;
  readonly configureNats: Cluster['configureNats'];
  /** A bare client, which reconnects for ever. */
  client(): Promise<NatsConnection>;
  /** With `people`: adds the user where he is not there. `login` of the connection has his password. */
  connectAs(name: string): Promise<Connection>;
  /** Everything at once, as when the machine fails; then all of it again. */
  crashAndRestart(): Promise<void>;
  stop(): Promise<void>;
}

/** For `env`: the leader serves on when the machine or its disk stands still for three seconds. */
export const patientMasters = { MESOZOO_SESSION_TIMEOUT_SECONDS: '6' };

export async function startCluster(
  size: {
    coords?: number;
    masters?: number;
    agents?: number;
    executor?: 'process' | 'noop';
    /** Of the processes of ours. */
    env?: Readonly<Record<string, string>>;
    /** The text of a zoo.cfg. */
    zooCfg?: string;
    /** Each coord reaches nats-server through a relay, by which it can be cut off. */
    relays?: boolean;
    /** Masters and agents listen for HTTP. */
    pages?: boolean;
    taskPorts?: string;
    /** NATS follows the users of the tree, and accounts prove themselves, as under `npm start`. */
    people?: boolean;
  } = {},
): Promise<TestCluster> {
  const { coords = 3, masters = 2, agents = 3, executor = 'process', env = {} } = size;
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-cluster-'));
  const data = new DataDirectory(directory);
  const server = await ensureNatsServer(() => undefined);
  const natsPort = await freePort();
  const zooCfg = size.zooCfg === undefined ? undefined : zooCfgIn(directory, size.zooCfg);
  const { secure, metrics, admin, client } = zooCfg?.ports ?? firstPorts;
  const pages =
    size.pages === true
      ? [...listHttpPorts('master', masters, 0), ...listHttpPorts('agent', agents, 0)]
      : [];
  const firsts = [client, secure, admin, metrics, ...pages].filter((port) => port !== undefined);
  const portOffset = await freePortOffset(coords, firsts);
  const secrets = data.secrets();
  const relays = await Promise.all(
    Array.from({ length: size.relays === true ? coords : 0 }, () => Relay.start(natsPort)),
  );
  const deaths: ChildExit[] = [];
  const parts = () =>
    new Cluster(
      {
        data,
        secrets,
        masters,
        agents,
        natsPort,
        portOffset,
        taskPorts: size.taskPorts,
        record: data.openCluster(coords),
        nats: { server },
        ...(zooCfg !== undefined && { zooCfg }),
        ...(relays.length > 0 && { getCoordNatsUrl: (member) => relays[member - 1]!.natsUrl }),
        env: {
          // Nobody could take over from a single master. Benchmarks measure what users get.
          ...(process.env.VITEST && masters === 1 && agents > 0 && patientMasters),
          ...env,
          MESOZOO_EXECUTOR: executor,
          MESOZOO_HTTP: size.pages === true ? 'on' : 'off',
        },
      },
      { onExit: (death) => deaths.push(death), onChange: () => undefined },
    );
  let cluster = parts();
  const logins = size.people
    ? new LoginManager({
        data,
        cluster,
        secrets,
        anonymous: 'on',
        reporter: createTerminal((text) => process.stderr.write(text), false),
      })
    : undefined;
  await logins?.open();
  cluster.start();
  const stopParts = alsoWhenInterrupted(async () => {
    await cluster.stop(() => undefined);
    for (const relay of relays) relay.close();
    rmSync(directory, { recursive: true, force: true });
  });
  const sighting = await connectTransport({
    url: cluster.natsUrl,
    role: 'master',
    user: 'master',
    pass: secrets.master,
    name: 'test',
    log: createLogger({ level: 'silent', fields: {} }),
  });
  const sight = new ClusterObserver(sighting.transport, 'mz');
  const tree = logins && openTreeSession(sighting.transport, secrets.system);
  if (tree !== undefined) logins?.follow(tree);
  const clients: NatsConnection[] = [];
  const connections: Connection[] = [];

  const untilWell = async () => {
    for (;;) {
      const seen = await sight.observe();
      cluster.markInitialized(sight.seenCoords);
      const active = seen.agents.filter(({ state }) => state === 'active').length;
      if (seen.leadingCoord && seen.leadingMaster && active >= agents) return seen;
      await pause(50);
    }
  };
  const whenSeen = async (name: (seen: ObservedState) => string | undefined) => {
    for (;;) {
      const found = name(await sight.observe());
      if (found !== undefined) return found;
      await pause(50);
    }
  };
  const answersMs = 400;
  let questions = 0;
  const coordStates = async () => {
    const states: CoordState[] = [];
    const reply = `${sighting.transport.inbox}.states.${questions++}`;
    const answers = sighting.transport.subscribe(reply, ({ payload }) =>
      states.push(decode(payload).value as unknown as CoordState),
    );
    sighting.transport.publish('mz.quorum.state', encode({}, 'json'), { reply });
    await pause(answersMs);
    answers.unsubscribe();
    return states;
  };
  /** A majority and one master make it well, but tests turn to any of its parts. */
  const untilWhole = async () => {
    await untilWell();
    const members = Array.from({ length: coords }, (_, index) => index + 1);
    while (!(await sight.areServing(members))) await pause(50);
    cluster.markInitialized(sight.seenCoords);
    for (const port of pages) while (!(await accepts(port + portOffset))) await pause(50);
  };
  await untilWhole();
  return {
    natsUrl: cluster.natsUrl,
    directory,
    memberPorts: cluster.memberPorts,
    pagePorts: cluster.httpPorts,
    zookeeperAddresses: cluster.memberPorts.map(({ client: port }) => ({
      host: '127.0.0.1',
      port,
    })),
    adminUrls: cluster.memberPorts.map(({ admin: port }) => `http://127.0.0.1:${port}`),
    deaths,
    relays,
    untilWell,
    leadingCoord: () =>
      whenSeen(({ leadingCoord }) => leadingCoord && `coord-${leadingCoord.member}`),
    leadingMaster: () =>
      whenSeen(({ leadingMaster }) => leadingMaster?.id.split('-').slice(0, 2).join('-')),
    coordStates,
    signal: (part, signal) => cluster.child(part).signal(signal),
    kill: (part) => cluster.child(part).kill(),
    start: (part) => cluster.child(part).start(),
    configureNats: (...what) => cluster.configureNats(...what),
    pidOf: (part) => cluster.child(part).identity?.pid,
    async client() {
      const client = await connect({
        servers: cluster.natsUrl,
        maxReconnectAttempts: -1,
        reconnectTimeWait: 50,
        timeout: 2000,
      });
      clients.push(client);
      return client;
    },
    async connectAs(name) {
      const local = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
      await local.ask(local.subjects.user('add'), { name });
      const { password } = await local.ask<Login>(local.subjects.user('password'), { name });
      await local.close();
      const credentials = { kind: 'user', user: loginNameOf(name), password } as const;
      const connection = await connectCluster({ url: cluster.natsUrl, cluster: 'mz', credentials });
      connections.push(connection);
      return connection;
    },
    async crashAndRestart() {
      assert(logins === undefined, 'the logins follow the first set of parts alone');
      await cluster.crash();
      cluster = parts();
      cluster.start();
      await untilWell();
    },
    async stop() {
      await Promise.all(clients.map((client) => client.close()));
      await Promise.all(connections.map((connection) => connection.close()));
      logins?.close();
      tree?.client.close();
      await sighting.close();
      await stopParts();
    },
  };
}

function zooCfgIn(directory: string, text: string) {
  const path = join(directory, 'zoo.cfg');
  writeFileSync(path, text);
  return readZooCfgFile(path);
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** For a request that is asked once. Left to itself, the `nats` package waits one second. */
export const patiently = { timeout: 30_000 };
/** For one that a fault may swallow, and that is asked again. */
export const ASK_AGAIN_MS = 2000;

/** JSON in, JSON out, as any program would; rejects when nobody answers in time. */
export async function ask(
  client: NatsConnection,
  subject: string,
  request: object,
  timeoutMs = patiently.timeout,
): Promise<Record<string, unknown>> {
  const answer = await client.request(subject, JSON.stringify(request), { timeout: timeoutMs });
  return answer.json<Record<string, unknown>>();
}
