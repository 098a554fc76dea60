/**
 * The ZooKeeper gateway: serves ZooKeeper's wire protocol on one coord. Its clients use the same
 * tree, sessions, watches and ACLs as NATS clients.
 */

import type { Gss, Http, Ports, Tcp, TcpAddress, TcpConnection } from '#actors/ports/actor.ts';
import { answerProbe, PROBE_PATHS, type Probes } from '#actors/shared/http/probes.ts';
import type { MetricFamily } from '#actors/shared/prometheus.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import type { TreeEvent } from '#protocol/znodes/operations.ts';
import { mayNotify } from '../../znodes/model/acl.ts';
import type { WatchTable } from '../../znodes/model/contract.ts';
import { createWatchTable } from '../../znodes/sessions/watches.ts';
import type { ClientApi, SessionEnd } from '../client-api.ts';
import type { Quorum } from '../quorum.ts';
import { type HttpEndpoints, handleHttp } from './admin/http.ts';
import { findCommandRefusal } from './admin/private-commands.ts';
import type { GatewaySettings, HttpSettings } from './config/settings.ts';
import { ClientConnection } from './connection/connection.ts';
import { ConnectionThrottle } from './connection/connection-throttle.ts';
import { computeRequestLimit, RequestThrottler } from './connection/request-throttler.ts';
import { answerWord } from './four-letter-words/answer.ts';
import { isFourLetterWord } from './four-letter-words/names.ts';
import { SaslExchange } from './sasl/exchange.ts';
import { buildServerReport } from './server-report.ts';
import { GatewayCounters } from './stats/counters.ts';
import type { ServerReport } from './stats/report.ts';
import { RunningStats } from './stats/running-stats.ts';
import type { MemberInfo, ProcessInfo } from './stats/server-info.ts';
import { encodeText, type TextPieces } from './stats/text-output.ts';
import { eventTypes } from './wire/opcodes.ts';

export interface GatewayOptions extends Pick<Ports, 'clock' | 'log' | 'random'> {
  readonly tcp: Tcp;
  /** If absent, the admin and metrics endpoints are not served. */
  readonly http?: Http | undefined;
  readonly quorum: Quorum;
  readonly settings: GatewaySettings;
  readonly host: string;
  readonly port: number;
  readonly process: ProcessInfo;
  readonly memberInfo: () => MemberInfo;
  readonly probes: () => Probes;
  /** The consensus layer's metrics, which only Prometheus gets. */
  readonly metrics: () => readonly MetricFamily[];
  /** Absent unless Kerberos is configured. */
  readonly gss?: Gss | undefined;
  readonly systemDigest: SecretSource;
  /** User names and passwords for DIGEST-MD5, if configured. */
  readonly saslUsers?: ReadonlyMap<string, string> | undefined;
}

/** After this long without a leader, clients are disconnected so that they try another coord. */
const LEADERLESS_TIMEOUT_MS = 1500;
/**
 * One change can notify every connection, and each write to a socket costs a system call. More than
 * this in one turn (a batch of inputs) would delay heartbeats, so the rest waits for the next.
 */
const SOCKET_WRITES_PER_TURN = 512;

export class Gateway implements ClientApi {
  readonly watches: WatchTable;
  readonly connections = new Set<ClientConnection>();
  private readonly options: GatewayOptions;
  private readonly sessions = new Map<SessionId, ClientConnection>();
  private readonly byAddress = new Map<string, number>();
  /** The clock reading cached for this turn. */
  private turnTimeMs: number | undefined;
  private dirty: ClientConnection[] = [];
  private listeners: { close(): void }[] = [];
  private contactMs = 0;
  private startedMs = 0;
  private sessionlessCheckedMs = 0;
  private requestThrottler: RequestThrottler | undefined;
  private throttle: ConnectionThrottle | undefined;
  readonly latencyMs = new RunningStats();
  readonly responseBytes = new RunningStats();
  readonly counters = new GatewayCounters();
  received = 0;
  sent = 0;

  constructor(options: GatewayOptions) {
    this.options = options;
    this.watches = createWatchTable(
      (steps) => options.quorum.scheduler.runInBackground(steps),
      () => options.quorum.access.watchBytesMax,
    );
  }

  start(): void {
    const { host, port, clock } = this.options;
    this.contactMs = clock.monotonicMs();
    this.startedMs = this.contactMs;
    const { settings, random } = this.options;
    const max = computeRequestLimit(settings, this.options.memberInfo().members.length);
    this.requestThrottler = new RequestThrottler(max, () => this.outstanding);
    if (settings.connectionThrottle !== undefined)
      this.throttle = new ConnectionThrottle(settings.connectionThrottle, clock, random);
    const { admin, metrics, secure, clientPortListenBacklog: backlog } = this.options.settings;
    this.listen({ host, port, backlog, tls: secure?.isUnified === true ? 'offered' : undefined });
    if (secure?.port !== undefined)
      this.listen({ host: secure.address ?? host, port: secure.port, backlog, tls: 'needed' });
    if (admin !== undefined) this.serve(admin, admin.path, '/metrics');
    if (metrics !== undefined) this.serve(metrics, undefined, metrics.path);
  }

