/**
 * The cluster's page as a master serves it, whether it leads or not. Files are open to all, and tell nothing of the
 * cluster but where its masters are. All else goes over two WebSockets, for those whom the master's HTTP door recognises:
 * `/web/link` (relay.ts) and `/web/live` (live.ts, the statecharts).
 */
import { createHmac } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { type WebSocket, WebSocketServer } from 'ws';
import type { HttpAnswer, HttpRequest, Logger, Timer } from '../../actors/ports/actor.ts';
import { textAnswer } from '../../actors/shared/http/answers.ts';
import { isLoopback } from '../../actors/shared/http/server.ts';
import { limits } from '../../protocol/core/limits.ts';
import { subjectsOf } from '../../protocol/nats/subjects.ts';
import { refusalOf } from '../../runtime/net/http/guard.ts';
import { endsOf } from '../../runtime/net/tcp-ends.ts';
import { linkPath, livePath, type Session, sandboxPath } from '../model/link-wire.ts';
import { refusedCode } from '../model/wire.ts';
import { pageBundles } from './bundles.ts';
import { headersOf, PageFiles, type ServedFile } from './files.ts';
import { Live, type LiveOptions } from './inspector/live.ts';
import { Masters } from './masters.ts';
import { Questions } from './questions.ts';
import { refuse } from './refuse.ts';
import { Relay } from './relay.ts';
import { sandboxAnswer } from './sandbox.ts';
import { type Door, greet, type Visitor } from './visitor.ts';

export interface MasterPageOptions extends LiveOptions {
  readonly log: Logger;
  readonly masterId: string;
  /** The system's: all masters have the same. */
  readonly secret: string;
}

export interface Upgrade {
  readonly request: IncomingMessage;
  readonly socket: Socket;
  readonly head: Buffer;
  /** What the port is called. */
  readonly names: readonly string[];
  readonly door: Door;
}

/** How often it is asked whether one who sees the statecharts still may. */
const RECHECK_MS = 5_000;
const STRANGERS_MAX = 32;

/** A browser opens a page; a health check or a script's loader asks otherwise. */
const isNavigation = ({ headers }: HttpRequest) => headers.get('accept')?.includes('text/html');

export class MasterPage {
  private readonly options: MasterPageOptions;
  private readonly files = new PageFiles();
  private readonly sockets = new WebSocketServer({
    noServer: true,
    maxPayload: limits.pageRequestBytes,
  });
  /** Those that have not been let in yet, the oldest first. */
  private readonly strangers = new Set<WebSocket>();
  private readonly questions: Questions;
  private readonly masters: Masters;
  private firstSearch: Promise<unknown> | undefined;
  /** While somebody looks at statecharts: their lease costs every process something. */
  private charts: { readonly live: Live; pages: number } | undefined;

  constructor(options: MasterPageOptions) {
    this.options = options;
    this.questions = new Questions(options);
    this.masters = new Masters({ ...options, questions: this.questions });
  }

  /** Of a GET. Addresses are the paths in the sources, so that imports hold for browser and compiler alike. */
  async answer(request: HttpRequest): Promise<HttpAnswer> {
    const { path, headers } = request;
    if (path === sandboxPath) return sandboxAnswer;
    const file = await this.fileAt(path);
    if (file === undefined) return textAnswer(404, `there is no ${path}`);
    const head = { contentType: file.type, headers: headersOf(file, await this.allowed(request)) };
    if (isNavigation(request)) this.searchAhead();
    return headers.get('if-none-match') === file.tag && path !== '/'
      ? { ...head, status: 304, body: '' }
      : { ...head, status: 200, body: file.body };
  }

  open({ request, socket, head, names, door }: Upgrade): void {
    const { host, origin } = request.headers;
    const url = new URL(request.url!, 'http://localhost');
    const hasPass = origin !== undefined && url.searchParams.get('pass') === this.passOf(origin);
    const refusal = refusalOf({ host, origin: hasPass ? undefined : origin }, names);
    if (refusal !== undefined) refuse(socket, '403 Forbidden', refusal);
    else if (url.pathname !== linkPath && url.pathname !== livePath)
      refuse(socket, '404 Not Found', `WebSockets are at ${linkPath} and ${livePath}`);
    else if (this.sockets.clients.size - this.strangers.size >= limits.pagesOpen)
      refuse(socket, '503 Service Unavailable', 'too many pages are open');
    else {
      const connection = endsOf(socket);
      const asked = { host: host!, origin, isNear: isLoopback(connection.peerAddress) };
      this.sockets.handleUpgrade(request, socket, head, (opened) => {
        this.awaitGreeting(opened);
        greet({ socket: opened, connection, door, clock: this.options.clock }, (visitor) => {
          this.strangers.delete(opened);
          if (url.pathname === livePath) this.showCharts(opened, visitor);
          else this.relay(opened, visitor, asked);
        });
      });
    }
  }

