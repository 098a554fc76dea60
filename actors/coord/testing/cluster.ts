/** Test cluster: quorum members and raw NATS clients in one process, under virtual time. */

import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { ServerEvent } from '#protocol/cluster/server-events.ts';
import { decode, encode, type PayloadFormat } from '#protocol/core/codec.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { createSubjects, inboxPrefixes, isPeerSubject } from '#protocol/nats/subjects.ts';
import { Lifetime } from '#simulation/core/lifetime.ts';
import { SimulatedConnection } from '#simulation/network/connection.ts';
import { PLAIN_NETWORK } from '#simulation/network/settings.ts';
import { simulatedGateway } from '#simulation/nodes/coord.ts';
import { CLUSTER_ID } from '#simulation/nodes/node.ts';
import { LogOracle } from '#simulation/oracles/log-oracle.ts';
import { SimulatedDisk } from '#simulation/world/disk.ts';
import { isDiskFailure, SimulatedProcess } from '#simulation/world/process.ts';
import { World } from '#simulation/world/world.ts';
import type { Clock, Delivery } from '../../ports/actor.ts';
import type { EventLog } from '../../ports/event-log.ts';
import type { AccessSettings } from '../api/access/coord-settings.ts';
import type { GatewaySettings } from '../api/zookeeper/config/settings.ts';
import type { CoordLimits } from '../config/limits.ts';
import type { CoordTiming } from '../config/timing.ts';
import { CoordActor } from '../server/coord.ts';
import type { CoordPorts } from '../server/options.ts';

export const CLUSTER = 'mz';
export const SYSTEM_DIGEST = 'system:secret';
export const subjects = createSubjects(CLUSTER);

/**
 * `SEED_SHIFT=50 vitest run …` changes the seed of every test cluster; no test may depend on a
 * lucky seed.
 */
const seedShift = Number(process.env.SEED_SHIFT ?? 0);

export interface ClusterOptions {
  readonly members?: number;
  /** Extra members with the next ids, empty disks and no bootstrap. The test starts them. */
  readonly spare?: number;
  readonly seed?: number;
  readonly clusterVersion?: string;
  readonly limits?: Partial<CoordLimits>;
  readonly timing?: Partial<CoordTiming>;
  readonly systemDigest?: SecretSource;
  /** Enables the ZooKeeper API. */
  readonly hasGateway?: boolean;
  readonly gatewaySettings?: Partial<GatewaySettings>;
  /** Called at each start of a member. */
  readonly access?: (member: number) => AccessSettings;
  readonly print?: (line: string) => void;
}

export interface Member {
  readonly id: MemberId;
  readonly disk: SimulatedDisk;
  readonly process: SimulatedProcess<CoordActor>;
  bootstrap: boolean;
}

export class Cluster {
  readonly world: World;
  readonly logOracle: LogOracle;
  readonly members: Member[] = [];
  /** The input pauses that the members have asked for. */
  readonly pausesMs: number[] = [];
  /** What all members have recorded. */
  readonly events: ServerEvent[] = [];
  private readonly options: ClusterOptions;
  private readonly size: number;
  private clients = 0;

  constructor(options: ClusterOptions = {}) {
    this.options = options;
    this.size = options.members ?? 3;
    this.world = new World({
      seed: (options.seed ?? 1) + seedShift,
      ...(options.print && { print: options.print }),
    });
    this.world.server.settings = PLAIN_NETWORK;
    this.logOracle = new LogOracle(this.world.violations);
    const count = this.size + (options.spare ?? 0);
    for (let id = 1; id <= count; id++) this.members.push(this.makeMember(id as MemberId));
  }

  start(): this {
    for (const { process, bootstrap } of this.members) if (bootstrap) process.start();
    return this;
  }

  /** Starts the cluster and waits until every running member serves requests. */
  ready(): this {
    this.start();
    this.until('the cluster is ready', () => this.running().every(({ isServing }) => isServing));
    return this;
  }

