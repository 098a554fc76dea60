/**
 * The HTTP server of a master or agent: routes each request and authenticates the caller.
 *
 * A caller can have a login from the server's credentials file (`principal`), or a cluster user's
 * name and password. `local` is the user that started the cluster, and may do everything.
 */

import { getClaimedOwner } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Http, HttpReply, HttpRequest, HttpResponse, Logger } from '../../ports/actor.ts';
import type { MetricFamily } from '../prometheus.ts';
import { withCommonRoutes } from './common-routes.ts';
import { type Credential, Passwords, parseBasicLogin } from './passwords.ts';
import type { Probes } from './probes.ts';
import { statusResponse, textResponse } from './responses.ts';
import { type Handler, type Route, type RoutedRequest, Routes } from './routes.ts';

export interface HttpSettings {
  readonly host: string;
  readonly port: number;
  /** A second loopback address to listen on, because the hostname resolves to it. */
  readonly hostnameAddress?: string | undefined;
  /** Additional names under which clients reach this server. */
  readonly names?: readonly string[] | undefined;
  /** If set, all routes except the open ones require a password. */
  readonly credentials?: readonly Credential[] | undefined;
  /** Which clients need no password if there are no `credentials`. Defaults to `loopback`. */
  readonly anonymous?: Anonymous | undefined;
  /** Overrides `anonymous` with a value that can change at run time. */
  readonly getAnonymous?: (() => Anonymous) | undefined;
}
type Anonymous = 'loopback' | 'all' | 'none';

/** Authenticates the cluster's users. */
export interface HttpLogins {
  /**
   * Calls `done`, now or later, with the user whose permissions apply, or with undefined to reject.
   * If `password` is undefined, the caller has already passed the credentials file, and maps to the
   * user of that name or else to `local`.
   */
  authenticate(name: string, password: string | undefined, done: (owner?: string) => void): void;
}

/** A request that was answered with 401 or 403. It has no text that the client chose. */
export interface Refusal {
  /** Empty unless the caller is authenticated. */
  readonly user: string;
  readonly address: string;
  readonly route: string;
  readonly status: number;
}

export interface ServerDeps {
  readonly kind: 'master' | 'agent';
  readonly http: Http;
  readonly settings: HttpSettings;
  /** The name under which clients reach this host. */
  readonly hostname: string;
  readonly log: Logger;
  readonly routes: readonly Route[];
  readonly logins?: HttpLogins;
  readonly onRefused?: (refusal: Refusal) => void;
  readonly metrics: () => Iterable<MetricFamily>;
  readonly probes: Probes;
}

/** No user can have this name. */
const NO_USER = '';
const PASSWORD_REQUIRED =
  'Give your name and password (curl -u NAME:PASSWORD): "mesozoo whoami --credentials" shows them';

const processNames = { master: 'master', agent: 'slave(1)' } as const;