  close(): void {
    for (const socket of this.sockets.clients) socket.terminate();
  }

  /** The leader's first search reads all tasks: it can do that while the browser loads the page. */
  private searchAhead(): void {
    const subject = subjectsOf(this.options.cluster).task('search');
    this.firstSearch ??= this.questions.ask(subject, { limit: 0 }, RECHECK_MS);
  }

  /** A flood of those who say nothing displaces itself, as at the door (decision 41). */
  private awaitGreeting(socket: WebSocket): void {
    const { strangers } = this;
    strangers.add(socket);
    socket.once('close', () => strangers.delete(socket));
    if (strangers.size > STRANGERS_MAX) {
      const [oldest] = strangers;
      strangers.delete(oldest!);
      oldest!.terminate();
    }
  }

  private fileAt(path: string): Promise<ServedFile | undefined> {
    if (path === '/') return this.index();
    if (path === '/web/cluster/styles.css') return this.files.styles();
    return this.files.read(path.replace(/^\/web\//, '/'));
  }

  /** Without a bundle it names all of its modules at once: a browser would find them import by import. */
  private async index(): Promise<ServedFile | undefined> {
    const file = await this.files.read('/cluster/');
    if (file === undefined || '/cluster/main.ts' in pageBundles) return file;
    const links = (await this.files.list('cluster'))
      .filter((path) => path.endsWith('.ts'))
      .map((path) => `<link rel="modulepreload" href="/web${path}">`);
    const html = file.body.toString().replace('<!-- modules -->', links.join('\n'));
    return { ...file, body: Buffer.from(html) };
  }

  /** A page may connect to every machine that has a master, at any port: one more master may be started there. */
  private async allowed(request: HttpRequest) {
    if (!isNavigation(request)) return { frames: true };
    await this.masters.look();
    const host = request.headers.get('host') ?? 'localhost';
    const hosts = [host, ...this.masters.seenFrom(host, true).flatMap(({ hosts }) => hosts)];
    const names = new Set(hosts.map((each) => each.replace(/:\d+$/, '')));
    // A policy cannot name an address of IPv6.
    const plain = [...names].filter((name) => /^[a-z0-9.-]+$/i.test(name));
    return { frames: true, sockets: plain.map((name) => `ws://${name}:*`) };
  }

  private relay(
    socket: WebSocket,
    visitor: Visitor,
    asked: { readonly host: string; readonly origin?: string; readonly isNear: boolean },
  ): void {
    const { cluster, version, masterId, clock } = this.options;
    const session = async (): Promise<Session> => {
      await this.masters.look();
      return {
        cluster,
        version,
        masterId,
        owner: visitor.owner,
        nowMs: clock.wallMs(),
        submitSubject: subjectsOf(cluster, visitor.owner).task('submit'),
        masters: this.masters.seenFrom(asked.host, asked.isNear),
        pass: this.passOf(asked.origin ?? `http://${asked.host}`),
      };
    };
    new Relay({ ...this.options, socket, visitor, session, questions: this.questions }).start();
  }

  /** Only to one who may operate: the charts show everybody's tasks. */
  private showCharts(socket: WebSocket, visitor: Visitor): void {
    let timer: Timer | undefined;
    let isShown = false;
    const check = async () => {
      const may =
        (await visitor.isStillKnown()) && (await this.questions.mayOperate(visitor.owner));
      if (socket.readyState !== socket.OPEN) return;
      if (may === false) return socket.close(refusedCode, 'only operators may see the statecharts');
      // While no master leads nobody can say: who has seen them goes on, and it is then that they are of most use.
      if (may && !isShown) {
        isShown = true;
        this.charts ??= { live: new Live(this.options), pages: 0 };
        this.charts.pages += 1;
        this.charts.live.addPage(socket);
      }
      timer = this.options.clock.after(RECHECK_MS, () => void check());
    };
    socket.once('close', () => {
      timer?.cancel();
      if (!isShown || --this.charts!.pages > 0) return;
      const { live } = this.charts!;
      this.charts = undefined;
      // After its own handler of this event, which renews the lease.
      queueMicrotask(() => live.end());
    });
    void check();
  }

  /** Only a page that one of the masters has let in can have read it. It proves no person. */
  private passOf(origin: string): string {
    return createHmac('sha256', this.options.secret).update(`page ${origin}`).digest('base64url');
  }
}