  running() {
    return this.members
      .filter(({ process }) => process.isRunning && process.actor?.status() !== undefined)
      .map(({ process }) => process.actor!.describe());
  }

  leader(): Member | undefined {
    return this.members.find(
      ({ process }) => process.isRunning && process.actor?.status()?.role === 'leading',
    );
  }

  follower(): Member {
    const leader = this.leader();
    return this.members.find((member) => member !== leader && member.process.isRunning)!;
  }

  member(id: number): Member {
    return this.members.find((member) => member.id === id)!;
  }

  /** Runs until the condition holds. Throws after `ms` of virtual time. */
  until(description: string, isTrue: () => boolean, ms = 30_000): void {
    const end = this.world.nowMs + ms;
    while (!isTrue()) {
      this.check();
      if (this.world.nowMs >= end) {
        throw new Error(`${description}: not within ${ms} ms; ${JSON.stringify(this.running())}`);
      }
      this.world.runForMs(5);
    }
    this.check();
  }

  run(ms: number): void {
    this.world.runForMs(ms);
    this.check();
  }

  /** Waits until all running members have applied the same slot. */
  waitForAgreement(): void {
    this.until('all members agree', () => {
      const slots = new Set(this.running().map(({ slot }) => slot));
      return slots.size === 1;
    });
  }

  client(): Client {
    this.clients += 1;
    return new Client(this, `client${this.clients}`);
  }

  private check(): void {
    const [violation] = this.world.violations.found;
    if (violation !== undefined) throw new Error(`${violation.checker}: ${violation.text}`);
  }

  private createEventLog(id: MemberId, clock: Clock): EventLog {
    const { events } = this;
    const complete = (event: Parameters<EventLog['record']>[0]) => ({
      server: `coord-${id}`,
      atMs: clock.wallMs(),
      ...event,
    });
    return {
      record: (event) => void events.push(complete(event)),
      begin(event) {
        const begun = complete(event);
        const index = events.push({ ...begun, isOngoing: true }) - 1;
        return () => {
          events[index] = { ...begun, lastedMs: clock.wallMs() - begun.atMs };
        };
      },
    };
  }

  private makeMember(id: MemberId): Member {
    const { world, options } = this;
    const name = `coord${id}`;
    const disk = new SimulatedDisk(world.scheduler, world.random.fork(`disk ${name}`));
    const members = Array.from({ length: this.size }, (_, index) => (index + 1) as MemberId);
    const member: Member = {
      id,
      disk,
      bootstrap: id <= this.size,
      process: new SimulatedProcess<CoordActor>({
        world,
        name,
        inboxPrefix: inboxPrefixes.coord,
        disk,
        bulk: true,
        listens: options.hasGateway ?? false,
        isExpectedFailure: isDiskFailure,
        create: (ports) =>
          new CoordActor(
            {
              ...ports,
              events: this.createEventLog(id, ports.clock),
              pauseInput: (ms) => this.pausesMs.push(ms),
            } as CoordPorts,
            {
              cluster: CLUSTER,
              member: id,
              initialClusterVersion: options.clusterVersion,
              systemDigest: options.systemDigest ?? SYSTEM_DIGEST,
              ...(member.bootstrap && { bootstrap: { clusterId: CLUSTER_ID, members } }),
              ...(options.limits && { limits: options.limits }),
              access: options.access?.(id),
              ...(options.timing && { timing: options.timing }),
              ...(options.hasGateway === true && {
                zookeeper: {
                  ...simulatedGateway,
                  settings: { ...simulatedGateway.settings, ...options.gatewaySettings },
                },
              }),
              observe: { applied: (slot) => this.logOracle.applied(name, slot) },
            },
          ),
      }),
    };
    return member;
  }
}

export function listFiles({ disk }: Member): string[] {
  const storage = disk.attach(new Lifetime('reader'));
  return storage.list().map(({ name }) => name);
}

export type Body = Record<string, unknown>;

export interface Pending {
  readonly reply: Body | undefined;
}

