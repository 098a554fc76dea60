/**
 * Serves the cluster's web UI from a master, leader or standby. Static files are public and reveal
 * only the masters' addresses. All data goes over two WebSockets, authenticated by the master's
 * HTTP API: `/web/link` (relay.ts) and `/web/live` (inspector/event-hub.ts, for statecharts). A
 * download is a GET with a ticket from the first (downloads.ts).
 */

import { createHmac } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { type WebSocket, WebSocketServer } from 'ws';
import type { HttpRequest, HttpResponse, Logger, Timer } from '../../actors/ports/actor.ts';
import { type Holder, OwnerCounts, SharedLimit } from '../../actors/shared/auth/shared-limit.ts';
import { textResponse } from '../../actors/shared/http/responses.ts';
import { isLoopback } from '../../actors/shared/http/server.ts';
import { readKeyring, type SecretSource } from '../../protocol/auth/keyring.ts';
import { limits } from '../../protocol/core/limits.ts';
import { createSubjects } from '../../protocol/nats/subjects.ts';
import { validateHostAndOrigin } from '../../runtime/net/http/guard.ts';
import { getTcpEnds } from '../../runtime/net/tcp-ends.ts';
import { rejectedCode } from '../model/inspector-protocol.ts';
import { livePath, relayPath, type Session, sandboxPath } from '../model/relay-protocol.ts';
import { authenticate, type HttpHandler, type Principal } from './authentication.ts';
import { Downloads } from './downloads.ts';
import { buildHeaders, readStaticFile } from './files.ts';
import { EventHub, type EventHubOptions } from './inspector/event-hub.ts';
import { Lingering } from './lingering.ts';
import { MasterDirectory } from './master-directory.ts';
import { QuorumViewer } from './quorum-viewer.ts';
import { rejectUpgrade } from './reject-upgrade.ts';
import { Relay } from './relay.ts';
import { RequestClient } from './request-client.ts';
import { sandboxResponse } from './sandbox.ts';

export interface WebUiServerOptions extends EventHubOptions {
  readonly log: Logger;
  readonly masterId: string;
  /** The system secret, which all masters share. */
  readonly secret: SecretSource;
}

export interface Upgrade {
  readonly request: IncomingMessage;
  readonly socket: Socket;
  readonly head: Buffer;
  /** The host names that this port accepts. */
  readonly names: readonly string[];
  readonly api: HttpHandler;
}

/** How often the permission of a statechart viewer is checked again. */
const RECHECK_MS = 5_000;
/** The statecharts' events outlast their last viewer, for a reload or a copied link. */
const CHARTS_LINGER_MS = 5 * 60_000;
const UNAUTHENTICATED_MAX = 32;
/** WebSocket's own close code. The browser then tries the next master. */
const TRY_AGAIN_LATER = 1013;

const connectionLimit = new SharedLimit({
  what: 'web UI connections',
  limit: limits.webUiConnections,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'close some pages',
});

/** True for a browser navigation, as opposed to a health check or a subresource request. */
const isNavigation = ({ headers }: HttpRequest) => headers.get('accept')?.includes('text/html');

export class WebUiServer {
  readonly downloads: Downloads;
  private readonly options: WebUiServerOptions;
  private readonly sockets = new WebSocketServer({
    noServer: true,
    maxPayload: limits.webUiRequestBytes,
  });
  /** Sockets that have not authenticated yet, oldest first. */
  private readonly unauthenticated = new Set<WebSocket>();
  private readonly connectionCounts = new OwnerCounts();
  private readonly requests: RequestClient;
  private readonly masters: MasterDirectory;
  private firstSearch: Promise<unknown> | undefined;
  private readonly quorum: QuorumViewer;
  /** It exists only while pages use it, because its leases add load to every process. */
  private readonly charts: Lingering<EventHub>;

  constructor(options: WebUiServerOptions) {
    this.options = options;
    this.requests = new RequestClient(options);
    this.downloads = new Downloads({ ...options, requests: this.requests });
    this.masters = new MasterDirectory({ ...options, requests: this.requests });
    this.quorum = new QuorumViewer(options);
    this.charts = new Lingering(options.clock, CHARTS_LINGER_MS, () => new EventHub(options));
  }

  /** Handles a GET. `/` is the cluster's page, and `/web/` the inspector that it embeds. */
  async handleRequest(request: HttpRequest): Promise<HttpResponse> {
    const { path, headers } = request;
    if (path === sandboxPath) return sandboxResponse;
    const file = await readStaticFile(path === '/' ? '/cluster/' : path.slice('/web'.length));
    if (file === undefined) return textResponse(404, `not found: ${path}`);
    const head = {
      contentType: file.type,
      headers: buildHeaders(file, await this.getAllowedSources(request)),
    };
    if (isNavigation(request)) this.warmSearchIndex();
    return headers.get('if-none-match') === file.tag
      ? { ...head, status: 304, body: '' }
      : { ...head, status: 200, body: file.body };
  }

