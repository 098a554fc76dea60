/** A client of either API that sends random requests, closes its session, and changes its coord. */

import { CachedTree } from '#actors/client/recipes/cached-tree.ts';
import type { Actor } from '#actors/ports/actor.ts';
import type { Api, Reply, Request } from '../../records/znode-history.ts';
import type { ApiSession, SessionOptions } from './api-session.ts';
import { NatsSession } from './nats-session.ts';
import {
  create,
  QUEUE,
  REGISTER,
  type RequestKind,
  RequestSource,
  ROOT,
  SUBTREE,
  write,
} from './requests.ts';
import { ZookeeperSession } from './zookeeper-session.ts';

export type Action = RequestKind | 'close' | 'closeFromOutside' | 'disconnect';

export interface Load {
  readonly weights: Readonly<Record<Action, number>>;
  readonly paths: readonly string[];
  /** The longest pause between two bursts of pipelined requests, and the longest burst. */
  readonly thinkMsMax: number;
  readonly burstMax: number;
  /** Whether NATS clients also open a stream of sessions that soon expire. */
  readonly abandonsSessions: boolean;
}

export interface ZnodeClientOptions extends SessionOptions, Load {
  readonly api: Api;
  readonly isIssuing: () => boolean;
}

/** A new session starts with a burst, so that even an idle client has watches and ephemerals. */
const FIRST_BURST = 10;
const OUTSTANDING_MAX = 24;

export class ZnodeClient implements Actor {
  readonly session: ApiSession;
  outstanding = 0;
  /** The final write has succeeded. */
  probed = false;
  private readonly options: ZnodeClientOptions;
  private readonly requests: RequestSource;
  private cache: CachedTree | undefined;
  private lastSession = '';

  constructor(options: ZnodeClientOptions) {
    this.options = options;
    this.requests = new RequestSource(options, options.api, options.paths);
    this.session =
      options.api === 'nats' ? new NatsSession(options) : new ZookeeperSession(options);
  }

  start(): void {
    const { random, isIssuing } = this.options;
    // Like most applications, most clients set a watch again when it has fired.
    const renewChance = random.pick([0, 0.9, 1]);
    this.session.watcher = (event) => {
      if (typeof event === 'string' || !isIssuing() || !this.session.isReady) return;
      const kind = event.type === 'childrenChanged' ? 'children' : 'exists';
      if (random.chance(renewChance) && !event.path.startsWith(`${QUEUE}/`))
        this.send({ kind, path: event.path, watch: true });
    };
    this.session.start();
    this.issueLater();
    if (this.options.abandonsSessions) this.abandonSessions();
  }

  endTurn(): void {
    const { history, isReady } = this.session;
    if (!isReady || history.id === '' || history.id === this.lastSession) return;
    this.lastSession = history.id;
    this.options.ports.clock.after(0, () => {
      this.startCache();
      this.issue(FIRST_BURST);
    });
  }

  stop(done: () => void): void {
    done();
  }

  /** Issues a final write, which must succeed without faults. All due events must precede its reply. */
  probe(): void {
    if (this.probed || this.outstanding > 0 || !this.session.isReady) return;
    this.createFixedNodes();
    this.send(write(this.requests.set(REGISTER)), ({ error }) => {
      this.probed = error === undefined;
    });
    for (const path of [QUEUE, ...this.options.paths]) this.send({ kind: 'get', path });
  }

  get hasStaleCache(): boolean {
    if (this.cache === undefined) return false;
    const cached = this.cache.all().map(({ path, stat }) => `${path} ${stat.mzxid}`);
    const actual = this.options.tree
      .listSubtree(SUBTREE, Infinity)
      .map(({ path, node }) => `${path} ${node.mzxid}`);
    return String(cached.sort()) !== String(actual.sort());
  }

  private abandonSessions(): void {
    const { ports, random, isIssuing } = this.options;
    if (!(this.session instanceof NatsSession) || !isIssuing()) return;
    this.session.openAbandoned();
    ports.clock.after(random.between(0, 200), () => this.abandonSessions());
  }

  private startCache(): void {
    const { session, options } = this;
    if (session instanceof NatsSession && session.isReady && options.random.chance(0.25))
      this.cache ??= new CachedTree(session.client, { path: SUBTREE }, () => undefined);
  }

  private createFixedNodes(): void {
    if (this.options.tree.model.nodes.has(ROOT)) return;
    this.send(
      write({ kind: 'multi', operations: [ROOT, REGISTER, QUEUE].map((path) => create(path)) }),
    );
  }

  private issueLater(): void {
    const { ports, random, thinkMsMax, burstMax } = this.options;
    ports.clock.after(random.between(2, thinkMsMax), () => {
      this.issue(random.integer(1, burstMax));
      this.issueLater();
    });
  }

  private issue(count: number): void {
    const { random, weights, isIssuing, ports } = this.options;
    if (!isIssuing() || !this.session.isReady || this.outstanding >= OUTSTANDING_MAX) return;
    this.createFixedNodes();
    for (let left = count; left > 0 && this.session.isReady; left--) {
      const action = random.weighted(weights) ?? 'set';
      if (action === 'close') this.close();
      else if (action === 'closeFromOutside') this.closeFromOutside();
      // The delay lets the requests of the same burst get under way.
      else if (action === 'disconnect')
        ports.clock.after(random.between(0, 10), () => this.session.disconnect());
      else this.send(this.requests.draw(action));
    }
  }

  private close(): void {
    this.cache?.stop();
    this.cache = undefined;
    this.session.close();
  }

  private closeFromOutside(): void {
    const { session, options } = this;
    if (session instanceof NatsSession)
      options.ports.clock.after(options.random.between(0, 100), () => session.closeFromOutside());
  }

  private send(request: Request, done?: (reply: Reply) => void): void {
    this.outstanding++;
    this.session.send(request, (reply) => {
      this.outstanding--;
      done?.(reply);
    });
  }
}
