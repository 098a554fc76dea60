/**
 * Fans the cluster's inspection events out to browsers and Stately receivers, and holds the leases
 * that they need.
 *
 * A process publishes such events only while somebody holds a lease on them. The hub always holds
 * one for the list of all actors, and one with full detail for each actor that a client watches.
 */
import type { RawData, WebSocket } from 'ws';
import type { Clock, Random, Timer, Transport } from '../../../actors/ports/actor.ts';
import {
  type InspectionEvent,
  type InspectStartInput,
  parseInspectionTarget,
} from '../../../protocol/cluster/inspection-api.ts';
import { limits } from '../../../protocol/core/limits.ts';
import {
  type CreateSource,
  InspectionListener,
  type InspectionSource,
  type SourceHandlers,
} from '../../../runtime/inspection/listener.ts';
import { rejectedCode, type Warning, watchedMax } from '../../model/inspector-protocol.ts';
import { listDefinitions } from './definitions.ts';
import { Feed } from './feed.ts';
import { ReplayBuffer, serverKinds, serverReplayLimits } from './replay-buffer.ts';
import { StatelyFilter, toStatelyLeases } from './stately.ts';

export interface EventHubOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly cluster: string;
  readonly version: string;
  /** Replaces the cluster's own actors. */
  readonly createSource?: CreateSource | undefined;
}

/** The total for all clients: half of the leases that a process grants. */
const LEASES_MAX = limits.inspectLeases / 2;
const TRY_AGAIN_LATER = 1013;
const TOO_MANY_MESSAGE = `the server watches at most ${LEASES_MAX} actors for all clients together: close some charts`;
/**
 * A client that misses a ping is disconnected; otherwise a dead connection would linger for hours.
 */
const HEARTBEAT_MS = 15_000;

interface Client {
  readonly socket: WebSocket;
  readonly feed: Feed;
  /** Set for a Stately receiver only. */
  readonly filter?: StatelyFilter;
  requested: readonly InspectStartInput[];
  /** The warning last sent to this client. */
  warning?: Warning | undefined;
  /** True if the lease limit excludes some of the requested actors. */
  isTruncated: boolean;
  /** True if the client has answered the last ping. */
  hasPonged: boolean;
}

export class EventHub {
  private readonly options: EventHubOptions;
  private readonly inspection: InspectionSource;
  private readonly replayBuffer = new ReplayBuffer();
  private readonly serverBuffer = new ReplayBuffer(serverReplayLimits);
  private readonly clients = new Set<Client>();
  private warning: string | undefined;
  private heartbeat: Timer;

  constructor(options: EventHubOptions) {
    this.options = options;
    const handlers: SourceHandlers = {
      onEvent: (event) => this.handleEvent(event),
      onErrorChange: (message) => this.handleWarning(message),
    };
    this.inspection =
      options.createSource?.(handlers) ?? new InspectionListener({ ...options, ...handlers });
    this.watchAll();
    this.heartbeat = options.clock.after(HEARTBEAT_MS, () => this.pingClients());
  }

  addInspector(socket: WebSocket): void {
    const client = createClient(socket, new Feed(socket));
    const { cluster, version, clock } = this.options;
    const definitions = listDefinitions();
    client.feed.sendNow({ hello: { cluster, version, nowMs: clock.wallMs(), definitions } });
    this.sendWarning(client);
    for (const buffer of [this.serverBuffer, this.replayBuffer])
      for (const text of buffer.texts()) client.feed.add(text);
    socket.on('message', (data) => {
      const requested = parseWatchRequest(data);
      if (typeof requested === 'string') {
        socket.close(rejectedCode, requested);
        return;
      }
      client.requested = requested;
      this.watchAll();
    });
    this.add(socket, client);
  }

  /** Adds a Stately receiver. Each of `actors` is `kind` or `kind.id`. */
  addReceiver(socket: WebSocket, actors: readonly string[]): void {
    const targets = actors.map(parseInspectionTarget).filter((each) => each !== undefined);
    if (targets.length > watchedMax || targets.length < actors.length) {
      socket.close(rejectedCode, 'expected ?actor=KIND or ?actor=KIND.ID');
      return;
    }
    const client: Client = {
      ...createClient(socket, new Feed(socket, 'single')),
      filter: new StatelyFilter(targets),
      requested: toStatelyLeases(targets),
    };
    this.add(socket, client);
    this.watchAll();
    // Another client may hold the same leases already, so request the initial snapshots again.
    this.inspection.resync(client.requested);
  }