  handleUpgrade({ request, socket, head, names, api }: Upgrade): void {
    const { host, origin } = request.headers;
    const url = new URL(request.url!, 'http://localhost');
    // When its master fails, a page connects to another one without reloading. Its origin is then
    // foreign to that master, like that of an attacker's page. It passes the check by showing the
    // token that its first master gave it for that origin.
    const hasToken =
      origin !== undefined && url.searchParams.get('pass') === this.createOriginToken(origin);
    const rejection = validateHostAndOrigin({ host, origin: hasToken ? undefined : origin }, names);
    if (rejection !== undefined) rejectUpgrade(socket, '403 Forbidden', rejection);
    else if (url.pathname !== relayPath && url.pathname !== livePath)
      rejectUpgrade(socket, '404 Not Found', `WebSockets are at ${relayPath} and ${livePath}`);
    else if (this.sockets.clients.size - this.unauthenticated.size >= limits.webUiConnections)
      rejectUpgrade(socket, '503 Service Unavailable', 'too many web UI connections');
    else {
      const connection = getTcpEnds(socket);
      const peer = { host: host!, origin, isLocal: isLoopback(connection.peerAddress) };
      this.sockets.handleUpgrade(request, socket, head, (opened) => {
        this.trackUnauthenticated(opened);
        authenticate(
          { socket: opened, connection, api, clock: this.options.clock },
          async (principal) => {
            if (!(await this.admit(opened, principal.owner))) return;
            this.unauthenticated.delete(opened);
            if (url.pathname === livePath) this.streamCharts(opened, principal);
            else this.relay(opened, principal, peer);
          },
        );
      });
    }
  }

  close(): void {
    for (const socket of this.sockets.clients) socket.terminate();
    this.charts.end();
  }

  /**
   * Counts the socket towards its user's share, or closes it and returns false. Until then it counts
   * as unauthenticated, so that sockets that wait for the leader's reply take nobody's place.
   */
  private async admit(socket: WebSocket, owner: string): Promise<boolean> {
    const { connectionCounts: counts } = this;
    const hasRoom = (holder: Holder) => connectionLimit.hasRoom(counts, holder);
    // Ask the leader only beyond the share: a page must also connect quickly while there is none.
    let holder: Holder = { name: owner, allowance: 'share' };
    if (!hasRoom(holder)) holder = await this.requests.getHolder(owner);
    if (!hasRoom(holder)) socket.close(TRY_AGAIN_LATER, 'too many web UI connections');
    if (socket.readyState !== socket.OPEN) return false;
    counts.add(owner, 1);
    socket.once('close', () => counts.add(owner, -1));
    return true;
  }

  /**
   * Warms the leader's search index, which reads all tasks on first use, while the browser loads
   * the page.
   */
  private warmSearchIndex(): void {
    this.firstSearch ??= this.requests.call(
      'task.search',
      { search: 'kind:command', limit: 0 },
      RECHECK_MS,
    );
  }

  /**
   * Evicts the oldest unauthenticated socket, so that a flood displaces only itself
   * (docs/design/actors.md#http-overload).
   */
  private trackUnauthenticated(socket: WebSocket): void {
    const { unauthenticated } = this;
    unauthenticated.add(socket);
    socket.once('close', () => unauthenticated.delete(socket));
    if (unauthenticated.size > UNAUTHENTICATED_MAX) {
      const [oldest] = unauthenticated;
      unauthenticated.delete(oldest!);
      oldest!.terminate();
    }
  }

  /**
   * Allows WebSockets to every host that runs a master, on any port, since another master may start
   * there.
   */
  private async getAllowedSources(request: HttpRequest) {
    if (!isNavigation(request)) return { frames: true };
    await this.masters.refresh();
    const host = request.headers.get('host') ?? 'localhost';
    const hosts = [host, ...this.masters.listAddresses(host, true).flatMap(({ hosts }) => hosts)];
    const names = new Set(hosts.map((each) => each.replace(/:\d+$/, '')));
    // A Content-Security-Policy cannot list IPv6 addresses.
    const plain = [...names].filter((name) => /^[a-z0-9.-]+$/i.test(name));
    return {
      frames: true,
      sockets: plain.flatMap((name) => [`ws://${name}:*`, `wss://${name}:*`]),
    };
  }

  private relay(
    socket: WebSocket,
    principal: Principal,
    peer: { readonly host: string; readonly origin?: string; readonly isLocal: boolean },
  ): void {
    const { cluster, version, masterId, clock } = this.options;
    const session = async (): Promise<Session> => {
      await this.masters.refresh();
      return {
        cluster,
        version,
        masterId,
        owner: principal.owner,
        nowMs: clock.wallMs(),
        submitSubject: createSubjects(cluster, principal.owner).endpoint('task.submit'),
        masters: this.masters.listAddresses(peer.host, peer.isLocal),
        pass: this.createOriginToken(peer.origin ?? `http://${peer.host}`),
      };
    };
    const quorum = () => this.quorum.getView();
    const { requests, downloads } = this;
    new Relay({ ...this.options, socket, principal, session, quorum, requests, downloads }).start();
  }

  /** Streams statecharts to operators only, because they reveal every user's tasks. */
  private streamCharts(socket: WebSocket, principal: Principal): void {
    let timer: Timer | undefined;
    let isStreaming = false;
    const check = async () => {
      const isAllowed =
        (await principal.reauthenticate()) && (await this.requests.mayOperate(principal.owner));
      if (socket.readyState !== socket.OPEN) return;
      if (isAllowed === false)
        return socket.close(rejectedCode, 'only operators may view the statecharts');
      // Without a leader the permission is unknown. Existing viewers stay connected, since charts
      // are most useful during a failover.
      if (isStreaming) this.charts.use();
      else if (isAllowed) {
        isStreaming = true;
        this.charts.use().addInspector(socket);
      }
      timer = this.options.clock.after(RECHECK_MS, () => void check());
    };
    socket.once('close', () => timer?.cancel());
    void check();
  }

  /**
   * Returns the token that only a page admitted by one of the masters can know. It vouches for the
   * origin, not for a user.
   */
  private createOriginToken(origin: string): string {
    const { current } = readKeyring(this.options.secret);
    return createHmac('sha256', current).update(`page ${origin}`).digest('base64url');
  }
}
