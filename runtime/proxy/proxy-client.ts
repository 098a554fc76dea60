/**
 * Implements the ServiceProxy port. While a service exists, it stays connected to the host's proxy
 * process, and starts one if none is running.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Logger } from '#actors/ports/actor.ts';
import {
  type Catalog,
  EMPTY_CATALOG,
  EMPTY_REPORT,
  mergeCatalogs,
  type ProxyStatus,
  type ServiceProxy,
} from '#actors/ports/service-proxy.ts';
import type { ProxyMetrics } from '#protocol/services/catalog.ts';
import { raisePriority } from '../basics/cpu-priority.ts';
import { spawnWithLog } from '../basics/log-file.ts';
import { getProgramArgs } from '../process/programs.ts';
import {
  type ContainerAddresses,
  type ControlRequest,
  connectToProxy,
  HEARTBEAT_MS,
  isMetricsMessage,
  isProxyStatus,
  killProxy,
  type ProxySettings,
  proxyFiles,
  readCatalog,
  receiveMessages,
  sendMessage,
} from './control.ts';

const RECONNECT_MS = 25;
/** The time between two starts grows by this much until a proxy responds. */
const START_BACKOFF_MS = 1000;
const START_BACKOFF_MAX_MS = 30_000;
const MISSED_HEARTBEATS_MAX = 20;
/**
 * Fixes the size of V8's young generation. V8 would shrink it in a quiet moment, and then collect
 * garbage every hundred requests of the next burst.
 */
const FIXED_YOUNG_GENERATION = ['--min-semi-space-size=8', '--max-semi-space-size=8'];

export class ProxyClient implements ServiceProxy {
  /** At most a second old. Of the agents that share a proxy, only one gets them. */
  metrics: readonly ProxyMetrics[] = [];
  private readonly directory: string;
  private settings: ProxySettings;
  private readonly log: Logger;
  private catalog = EMPTY_CATALOG;
  private onStatus: ((status: ProxyStatus) => void) | undefined;
  private socket: Socket | undefined;
  /**
   * The proxy that we have started, until it exits. While it is still opening its control socket,
   * we cannot connect, and must not start another.
   */
  private child: ChildProcess | undefined;
  private loggedErrors = EMPTY_REPORT.errors;
  /** Monotonic time. */
  private startedAtMs = 0;
  private backoffMs = 0;
  private isSupervising = false;
  private isClosed = false;

  /** Starts the proxy at once if `directory` has a catalog with services. */
  constructor(directory: string, settings: ProxySettings, log: Logger) {
    this.directory = directory;
    this.settings = settings;
    this.log = log;
    void this.supervise();
  }

  watch(onStatus: (status: ProxyStatus) => void): void {
    this.onStatus = onStatus;
  }

  apply(catalog: Catalog): void {
    this.catalog = catalog;
    this.send({ type: 'apply', catalog, settings: this.settings, wantsMetrics: true });
  }

  setContainerAddresses({ bridgeAddress, hostAddress }: ContainerAddresses): void {
    this.settings = { ...this.settings, bridgeAddress, hostAddress };
    this.apply(this.catalog);
  }

  requestStatus(): void {
    this.send({ type: 'status' });
  }

  /** The proxy keeps running. */
  close(): void {
    this.isClosed = true;
    this.socket?.destroy();
  }

  /** No request needs to be queued, because each connection begins with `apply`. */
  private send(request: ControlRequest): void {
    if (this.socket !== undefined) sendMessage(this.socket, request);
    else if (!this.isSupervising) void this.supervise();
  }

  private async supervise(): Promise<void> {
    this.isSupervising = true;
    for (; ; await pause(RECONNECT_MS)) {
      this.socket = await connectToProxy(this.directory);
      if (this.isClosed) return this.close();
      if (this.socket !== undefined) await this.useUntilClosed(this.socket);
      else if (this.child !== undefined) continue;
      else if (!this.isNeeded()) break;
      else if (performance.now() - this.startedAtMs >= this.backoffMs) this.startProxy();
    }
    this.isSupervising = false;
    // No service exists, so no proxy runs that could confirm the catalog. We confirm it ourselves.
    const { epoch, revision } = this.catalog;
    this.onStatus?.({ epoch, revision, report: EMPTY_REPORT });
  }

  /** Only the proxy writes the stored catalog, so it is also needed to empty that. */
  private isNeeded(): boolean {
    const stored = readCatalog(this.directory);
    return stored.names.length > 0 || mergeCatalogs(stored, this.catalog).names.length > 0;
  }

  private async useUntilClosed(socket: Socket): Promise<void> {
    receiveMessages(socket, (status) => {
      if (isMetricsMessage(status)) {
        this.metrics = status.metrics;
        return;
      }
      if (!isProxyStatus(status)) return this.log.warn('ignoring an invalid status of the proxy');
      this.backoffMs = 0;
      for (const { port, message: reason } of status.report.errors)
        if (!this.loggedErrors.some((logged) => logged.port === port))
          this.log.warn('the service proxy cannot bind a port', { port, reason });
      this.loggedErrors = status.report.errors;
      this.onStatus?.(status);
    });
    this.apply(this.catalog);
    this.killIfSilent(socket);
    await new Promise((resolve) => socket.once('close', resolve));
    this.socket = undefined;
    this.metrics = [];
  }

  /** Counts ticks instead of time, so that a pause of this agent is not blamed on the proxy. */
  private killIfSilent(socket: Socket): void {
    let missedCount = 0;
    const timer = setInterval(() => {
      missedCount += 1;
      if (missedCount === MISSED_HEARTBEATS_MAX)
        this.log.warn('the service proxy does not respond', {
          isKilled: killProxy(this.directory),
        });
    }, HEARTBEAT_MS);
    socket.once('close', () => clearInterval(timer));
    socket.on('data', () => {
      missedCount = 0;
    });
  }

  private startProxy(): void {
    const logFile = join(this.directory, proxyFiles.log);
    this.log.info('starting the service proxy', { ...this.settings, logFile });
    this.startedAtMs = performance.now();
    this.backoffMs = Math.min(this.backoffMs + START_BACKOFF_MS, START_BACKOFF_MAX_MS);
    const onEnd = (error: unknown) => {
      this.child = undefined;
      if (error !== 0) this.log.warn('the service proxy has failed', { error, logFile });
    };
    try {
      mkdirSync(this.directory, { recursive: true, mode: 0o700 });
      this.child = spawnWithLog(logFile, (stderr) =>
        spawn(process.execPath, [...FIXED_YOUNG_GENERATION, ...getProgramArgs('proxy')], {
          cwd: this.directory,
          detached: true,
          // The agent's environment holds secrets.
          env: { MESOZOO_FROM_SOURCES: process.env.MESOZOO_FROM_SOURCES },
          stdio: ['ignore', 'ignore', stderr],
        }),
      );
      this.child.on('error', onEnd).on('exit', (code, signal) => onEnd(signal ?? code));
      this.child.unref();
      // The proxy inherits the agent's nice value and cgroup, but its new session has its own autogroup.
      if (this.child.pid !== undefined) raisePriority(this.child.pid);
    } catch (error) {
      onEnd(error);
    }
  }
}
