/** A master's door for the frameworks and tools of Mesos: its routes, and the way to the leader. */

import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type { CoordClient, LeaderWatch } from '../../../client/contract.ts';
import { watchLeader } from '../../../client/watches/leader-watch.ts';
import type { Http, HttpAnswer, HttpReply } from '../../../ports/actor.ts';
import { redirectTo, textAnswer } from '../../../shared/http/answers.ts';
import type { Route, RoutedRequest } from '../../../shared/http/routes.ts';
import {
  comesOverLoopback,
  type HttpSettings,
  isLoopback,
  serveHttp,
} from '../../../shared/http/server.ts';
import type { MetricFamily } from '../../../shared/prometheus.ts';
import { addressIn, type MasterAddress } from '../../leadership/master-info.ts';
import type { LeaderPart, MasterContext } from './contract.ts';
import { ownRoutes } from './endpoints/reads.ts';
import { Lobby } from './lobby.ts';
import { MasterLogins } from './logins.ts';
import { operatorPart } from './operator/part.ts';
import { schedulerApi } from './scheduler/door.ts';
import { TermDoor } from './term-door.ts';

const leaderParts: readonly LeaderPart[] = [schedulerApi, operatorPart];

export interface HttpDoorDeps extends MasterContext {
  readonly http: Http;
  readonly settings: HttpSettings;
  readonly metrics: () => Iterable<MetricFamily>;
}

export class HttpDoor {
  private readonly context: MasterContext;
  private readonly server: { close(): void };
  private readonly lobby: Lobby;
  private readonly logins: MasterLogins;
  private termDoor: TermDoor | undefined;
  private leaderWatch: LeaderWatch | undefined;
  private leader: MasterAddress | undefined;
  private isLeaving = false;

  constructor({ http, settings, metrics, ...context }: HttpDoorDeps) {
    this.context = context;
    this.lobby = new Lobby(context.ports.clock);
    const routes: Route[] = [
      {
        path: '/redirect',
        isExact: true,
        isOpen: true,
        handle: (request, reply) => reply(this.redirect(request, '')),
      },
      ...ownRoutes(context, (owner) => this.logins.isOperator(owner)),
      ...leaderParts.flatMap((part) =>
        part.paths.map((path): Route => ({ path, handle: this.receive.bind(this, part) })),
      ),
    ];
    const { hostname } = context.options;
    const { log } = context.ports;
    const logins = new MasterLogins(context.ports.clock, context.options.digest);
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
    });
  }

  /** For each session again. */
  followLeader(client: CoordClient): void {
    this.forgetLeader();
    this.logins.follow(client);
    const place = { parent: treePaths.masters, prefix: treePaths.masterPrefix };
    this.leaderWatch = watchLeader(client, place, (leader) => {
      this.leader = leader && addressIn(leader.data);
    });
  }

  forgetLeader(): void {
    this.logins.stop();
    this.leaderWatch?.stop();
    this.leaderWatch = undefined;
    this.leader = undefined;
  }

  /** Before the term ends its turn. The master's tick sees to it that there are turns. */
  endTurn(): void {
    this.lobby.letOut(() => this.isAboutToServe);
  }

  endTerm(): void {
    this.termDoor?.end();
    this.termDoor = undefined;
  }

  /** Takes nothing new for good. */
  leave(): void {
    this.isLeaving = true;
  }

  /** Everything that it has taken is answered. */
  get isIdle(): boolean {
    return this.termDoor?.isIdle ?? true;
  }

  close(): void {
    this.forgetLeader();
    this.server.close();
  }

  private get isAboutToServe(): boolean {
    return this.isNamedLeader && !this.isLeaving && this.context.servingTerm() === undefined;
  }

  /** Also by the znode of a former run at this address: a redirect would lead in a circle. */
  private get isNamedLeader(): boolean {
    return this.isOnThisMachine(this.leader) && this.leader?.port === this.context.options.port;
  }

  private receive(part: LeaderPart, request: RoutedRequest, reply: HttpReply): void {
    const goOn = () => this.toLeader(part, request, reply);
    if (this.isAboutToServe || !this.lobby.isEmpty) this.lobby.add(request, goOn);
    else goOn();
  }

  private toLeader(part: LeaderPart, request: RoutedRequest, reply: HttpReply): void {
    const term = this.context.servingTerm();
    if (this.isLeaving) reply(textAnswer(503, 'Master is stopping: ask another one'));
    else if (term !== undefined) {
      this.termDoor ??= new TermDoor({ ...this.context, term });
      this.termDoor.receive(part, request, reply);
    } else if (this.isNamedLeader) reply(textAnswer(503, 'Master has not finished recovery'));
    else reply(this.redirect(request, targetOf(request)));
  }

  private redirect(request: RoutedRequest, target: string): HttpAnswer {
    const leader = this.context.servingTerm() === undefined ? this.leader : this.context.options;
    if (leader === undefined) return textAnswer(503, 'No leader elected');
    return redirectTo(`//${this.nameOf(leader, request)}:${leader.port}${target}`);
  }

  /** The one that the client has used, where that leads there too: clients keep their password only for that name. */
  private nameOf(leader: MasterAddress, request: RoutedRequest): string {
    const asked = request.headers.get('host')?.replace(/:\d+$/, '') ?? '';
    // As with docker-compose.yml: each master's port is published on the client's machine.
    const isPublished =
      isLoopback(asked) && !comesOverLoopback(request) && leader.port !== this.context.options.port;
    if (asked !== '' && (isPublished || this.isOnThisMachine(leader))) return asked;
    return leader.hostname.includes(':') ? `[${leader.hostname}]` : encodeURI(leader.hostname);
  }

  private isOnThisMachine(master: MasterAddress | undefined): boolean {
    const { hostname, ip } = this.context.options;
    return master?.hostname === hostname && master.ip === ip;
  }
}

function targetOf({ path, query }: RoutedRequest): string {
  const encoded = path.split('/').map(encodeURIComponent).join('/');
  return query.size === 0 ? encoded : `${encoded}?${new URLSearchParams([...query])}`;
}