/** If the port is in use, this logs a warning and the process continues to serve NATS. */
export function serveHttp(deps: ServerDeps): { close(): void } {
  const { kind, http, hostname, log, metrics } = deps;
  const { settings, logins } = deps;
  const { host, hostnameAddress = host, port, names = [], credentials } = settings;
  const routes = new Routes(
    processNames[kind],
    withCommonRoutes(kind, deps.routes, metrics, deps.probes),
  );
  const passwords = credentials && new Passwords(credentials);
  const receive = (request: HttpRequest, send: HttpReply) => {
    const route = routes.find(request.path);
    if (route === undefined) return send(statusResponse(404));
    let user = NO_USER;
    const reply: HttpReply = (response) => {
      const { status } = response;
      if (status === 401 || status === 403) {
        const address = request.connection?.peerAddress ?? 'unknown';
        deps.onRefused?.({ user, address, route: route.path, status });
      }
      send(response);
    };
    reply.stream = (head, handlers) => send.stream(head, handlers);
    const admit = (principal: string | undefined, owner: string | undefined) => {
      if (owner === undefined) return reply(unauthorized(kind, route));
      user = owner;
      handleOrReject(route.handle, { ...request, route: route.path, principal, owner }, reply);
    };
    const authorization = request.headers.get('authorization');
    const principal = passwords?.authenticate(authorization);
    if (route.isOpen) return admit(principal, NO_USER);
    if (principal !== undefined) {
      if (logins === undefined) return admit(principal, LOCAL_USER);
      return logins.authenticate(principal, undefined, (owner) => admit(principal, owner));
    }
    // A wrong password for a cluster user is rejected. Ignoring it would let the caller continue as
    // `local`.
    const login = parseBasicLogin(authorization);
    const claimed = login && getClaimedOwner(login);
    if (logins !== undefined && claimed !== undefined)
      return logins.authenticate(claimed, login?.password, (owner) => admit(claimed, owner));
    if (passwords !== undefined) return reply(unauthorized(kind, route));
    const anonymous = getAnonymousAccess(settings);
    if (admits(anonymous, request)) return admit(undefined, LOCAL_USER);
    // No passwords are configured, and this client may not act anonymously. Prometheus usually
    // scrapes from another host, so it gets the metrics all the same, but as no user.
    if (route.path === '/metrics') return admit(undefined, NO_USER);
    if (logins !== undefined && anonymous === 'none')
      return reply({ ...unauthorized(kind, route), ...textResponse(401, PASSWORD_REQUIRED) });
    reply(
      textResponse(
        403,
        `This ${kind} has no passwords configured and does not allow anonymous access from your address: start it with --credentials FILE, or with --http-anonymous all`,
      ),
    );
  };
  const address = {
    port,
    ownNames: [hostname, ...names],
    bodyBytesMax: limits.httpBodyBytes,
    mayCompress: true,
    uploadType: kind === 'agent' ? 'application/recordio' : undefined,
  };
  const listeners = [...new Set([host, hostnameAddress])].map((each) =>
    http.listen({ ...address, host: each }, receive, (reason) =>
      log.warn('cannot listen for HTTP', { host: each, port, reason }),
    ),
  );
  return {
    close() {
      for (const listener of listeners) listener.close();
    },
  };
}

/** Accepts an address, or a host as written in a URL. */
export function isLoopback(host: string): boolean {
  return /^(127(\.\d+){3}|\[?::1\]?|localhost)$/.test(host);
}

/** A request has no `connection` if it did not come over a network, as in the simulation. */
export function isFromLoopback({ connection }: HttpRequest): boolean {
  return connection === undefined || isLoopback(connection.peerAddress);
}

/** Returns which clients currently need no password if there are no `credentials`. */
export function getAnonymousAccess({
  anonymous = 'loopback',
  getAnonymous,
}: HttpSettings): Anonymous {
  return getAnonymous?.() ?? anonymous;
}

/**
 * A port that was opened to the network for Prometheus or task files must not let anonymous clients
 * run commands.
 */
function admits(anonymous: Anonymous, request: HttpRequest): boolean {
  return anonymous === 'all' || (anonymous === 'loopback' && isFromLoopback(request));
}

export function handleOrReject(handle: Handler, request: RoutedRequest, reply: HttpReply): void {
  try {
    handle(request, reply);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    reply(textResponse(400, error.message));
  }
}

/** Uses Mesos' realm names, but here a password is valid in all realms. */
function unauthorized(kind: ServerDeps['kind'], { path }: Route): HttpResponse {
  const changes =
    /^\/(api|teardown|(un)?reserve|\w+-volumes|quota|weights|maintenance|machine|logging)/;
  const access = changes.test(path) ? 'readwrite' : 'readonly';
  const realm = `mesos-${kind}-${path === '/api/v1/scheduler' ? 'scheduler' : access}`;
  return { ...statusResponse(401), headers: { 'WWW-Authenticate': `Basic realm="${realm}"` } };
}