  /** Stops listening. Each connection closes once its requests are answered. */
  drain(): void {
    for (const listener of this.listeners.splice(0)) listener.close();
    for (const connection of [...this.connections]) connection.drain();
  }

  get isDrained(): boolean {
    return this.connections.size === 0;
  }

  stop(): void {
    this.closeAll();
  }

  /** Called once per turn. Sends buffered replies and resumes paused connections. */
  flush(): void {
    this.requestThrottler?.endTurn();
    this.turnTimeMs = undefined;
    if (this.dirty.length === 0) return;
    for (const connection of this.dirty) connection.endTurn();
    const nowMs = this.options.clock.monotonicMs();
    let [count, writes] = [0, 0];
    while (count < this.dirty.length && writes < SOCKET_WRITES_PER_TURN)
      if (this.dirty[count++]!.hasSendableOutput(nowMs)) writes += 1;
    // A slice that is used up makes the scheduler start another turn, in which we flush the rest.
    if (count < this.dirty.length) this.options.quorum.scheduler.endSlice();
    for (const connection of this.dirty.splice(0, count)) connection.flush(nowMs);
  }

  sweep(): void {
    const nowMs = this.options.clock.monotonicMs();
    const isInContact = this.options.quorum.isInContact();
    if (isInContact) this.contactMs = nowMs;
    // When the quorum is back, read-only clients must reconnect to get a real session. When it is
    // lost, the others must try another coord. In between, for `LEADERLESS_TIMEOUT_MS`, nobody is
    // disconnected, because an election is probably under way.
    if (isInContact || !this.isInQuorum())
      this.closeAll((each) => each.isReadOnly === isInContact && each.state !== 'handshaking');
    // If no majority has confirmed a session for a while, the leader may soon expire it. We
    // disconnect its client while it still has time to move the session to another coord.
    this.closeAll((each) => each.isLeaseExpiring(nowMs));
    this.closeSessionless(nowMs);
    this.counters.rotate(nowMs);
  }

  /** Closes connections that have not sent a ConnectRequest in time. */
  private closeSessionless(nowMs: number): void {
    const { sessionlessTimeoutMs } = this.options.settings;
    // The check visits every connection, so it runs only ten times per timeout.
    if (nowMs - this.sessionlessCheckedMs < sessionlessTimeoutMs / 10) return;
    this.sessionlessCheckedMs = nowMs;
    for (const connection of [...this.connections])
      if (
        connection.state === 'handshaking' &&
        nowMs - connection.acceptedMs > sessionlessTimeoutMs
      )
        connection.close();
  }

  notify(session: SessionId, event: TreeEvent, zxid: Zxid): void {
    const connection = this.sessions.get(session);
    if (connection !== undefined && mayNotify(event, connection.identities))
      connection.notify(eventTypes[event.type], event.path, zxid);
  }

  handleSessionEnd({ session, incarnation }: SessionEnd): void {
    const connection = this.sessions.get(session);
    // Every coord applies the end of every session, also of those whose clients are connected to
    // another coord or use NATS.
    if (connection === undefined || connection.incarnation > incarnation) return;
    this.forget(connection);
    // A connection that is closing its own session stays open for the reply.
    if (connection.state !== 'closing') connection.close();
  }

  /**
   * Watches may have missed events, so disconnect all clients. They re-register their watches when
   * they reconnect.
   */
  handleSnapshotInstalled(): void {
    this.closeAll();
  }

  private listen(address: TcpAddress): void {
    const { tcp, log } = this.options;
    this.listeners.push(
      tcp.listen(
        address,
        (connection) => this.accept(connection),
        (reason) => log.error('gateway cannot listen', { ...address, reason }),
      ),
    );
  }

  /** Failure to listen is only a warning: the gateway works without its HTTP endpoints. */
  private serve(
    { address, port }: HttpSettings,
    commandUrl: string | undefined,
    metricsUrl: string,
  ): void {
    const { http, log, settings } = this.options;
    if (http === undefined) return;
    const host = address ?? this.options.host;
    const endpoints: HttpEndpoints = {
      commandUrl,
      metricsUrl,
      metrics: this.options.metrics,
      report: () => this.report(),
      reset: (counters) =>
        counters === 'statistics' ? this.resetStatistics() : this.resetConnections(),
    };
    this.listeners.push(
      http.listen(
        { host, port },
        (request, reply) => {
          if (PROBE_PATHS.includes(request.path))
            return answerProbe(request.path, this.options.probes(), reply);
          const findRefusal = (name: string) =>
            findCommandRefusal(name, request.connection, settings);
          const { pieces, ...head } = handleHttp(request, { ...endpoints, findRefusal });
          encodeText(pieces, this.options.quorum.scheduler, (body) => reply({ ...head, body }));
        },
        (reason) => log.warn('cannot serve admin or metrics endpoint', { host, port, reason }),
      ),
    );
  }

