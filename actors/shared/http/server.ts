/** The HTTP port of a master or an agent: finds the route of each request, and says who asks. */

import { claimedOwnerOf } from '../../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Http, HttpAnswer, HttpReply, HttpRequest, Logger } from '../../ports/actor.ts';
import type { MetricFamily } from '../prometheus.ts';
import { statusAnswer, textAnswer } from './answers.ts';
import { withCommonRoutes } from './common-routes.ts';
import { type Credential, loginIn, Passwords } from './passwords.ts';
import { type Handler, type Route, type RoutedRequest, Routes } from './routes.ts';

export interface HttpSettings {
  readonly host: string;
  readonly port: number;
  /** Another address of loopback on which it listens, since the machine's name leads there. */
  readonly hostOfName?: string | undefined;
  /** By which others ask for it, beside the machine's own. */
  readonly names?: readonly string[] | undefined;
  /** Given, all but the open routes need one of them. */
  readonly credentials?: readonly Credential[] | undefined;
  /** Who gets in where there are no credentials; `loopback` without it. */
  readonly anonymous?: Anonymous | undefined;
  /** The same, where it changes while the process runs. */
  readonly anonymousNow?: (() => Anonymous) | undefined;
}
type Anonymous = 'loopback' | 'all' | 'none';

/** The users of the cluster. */
export interface HttpLogins {
  /**
   * Tells, now or later, whose rights somebody has; nothing where he is to be refused. Without a password he has shown
   * that of the credentials file: he is the user of his name where there is one, and else `local`.
   */
  ownerOf(name: string, password: string | undefined, done: (owner?: string) => void): void;
}

export interface ServerDeps {
  readonly kind: 'master' | 'agent';
  readonly http: Http;
  readonly settings: HttpSettings;
  /** By which others find this machine. */
  readonly hostname: string;
  readonly log: Logger;
  readonly routes: readonly Route[];
  readonly logins?: HttpLogins;
  readonly metrics: () => Iterable<MetricFamily>;
}

/** No user can have this name. */
const NOBODY = '';
const ASKS_FOR_PASSWORD =
  'Give your name and password (curl -u NAME:PASSWORD): "mesozoo whoami --credentials" shows them';

const processNames = { master: 'master', agent: 'slave(1)' } as const;

/** Where the port is taken HTTP is missed, and nothing else: the service on NATS goes on. */
export function serveHttp(deps: ServerDeps): { close(): void } {
  const { kind, http, hostname, log, metrics } = deps;
  const { settings, logins } = deps;
  const { host, hostOfName = host, port, names = [], credentials } = settings;
  const routes = new Routes(processNames[kind], withCommonRoutes(kind, deps.routes, metrics));
  const passwords = credentials && new Passwords(credentials);
  const receive = (request: HttpRequest, reply: HttpReply) => {
    const route = routes.find(request.path);
    if (route === undefined) return reply(statusAnswer(404));
    const admit = (principal: string | undefined, owner: string | undefined) =>
      owner === undefined
        ? reply(unauthorized(kind, route))
        : handleOrRefuse(route.handle, { ...request, route: route.path, principal, owner }, reply);
    const authorization = request.headers.get('authorization');
    const principal = passwords?.principalOf(authorization);
    if (route.isOpen) return admit(principal, NOBODY);
    if (principal !== undefined) {
      if (logins === undefined) return admit(principal, LOCAL_USER);
      return logins.ownerOf(principal, undefined, (owner) => admit(principal, owner));
    }
    // A user's password that is wrong is not overlooked, as others are: he would go on as `local`.
    const login = loginIn(authorization);
    const claimed = login && claimedOwnerOf(login);
    if (logins !== undefined && claimed !== undefined)
      return logins.ownerOf(claimed, login?.password, (owner) => admit(claimed, owner));
    if (passwords !== undefined) return reply(unauthorized(kind, route));
    const anonymous = anonymousOf(settings);
    if (admits(anonymous, request)) return admit(undefined, LOCAL_USER);
    if (route.path === '/metrics') return admit(undefined, NOBODY);
    if (logins !== undefined && anonymous === 'none')
      return reply({ ...unauthorized(kind, route), ...textAnswer(401, ASKS_FOR_PASSWORD) });
    reply(
      textAnswer(
        403,
        `This ${kind} has no passwords, and does not let you in without one: start it with --credentials FILE, or with --http-anonymous all`,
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
  const listeners = [...new Set([host, hostOfName])].map((each) =>
    http.listen({ ...address, host: each }, receive, (reason) =>
      log.warn('pages cannot be served', { host: each, port, reason }),
    ),
  );
  return {
    close() {
      for (const listener of listeners) listener.close();
    },
  };
}

/** Of an address, or of a name as it stands in a URL. */
export function isLoopback(host: string): boolean {
  return /^(127(\.\d+){3}|\[?::1\]?|localhost)$/.test(host);
}

export function comesOverLoopback({ connection }: HttpRequest): boolean {
  return connection === undefined || isLoopback(connection.peerAddress);
}

/** Who gets in without a password at this moment, where no `credentials` are set. */
export function anonymousOf({ anonymous = 'loopback', anonymousNow }: HttpSettings): Anonymous {
  return anonymousNow?.() ?? anonymous;
}

/** A port that was opened to the network for Prometheus, or for the files of tasks, must not run commands for all. */
function admits(anonymous: Anonymous, request: HttpRequest): boolean {
  return anonymous === 'all' || (anonymous === 'loopback' && comesOverLoopback(request));
}

export function handleOrRefuse(handle: Handler, request: RoutedRequest, reply: HttpReply): void {
  try {
    handle(request, reply);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    reply(textAnswer(400, error.message));
  }
}

/** The realms are Mesos'; here a password holds in all of them. */
function unauthorized(kind: ServerDeps['kind'], { path }: Route): HttpAnswer {
  const changes =
    /^\/(api|teardown|(un)?reserve|\w+-volumes|quota|weights|maintenance|machine|logging)/;
  const access = changes.test(path) ? 'readwrite' : 'readonly';
  const realm = `mesos-${kind}-${path === '/api/v1/scheduler' ? 'scheduler' : access}`;
  return { ...statusAnswer(401), headers: { 'WWW-Authenticate': `Basic realm="${realm}"` } };
}
