/**
 * The service proxy of a host (docs/design/services.md#the-proxy). An agent starts it in the
 * directory of control.ts. It exits when the catalog has no service, on request, or when its
 * control socket has been deleted.
 */
import { existsSync, rmSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { mergeCatalogs, type ProxyStatus } from '#actors/ports/service-proxy.ts';
import { ignoreFailure } from '#protocol/core/errors.ts';
import { assertMessageFormat } from '#protocol/core/formats.ts';
import type { CatalogEntry } from '#protocol/services/catalog.ts';
import { isHostStopping } from '../basics/host-state.ts';
import { createLogger } from '../basics/log.ts';
import {
  disableFastApiCalls,
  reduceMajorGcFrequency,
  tuneForShortLivedObjects,
} from '../process/v8-flags.ts';
import { lockDirectory } from '../storage/directory-lock.ts';
import {
  HEARTBEAT_MS,
  isControlRequest,
  type MetricsMessage,
  type ProxySettings,
  proxyFiles,
  readCatalog,
  receiveMessages,
  sendMessage,
  type Withdrawal,
} from './control.ts';
import { ProxyServer } from './proxy-server.ts';

const CHECK_INTERVAL_MS = 1000;
/** The agent that started this process may have been stopped before it could connect. */
const FIRST_REQUEST_TIMEOUT_MS = 30_000;

const log = createLogger({ level: 'info', file: proxyFiles.log, fields: {} });

class ProxyProcess {
  private readonly server = new ProxyServer(() => this.enqueue(() => this.sendStatus()), log);
  /** The agents that have sent their catalog, oldest first. */
  private readonly agents = new Set<Socket>();
  /** Only the first gets the metrics, so that a sum over the agents counts each request once. */
  private readonly metricsReaders = new Set<Socket>();
  private readonly withdrawals = new Map<Socket, Withdrawal>();
  /** Undefined until an agent's first `apply`. We bind no port before that. */
  private settings: ProxySettings | undefined;
  private isHostStopping = false;
  private readonly startTimer = setTimeout(exit, FIRST_REQUEST_TIMEOUT_MS);
  private catalog = readCatalog('.');
  private savedCatalog = this.catalog;
  /** `draining` and `errors` as last sent, in JSON. */
  private announced = '';
  private queue = Promise.resolve();

  start(): void {
    this.enqueue(async () => void (await saveFile(proxyFiles.pid, `${process.pid}\n`)));
    rmSync(proxyFiles.socket, { force: true });
    const control = createServer((agent) => {
      // Not queued, because a proxy that waits for a slow disk still serves.
      const heartbeat = setInterval(() => agent.write('\n'), HEARTBEAT_MS);
      agent.on('close', () => {
        clearInterval(heartbeat);
        this.agents.delete(agent);
        this.metricsReaders.delete(agent);
        this.enqueue(() => (this.withdrawals.delete(agent) ? this.route() : undefined));
      });
      receiveMessages(agent, (request) => this.enqueue(() => this.handle(agent, request)));
    });
    control.listen(proxyFiles.socket, () =>
      control.on('error', (error) => log.warn('cannot accept an agent', { error })),
    );
    setInterval(() => this.enqueue(() => this.check()), CHECK_INTERVAL_MS);
    // At a shutdown of the host, systemd signals all processes of a scope at once, while the agents
    // still drain instances through this proxy. So we then stay until the last agent has
    // disconnected (`check`). Any other SIGTERM ends us at once.
    process.on('SIGTERM', () => {
      this.isHostStopping ||= isHostStopping() || exit();
    });
  }

  /** Steps run one at a time, so that no status names a revision that is only partly applied. */
  private enqueue(step: () => Promise<void> | void): void {
    this.queue = this.queue.then(step);
  }

  private async handle(agent: Socket, request: object): Promise<void> {
    try {
      assertMessageFormat('proxyProtocol', request, "the agent's request");
    } catch (error) {
      log.warn('exiting, so that the agent starts the proxy of its own release', { error });
      exit();
    }
    if (!isControlRequest(request)) return log.warn('ignoring an invalid request');
    if (request.type === 'stop') exit();
    if (request.type === 'apply') {
      clearTimeout(this.startTimer);
      // The agent may have disconnected while its request waited in the queue. Its close handler
      // has then run already, and nothing would remove it again.
      if (!agent.destroyed) this.agents.add(agent);
      if (!agent.destroyed && request.wantsMetrics) this.metricsReaders.add(agent);
      this.catalog = mergeCatalogs(this.catalog, request.catalog);
      this.settings = request.settings;
      await this.route();
      await this.saveCatalog();
      if (this.catalog.names.length === 0) exit();
    }
    if (request.type === 'withdraw' && !agent.destroyed) {
      this.agents.add(agent);
      this.withdrawals.set(agent, request);
      await this.route();
    }
    this.sendStatus(agent);
  }

  private async route(): Promise<void> {
    const withdrawals = [...this.withdrawals.values()];
    const entries = this.catalog.entries.map((entry) => withdrawals.reduce(withdraw, entry));
    if (this.settings !== undefined) await this.server.apply(entries, this.settings);
  }

  private async check(): Promise<void> {
    if (!existsSync(proxyFiles.socket) || (this.isHostStopping && this.agents.size === 0)) exit();
    await this.server.bindMissing();
    await this.saveCatalog();
    this.sendStatus();
    const [reader] = this.metricsReaders;
    // We skip an agent that has not read our earlier messages, so that they do not pile up here.
    if (reader?.writableLength === 0)
      sendMessage<MetricsMessage>(reader, { metrics: this.server.getMetrics() });
  }

  private async saveCatalog(): Promise<void> {
    if (this.savedCatalog === this.catalog) return;
    if (await saveFile(proxyFiles.catalog, JSON.stringify(this.catalog)))
      this.savedCatalog = this.catalog;
  }

  /** Sends to `requester`, and to all agents if `draining` or `errors` has changed. */
  private sendStatus(requester?: Socket): void {
    const { epoch, revision } = this.catalog;
    let report = this.server.getReport();
    const before = this.announced;
    this.announced = JSON.stringify([report.draining, report.errors]);
    for (const agent of this.agents) {
      if (agent === requester || this.announced !== before)
        sendMessage<ProxyStatus>(agent, { epoch, revision, report });
      // The master adds up the counts of all agents.
      report = { ...report, requests: [] };
    }
  }
}

function withdraw(entry: CatalogEntry, { endpointId: id, state }: Withdrawal): CatalogEntry {
  const { endpoints, unlisted = [] } = entry;
  if (![...endpoints, ...unlisted].some((one) => one.id === id)) return entry;
  const isOther = (one: { id: string }) => one.id !== id;
  return {
    ...entry,
    endpoints: endpoints.filter(isOther),
    unlisted: [...unlisted.filter(isOther), ...(state === 'draining' ? [{ id, state }] : [])],
  };
}

/** A failed save is retried every second, and logged only the first time. */
const unsavedFiles = new Set<string>();

/**
 * Resolves with false on a failure, such as a full disk. The old content is then deleted, because
 * the ports of an outdated catalog may belong to other tasks by now.
 */
async function saveFile(name: string, content: string): Promise<boolean> {
  try {
    // Not `replaceFileSync`, because a slow disk must not stall the connections.
    await writeFile(`${name}.new`, content);
    await rename(`${name}.new`, name);
    unsavedFiles.delete(name);
    return true;
  } catch (error) {
    const report = (action: string, cause: unknown) => {
      if (!unsavedFiles.has(name)) log.warn(`cannot ${action} ${name}`, { error: cause });
    };
    report('save', error);
    await rm(name, { force: true }).catch((cause) => report('delete the outdated', cause));
    unsavedFiles.add(name);
    return false;
  }
}

function exit(): never {
  rmSync(proxyFiles.pid, { force: true });
  process.exit(0);
}

// The log may be on a full disk, which must not stop the proxy.
process.stderr.on('error', () => undefined);
process.umask(0o077);
disableFastApiCalls();
reduceMajorGcFrequency();
tuneForShortLivedObjects();
// With a MesozooError, another agent's proxy was faster.
lockDirectory('.').then(() => new ProxyProcess().start(), ignoreFailure);