  private accept(tcp: TcpConnection): ClientConnection {
    const { quorum, settings, random, log, clock, gss, saslUsers: users } = this.options;
    const connection = new ClientConnection({
      tcp,
      quorum,
      settings,
      random,
      clock,
      log,
      watches: this.watches,
      handleFourLetterWord: (word) => this.handleFourLetterWord(word, tcp),
      onRequest: () => {
        this.received += 1;
        this.requestThrottler?.recordRequest();
      },
      hasCapacity: () => this.requestThrottler?.hasCapacity() ?? true,
      onAuthFailed: () => {
        this.counters.authFailed += 1;
      },
      admits: (isRenewal) => this.admits(isRenewal),
      onFlush: (bytes) => this.responseBytes.add(bytes),
      turnTimeMs: () => (this.turnTimeMs ??= this.options.clock.monotonicMs()),
      onAnswered: (latencyMs, isWrite) => {
        this.sent += 1;
        this.latencyMs.add(latencyMs);
        this.counters.recordReply(latencyMs, isWrite);
      },
      systemDigest: this.options.systemDigest,
      beginSasl: () => new SaslExchange({ settings, users, gss, random }),
      onDirty: (each) => this.dirty.push(each),
      onSessionEstablished: (each) => this.sessions.set(each.session, each),
      onClosed: (each) => this.handleClosed(each),
    });
    const { remoteAddress } = tcp;
    const fromAddress = (this.byAddress.get(remoteAddress) ?? 0) + 1;
    this.byAddress.set(remoteAddress, fromAddress);
    this.connections.add(connection);
    const { maxClientConnections, maxConnections } = settings;
    const isRejected =
      (maxClientConnections > 0 && fromAddress > maxClientConnections) ||
      (maxConnections > 0 && this.connections.size > maxConnections) ||
      !this.isServing();
    if (isRejected) {
      this.counters.connectionsRejected += 1;
      connection.abort();
    }
    return connection;
  }

  private admits(isRenewal: boolean): boolean {
    this.counters.sessionsRequested += 1;
    const isAdmitted = this.throttle?.admits(isRenewal) ?? true;
    if (!isAdmitted) this.counters.sessionsDropped += 1;
    return isAdmitted;
  }

  /** Number of unanswered requests on all connections. */
  get outstanding(): number {
    let sum = 0;
    for (const connection of this.connections) sum += connection.outstanding;
    return sum;
  }

  /** Builds the report behind the four-letter words, admin commands and metrics. */
  report(): ServerReport {
    const { quorum, memberInfo, process, settings, host, port, clock } = this.options;
    return buildServerReport({
      gateway: this,
      member: quorum.member,
      memberInfo: memberInfo(),
      process,
      settings,
      host,
      port,
      clock,
      state: quorum.state(),
      isServing: this.isServing(),
      startedMs: this.startedMs,
    });
  }

  private handleFourLetterWord(word: string, { ends }: TcpConnection): TextPieces | undefined {
    if (!isFourLetterWord(word)) return undefined;
    const refusal = findCommandRefusal(word, ends, this.options.settings);
    if (refusal !== undefined) return [`${refusal}\n`];
    const { fourLetterWords } = this.options.settings;
    const answer = answerWord(word, fourLetterWords, this.report());
    if (word === 'srst' && fourLetterWords.includes(word)) this.resetStatistics();
    if (word === 'crst' && fourLetterWords.includes(word)) this.resetConnections();
    return answer;
  }

  private resetStatistics(): void {
    this.latencyMs.reset();
    this.responseBytes.reset();
    this.received = 0;
    this.sent = 0;
  }

  private resetConnections(): void {
    for (const connection of this.connections) connection.statistics.reset();
  }

  private isInQuorum(): boolean {
    return this.options.clock.monotonicMs() - this.contactMs <= LEADERLESS_TIMEOUT_MS;
  }

  private isServing(): boolean {
    return this.options.settings.readOnlyModeEnabled || this.isInQuorum();
  }

  private handleClosed(connection: ClientConnection): void {
    this.connections.delete(connection);
    const { remoteAddress } = connection.options.tcp;
    const left = (this.byAddress.get(remoteAddress) ?? 1) - 1;
    if (left === 0) this.byAddress.delete(remoteAddress);
    else this.byAddress.set(remoteAddress, left);
    this.forget(connection);
  }

  private forget(connection: ClientConnection): void {
    // The client may have reconnected to this coord. The session and its watches then belong to the
    // new connection, and must survive the close of the old one.
    if (this.sessions.get(connection.session) !== connection) return;
    this.sessions.delete(connection.session);
    this.watches.removeSession(connection.session);
  }

  private closeAll(predicate: (connection: ClientConnection) => boolean = () => true): void {
    for (const connection of [...this.connections]) if (predicate(connection)) connection.close();
  }
}
