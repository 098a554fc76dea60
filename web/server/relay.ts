/**
 * Relays the requests of one `/web/link` WebSocket (model/relay-protocol.ts) to NATS, as the
 * authenticated user.
 */
import type { WebSocket } from 'ws';
import { z } from 'zod';
import type { Clock, Timer } from '../../actors/ports/actor.ts';
import { tryParseJson } from '../../protocol/core/codec.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import { createSubjects } from '../../protocol/nats/subjects.ts';
import { type QuorumView, quorumRequest } from '../model/quorum-view.ts';
import {
  closeCodes,
  type Session,
  sessionRequest,
  ticketRequest,
} from '../model/relay-protocol.ts';
import type { Principal } from './authentication.ts';
import type { Downloads } from './downloads.ts';
import { createSubjectResolver } from './relayed-endpoints.ts';
import { NO_NATS_MESSAGE, type RequestClient, serializeError } from './request-client.ts';

export interface RelayDeps {
  readonly socket: WebSocket;
  readonly principal: Principal;
  readonly requests: RequestClient;
  readonly downloads: Downloads;
  readonly session: () => Promise<Session>;
  readonly quorum: () => Promise<QuorumView | undefined>;
  readonly clock: Clock;
  readonly cluster: string;
}

const TIMEOUT_MS_MAX = 60_000;
/**
 * A client that misses a ping is disconnected; otherwise a dead connection would linger for hours.
 */
const HEARTBEAT_MS = 30_000;

const relayRequest = z.strictObject({
  id: z.int().min(1),
  endpoint: z.string().max(256),
  body: z.record(z.string(), z.unknown()),
  timeoutMs: z.int().min(1).max(TIMEOUT_MS_MAX),
});

export class Relay {
  private readonly deps: RelayDeps;
  private readonly resolveSubject: (name: string) => string | undefined;
  private inFlight = 0;
  private hasPonged = true;
  private heartbeat: Timer | undefined;

  constructor(deps: RelayDeps) {
    this.deps = deps;
    this.resolveSubject = createSubjectResolver(createSubjects(deps.cluster, deps.principal.owner));
  }

  start(): void {
    const { socket, session } = this.deps;
    socket.on('message', (data) => void this.receive(String(data)));
    socket.on('pong', () => {
      this.hasPonged = true;
    });
    socket.once('close', () => this.heartbeat?.cancel());
    this.schedulePing();
    void session().then((first) => this.send(0, JSON.stringify(first)));
  }

  private async receive(text: string): Promise<void> {
    const request = relayRequest.safeParse(tryParseJson(text)).data;
    if (request === undefined)
      return this.deps.socket.close(
        closeCodes.malformed,
        'expected {id, endpoint, body, timeoutMs}',
      );
    if (this.inFlight >= limits.webUiRequestsInFlight)
      return this.send(request.id, serializeError('TOO_MANY_REQUESTS'));
    this.inFlight += 1;
    // The user may have been removed since the handshake, or have a new password. The check then
    // closes the socket, so no reply is needed.
    if (await this.deps.principal.reauthenticate())
      this.send(request.id, await this.forward(request));
    this.inFlight -= 1;
  }

  private async forward({
    endpoint,
    body,
    timeoutMs,
  }: z.output<typeof relayRequest>): Promise<string> {
    if (endpoint === sessionRequest) return JSON.stringify(await this.deps.session());
    if (endpoint === quorumRequest) {
      const view = await this.deps.quorum();
      return view ? JSON.stringify(view) : serializeError('UNAVAILABLE', NO_NATS_MESSAGE);
    }
    if (endpoint === ticketRequest) return this.prepareDownload(body);
    const subject = this.resolveSubject(endpoint);
    if (subject === undefined)
      return serializeError('BAD_REQUEST', `endpoint "${endpoint}" is not available to the web UI`);
    return this.deps.requests.send(
      subject,
      body,
      timeoutMs,
      `web-ui:${this.deps.principal.address}`,
    );
  }

  private async prepareDownload(body: unknown): Promise<string> {
    try {
      return JSON.stringify(await this.deps.downloads.prepare(this.deps.principal, body));
    } catch (error) {
      if (error instanceof MesozooError) return serializeError(error.code, error.message);
      // A joined host may have sent any reply, which must not stop the master.
      return serializeError('INTERNAL', "the agent's reply is not valid");
    }
  }

  private send(id: number, reply: string): void {
    const { socket } = this.deps;
    // A client that sends requests but reads no replies would fill the master's memory.
    if (socket.bufferedAmount > limits.webUiUnreadBytes) socket.terminate();
    else socket.send(`{"id":${id},"reply":${reply}}`);
  }

  private schedulePing(): void {
    const { socket, clock } = this.deps;
    this.heartbeat = clock.after(HEARTBEAT_MS, () => {
      if (!this.hasPonged) return socket.terminate();
      this.hasPonged = false;
      socket.ping();
      this.schedulePing();
    });
  }
}