/** A raw client that only sends payloads to subjects. */
export class Client {
  readonly inbox: string;
  readonly events: Body[] = [];
  /** Replies and events in the order of their arrival. */
  readonly received: Body[] = [];
  onPayload: ((payload: Uint8Array) => void) | undefined;
  private readonly cluster: Cluster;
  readonly connection: SimulatedConnection;
  private readonly replies = new Map<string, (body: Body) => void>();
  private count = 0;

  constructor(cluster: Cluster, name: string) {
    this.cluster = cluster;
    this.connection = new SimulatedConnection(cluster.world.server, new Lifetime(name), {
      node: name,
      inbox: `_INBOX.${name}`,
    });
    this.inbox = this.connection.inbox;
    this.connection.subscribe(`${this.inbox}.>`, (delivery) => this.receive(delivery));
    cluster.run(20);
  }

  get eventsTo(): string {
    return `${this.inbox}.events`;
  }

  /** Sends a request. `reply` is set when the reply arrives. */
  send(subject: string, body: Body | Uint8Array, format: PayloadFormat = 'json'): Pending {
    this.count += 1;
    const reply = `${this.inbox}.r${this.count}`;
    const pending: { reply: Body | undefined } = { reply: undefined };
    this.replies.set(reply, (value) => {
      pending.reply = value;
    });
    const payload = body instanceof Uint8Array ? body : encode(body, format);
    // On the coords' own subjects, a test poses as a member.
    const sender = isPeerSubject(subject) ? `${CLUSTER_ID}//client` : undefined;
    this.connection.publish(subject, payload, { reply, sender });
    return pending;
  }

  request(subject: string, body: Body | Uint8Array, format: PayloadFormat = 'json'): Body {
    const pending = this.send(subject, body, format);
    this.cluster.until(`an answer on ${subject}`, () => pending.reply !== undefined);
    return pending.reply!;
  }

  /** Retries after a timeout or a transient error. */
  requestWithRetry(subject: string, body: Body): Body {
    for (let attempts = 0; ; attempts++) {
      const pending = this.send(subject, body);
      const endMs = this.cluster.world.nowMs + 3000;
      while (pending.reply === undefined && this.cluster.world.nowMs < endMs) this.cluster.run(5);
      const code = errorCode(pending.reply);
      const isTransient = code === 'UNAVAILABLE' || code === 'TIMEOUT' || code === 'NO_RESPONDERS';
      if (pending.reply !== undefined && !isTransient) return pending.reply;
      if (attempts > 20)
        throw new Error(`no answer on ${subject}: ${JSON.stringify(pending.reply)}`);
      this.cluster.run(100);
    }
  }

  listen(subject: string, handler: (payload: Uint8Array) => void): void {
    this.connection.subscribe(subject, ({ payload }) => handler(payload));
  }

  publish(subject: string, body: Body, reply?: string): void {
    this.connection.publish(subject, encode(body, 'json'), reply === undefined ? {} : { reply });
  }

  private receive({ subject, payload, status }: Delivery): void {
    this.onPayload?.(payload);
    const body: Body =
      status === undefined
        ? decode(payload).value
        : { error: { code: 'NO_RESPONDERS', message: '', definite: true } };
    this.received.push(body);
    const waiting = this.replies.get(subject);
    if (waiting === undefined) this.events.push(body);
    else waiting(body);
  }
}

export function errorCode(body: Body | undefined): string | undefined {
  return (body?.error as { code: string } | undefined)?.code;
}

export function errorMessage(body: Body | undefined): string | undefined {
  return (body?.error as { message: string } | undefined)?.message;
}

/**
 * Opens a session at a given member. `open` is load-balanced, so it is repeated until that member
 * replies.
 */
export function openSessionAt(client: Client, member: Member, body: Body = {}): Body {
  for (let attempts = 0; attempts < 50; attempts++) {
    const opened = client.requestWithRetry(subjects.session('open'), { timeoutMs: 4000, ...body });
    if (opened.member === member.id) return opened;
  }
  throw new Error(`no session at member ${member.id}`);
}