  end(): void {
    this.inspection.end();
    this.heartbeat.cancel();
    for (const { feed } of this.clients) feed.end();
  }

  private add(socket: WebSocket, client: Client): void {
    this.clients.add(client);
    // A close event follows, and does the cleanup.
    socket.on('error', () => undefined);
    socket.on('pong', () => {
      client.hasPonged = true;
    });
    socket.on('close', () => {
      client.feed.end();
      this.clients.delete(client);
      this.watchAll();
    });
  }

  private handleEvent(event: InspectionEvent): void {
    const text = serializeItem(event);
    const isServer = serverKinds.some((kind) => event.sessionId.startsWith(`${kind}.`));
    (isServer ? this.serverBuffer : this.replayBuffer).add(event, text);
    for (const { feed, filter } of this.clients)
      if (filter === undefined) feed.add(text);
      else if (filter.accepts(event)) feed.add(JSON.stringify(event));
  }

  private handleWarning(message: string | undefined): void {
    this.warning = message;
    for (const client of this.clients) this.sendWarning(client);
  }

  /** Sends the current warning if it has changed. */
  private sendWarning(client: Client): void {
    const warning = this.getWarning(client);
    if (client.filter !== undefined || warning?.message === client.warning?.message) return;
    client.warning = warning;
    client.feed.sendNow({ warning: warning ?? null });
  }

  private getWarning({ isTruncated }: Client): Warning | undefined {
    if (this.warning !== undefined) return { message: this.warning };
    return isTruncated ? { message: TOO_MANY_MESSAGE, isPartial: true } : undefined;
  }

  /**
   * Assigns leases in connection order. A Stately receiver cannot be warned of missing actors, so
   * it is disconnected instead.
   */
  private watchAll(): void {
    const watched = new Map<string, InspectStartInput>();
    for (const client of this.clients) {
      client.isTruncated = false;
      for (const each of client.requested) {
        const key = `${each.kind}.${each.id}`;
        if (watched.has(key) || watched.size < LEASES_MAX) watched.set(key, each);
        else client.isTruncated = true;
      }
      this.sendWarning(client);
      if (client.isTruncated && client.filter !== undefined)
        client.socket.close(TRY_AGAIN_LATER, 'too many actors are being watched');
    }
    this.inspection.watch([{ detail: 'list' }, ...watched.values()]);
  }

  private pingClients(): void {
    this.heartbeat = this.options.clock.after(HEARTBEAT_MS, () => this.pingClients());
    for (const client of this.clients)
      if (client.hasPonged) {
        client.hasPonged = false;
        client.socket.ping();
      } else client.socket.terminate();
  }
}

function createClient(socket: WebSocket, feed: Feed): Client {
  return { socket, feed, requested: [], isTruncated: false, hasPonged: true };
}

/** Parses a watch request, or returns an error message. Actors of unknown kinds are ignored. */
export function parseWatchRequest(data: RawData): readonly InspectStartInput[] | string {
  let message: unknown;
  try {
    message = JSON.parse(String(data));
  } catch (error) {
    if (error instanceof SyntaxError) return 'a message must be JSON';
    throw error;
  }
  const watch = (message as { watch?: unknown } | null)?.watch;
  if (!Array.isArray(watch) || !watch.every((each) => typeof each === 'string'))
    return 'expected {"watch": ["kind.id", …]}';
  if (watch.length > watchedMax) return `at most ${watchedMax} actors can be watched`;
  return watch.flatMap((each) => {
    const actor = parseInspectionTarget(each);
    return actor?.id === undefined ? [] : [{ ...actor, detail: 'full' as const }];
  });
}

function serializeItem(event: InspectionEvent): string {
  return `{"at":${Number(event.createdAt)},"event":${JSON.stringify(event)}}`;
}
