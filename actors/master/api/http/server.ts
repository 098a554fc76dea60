/**
 * The master's Mesos-compatible HTTP server: registers the routes, and redirects to the leader
 * where necessary.
 */

import type { CoordClient, LeaderWatch } from '#actors/client/contract.ts';
import { watchLeader } from '#actors/client/recipes/election.ts';
import type { Http, HttpReply, HttpResponse } from '#actors/ports/actor.ts';
import { CoordStatusCollector } from '#actors/shared/coord-status.ts';
import { redirectTo, textResponse } from '#actors/shared/http/responses.ts';
import type { Route, RoutedRequest } from '#actors/shared/http/routes.ts';
import {
  type HttpSettings,
  isFromLoopback,
  isLoopback,
  serveHttp,
} from '#actors/shared/http/server.ts';
import type { MetricFamily } from '#actors/shared/prometheus.ts';
import { assessHealth, type HealthProblem } from '#protocol/cluster/health.ts';
import { isMuted } from '#protocol/cluster/problems.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { decodeMasterAddress, type MasterAddress } from '../../config/master-info.ts';
import type { LeaderRoutes, MasterContext } from './core/context.ts';
import { prometheusDiscovery } from './endpoints/prometheus-discovery.ts';
import { createLocalRoutes } from './endpoints/reads.ts';
import { LeaderDispatcher } from './leader-dispatcher.ts';
import { MasterAuthenticator } from './logins.ts';
import { operatorRoutes } from './operator-routes.ts';
import { PendingRequestQueue } from './pending-requests.ts';
import { schedulerApi } from './scheduler/api.ts';

const leaderRoutes: readonly LeaderRoutes[] = [schedulerApi, operatorRoutes, prometheusDiscovery];

/** How long `/health` waits for a coord. Probes commonly time out after a second. */
const COORD_TIMEOUT_MS = 500;

export interface MasterHttpServerDeps extends MasterContext {
  readonly http: Http;
  readonly settings: HttpSettings;
  readonly metrics: () => Iterable<MetricFamily>;
  /** Whether a majority has recently confirmed this master's session. */
  readonly hasQuorum: () => boolean;
}

export class MasterHttpServer {
  private readonly context: MasterContext;
  private readonly server: { close(): void };
  private readonly pendingRequests: PendingRequestQueue;
  private readonly logins: MasterAuthenticator;
  private dispatcher: LeaderDispatcher | undefined;
  private leaderWatch: LeaderWatch | undefined;
  /** Undefined during an election, and while we have no session to watch it with. */
  private leader: MasterAddress | undefined;
  private coords: CoordStatusCollector | undefined;
  private isLeaving = false;

  constructor({ http, settings, metrics, hasQuorum, ...context }: MasterHttpServerDeps) {
    this.context = context;
    this.pendingRequests = new PendingRequestQueue(context.ports.clock, () => this.isAboutToServe);
    const routes: Route[] = [
      {
        path: '/redirect',
        isExact: true,
        isOpen: true,
        handle: (request, reply) => reply(this.redirect(request, '')),
      },
      ...createLocalRoutes(context, (owner) => this.logins.isOperator(owner)),
      ...leaderRoutes.flatMap((group) =>
        group.paths.map((path): Route => ({ path, handle: this.receive.bind(this, group) })),
      ),
    ];
    const { hostname } = context.options;
    const { log } = context.ports;
    const logins = new MasterAuthenticator(context.ports.clock, context.options.digest);
    this.logins = logins;
    this.server = serveHttp({
      kind: 'master',
      http,
      settings,
      hostname,
      log,
      routes,
      logins,
      metrics,
      probes: {
        findOutage: () => {
          if (!hasQuorum()) return 'NO_QUORUM';
          return this.canServeOrRedirect ? undefined : 'NO_MASTER';
        },
        findProblems: (done) => this.findProblems(hasQuorum, done),
      },
    });
  }

  /** Called for each new coord session. */
  followLeader(client: CoordClient): void {
    this.forgetLeader();
    this.logins.follow(client);
    const election = { parent: treePaths.masters, prefix: treePaths.masterPrefix };
    this.leaderWatch = watchLeader(client, election, (leader) => {
      this.leader = leader && decodeMasterAddress(leader.data);
    });
  }

  forgetLeader(): void {
    this.logins.stop();
    this.leaderWatch?.stop();
    this.leaderWatch = undefined;
    this.leader = undefined;
  }

  /**
   * Called before the leadership ends its turn. The master's tick guarantees that turns keep
   * happening.
   */
  endTurn(): void {
    this.pendingRequests.release();
  }

  endLeadership(): void {
    this.dispatcher?.end();
    this.dispatcher = undefined;
  }

  /** Stops accepting requests, for shutdown. */
  leave(): void {
    this.isLeaving = true;
  }

  /** True when every accepted request has been answered. */
  get isIdle(): boolean {
    return this.dispatcher?.isIdle ?? true;
  }

  close(): void {
    this.forgetLeader();
    this.coords?.end();
    this.server.close();
  }

  private get canServeOrRedirect(): boolean {
    const canRedirect = this.leader !== undefined && !this.isNamedLeader;
    return !this.isLeaving && (canRedirect || this.context.servingLeadership() !== undefined);
  }

  private findProblems(
    hasQuorum: () => boolean,
    done: (problems: readonly HealthProblem[]) => void,
  ): void {
    const { ports, options, servingLeadership } = this.context;
    const subjects = createSubjects(options.cluster);
    this.coords ??= new CoordStatusCollector(
      { ...ports, subjects, gatherMs: COORD_TIMEOUT_MS, endsEarly: true },
      'health',
    );
    this.coords.query((coords) => {
      // A standby knows only what the coords say.
      const state = { problems: servingLeadership()?.kernel.problems.list() ?? [] };
      const { problems } = assessHealth({ coords, hasQuorum: hasQuorum(), state });
      // The response is stable: it is empty for a healthy cluster, and ignores the users' services.
      const failures = problems.filter((one) => one.severity !== 'warning' && !isMuted(one));
      done(failures.filter(({ code }) => code !== 'SERVICE_DEGRADED'));
    });
  }

  /**
   * We have won the election, but cannot serve yet, for example during recovery. Requests then wait
   * for a while, because a redirect would lead back to us.
   */
  private get isAboutToServe(): boolean {
    return this.isNamedLeader && !this.isLeaving && this.context.servingLeadership() === undefined;
  }

  /**
   * Also true for the stale election znode of an earlier process at this address, where a redirect
   * would loop.
   */
  private get isNamedLeader(): boolean {
    return this.isOnThisHost(this.leader) && this.leader?.port === this.context.options.port;
  }

  private receive(group: LeaderRoutes, request: RoutedRequest, reply: HttpReply): void {
    this.pendingRequests.add(request, () => this.dispatchOrRedirect(group, request, reply));
  }

  private dispatchOrRedirect(group: LeaderRoutes, request: RoutedRequest, reply: HttpReply): void {
    const leadership = this.context.servingLeadership();
    if (this.isLeaving) reply(textResponse(503, 'Master is stopping: use another master'));
    else if (leadership !== undefined) {
      this.dispatcher ??= new LeaderDispatcher({
        ...this.context,
        ports: leadership.ports,
        leadership,
      });
      this.dispatcher.receive(group, request, reply);
    } else if (this.isNamedLeader) reply(textResponse(503, 'Master has not finished recovery'));
    else reply(this.redirect(request, formatTarget(request)));
  }

  private redirect(request: RoutedRequest, target: string): HttpResponse {
    const leader =
      this.context.servingLeadership() === undefined ? this.leader : this.context.options;
    if (leader === undefined) return textResponse(503, 'No leader elected');
    // Mesos sends no scheme, and some clients rely on that. It is added only where plaintext would fail.
    const needsTls = leader.requiresTls && !request.isEncrypted && !this.isOnThisHost(leader);
    const scheme = needsTls ? 'https:' : '';
    return redirectTo(`${scheme}//${this.chooseHostName(leader, request)}:${leader.port}${target}`);
  }

  /**
   * Prefers the host name that the client used, if it also reaches the leader: clients send their
   * password only to that name.
   */
  private chooseHostName(leader: MasterAddress, request: RoutedRequest): string {
    const requestedHost = request.headers.get('host')?.replace(/:\d+$/, '') ?? '';
    // As in docker-compose.yml, where each master's port is published on the client's host.
    const isPublished =
      isLoopback(requestedHost) &&
      !isFromLoopback(request) &&
      leader.port !== this.context.options.port;
    if (requestedHost !== '' && (isPublished || this.isOnThisHost(leader))) return requestedHost;
    return leader.hostname.includes(':') ? `[${leader.hostname}]` : encodeURI(leader.hostname);
  }

  private isOnThisHost(master: MasterAddress | undefined): boolean {
    const { hostname, ip } = this.context.options;
    return master?.hostname === hostname && master.ip === ip;
  }
}

function formatTarget({ path, query }: RoutedRequest): string {
  const encoded = path.split('/').map(encodeURIComponent).join('/');
  return query.size === 0 ? encoded : `${encoded}?${new URLSearchParams([...query])}`;
}
