/** Keeps one Caddy process running, and finds out why it cannot. */
import {
  type ChildProcess,
  type ChildProcessByStdio,
  execFile,
  type StdioOptions,
  spawn,
} from 'node:child_process';
import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { promisify } from 'node:util';
import { anyText, oneOf, parseChecked, record } from '#protocol/core/checks.ts';
import { limits } from '#protocol/core/limits.ts';
import { type IngressFault, OLDEST_CADDY } from '#protocol/services/ingress.ts';
import { tryReadText } from '../basics/try-read.ts';
import { openStorage, STORAGE_PATH, withoutRoot } from './account.ts';
import { CADDY_DIRECTORY, isOlder, type Settings } from './caddy-config.ts';

const CHECK_INTERVAL_MS = 3000;
const VERSION_TIMEOUT_MS = 30_000;
const TCP_LISTEN = '0A';
/** Caddy's log entry for an order that has failed. */
const isOrderFailure = record({
  logger: oneOf(['tls.obtain', 'tls.renew']),
  identifier: anyText,
  error: anyText,
});

type CaddyProcess = ChildProcessByStdio<Writable, null, Readable>;

export class Caddy {
  version: string | undefined;
  fault: IngressFault | undefined;
  /** Caddy listens on both ports. */
  isServing = false;
  private readonly settings: Settings;
  private readonly buildConfig: (version: string) => object;
  private readonly onOrderFailed: (domain: string, error: string) => void;
  private child: ChildProcess | undefined;
  /** The descriptor of the storage's directory. */
  private storage: number | undefined;
  private isStopping = false;
  private nextCheckAtMs = 0;

  constructor(
    settings: Settings,
    buildConfig: Caddy['buildConfig'],
    onOrderFailed: Caddy['onOrderFailed'],
  ) {
    this.settings = settings;
    this.buildConfig = buildConfig;
    this.onOrderFailed = onOrderFailed;
  }

  /** Starts Caddy unless it runs, and updates the fields. Calls must not overlap. */
  async supervise(): Promise<void> {
    const { child } = this;
    const isStarting = child !== undefined && !this.isServing;
    if (!isStarting && performance.now() < this.nextCheckAtMs) return;
    this.nextCheckAtMs = performance.now() + CHECK_INTERVAL_MS;
    const ports = [this.settings.httpPort, this.settings.httpsPort];
    const listening = await listListeningPorts();
    if (child !== this.child) return;
    // Caddy binds with SO_REUSEPORT, so a second one shares a port without an error, and gets half
    // of its connections. We therefore count the sockets, before the start and afterwards.
    const count = (port: number) => listening.filter((one) => one === port).length;
    const taken = ports.find((port) => count(port) > (child ? 1 : 0));
    if (child !== undefined) this.isServing = ports.every((port) => count(port) > 0);
    if (taken !== undefined) this.fail('portTaken', String(taken));
    else if (child === undefined) await this.start();
    else if (this.isServing) this.fault = undefined;
  }

  /** Resolves when Caddy has finished its requests and exited. */
  async stop(): Promise<void> {
    this.isStopping = true;
    if (this.child?.kill('SIGTERM')) await once(this.child, 'exit');
  }

  private async start(): Promise<void> {
    const { caddy } = this.settings;
    // Caddy gets no own certificate in a variable, and keeps all its files in the storage.
    const env = { PATH: process.env.PATH, HOME: STORAGE_PATH };
    let output: string;
    try {
      const options = { env, timeout: VERSION_TIMEOUT_MS };
      output = (await promisify(execFile)(caddy, ['version'], options)).stdout;
    } catch (error) {
      return this.fail('missing', (error as Error).message);
    }
    // A build from source may print no number. We take it for a recent one.
    this.version = /^v?(\d{1,4}\.\d{1,4}\.\d{1,4})/.exec(output)?.[1];
    if (this.version && isOlder(this.version, OLDEST_CADDY))
      return this.fail('tooOld', this.version);
    if (this.isStopping) return;
    let child: CaddyProcess;
    try {
      this.storage ??= openStorage(this.settings.storage);
      const [program, ...args] = withoutRoot([caddy, 'run', '--config', '-']);
      const stdio: StdioOptions = ['pipe', 'ignore', 'pipe', this.storage];
      child = spawn(program!, args, { env, cwd: CADDY_DIRECTORY, stdio }) as CaddyProcess;
    } catch (error) {
      return this.fail('exited', `Caddy cannot be started: ${(error as Error).message}`);
    }
    this.child = child;
    let lastLine = '';
    // The configuration has the keys of own certificates, so it is in no file.
    child.stdin.on('error', () => undefined);
    child.stdin.end(JSON.stringify(this.buildConfig(this.version ?? '3.0.0')));
    createInterface({ input: child.stderr }).on('line', (line) => {
      lastLine = line;
      console.error(line);
      const failure = parseChecked(line, isOrderFailure);
      if (failure) this.onOrderFailed(failure.identifier, failure.error);
    });
    child.on('error', ({ message }) => {
      lastLine = message;
    });
    child.on('close', (code, signal) => this.onExit(signal ?? `code ${code}: ${lastLine}`));
  }

  private onExit(reason: string): void {
    // Caddy's file may have the capability to bind any port, so only its failure tells.
    const forbidden = this.isServing ? undefined : findForbiddenPort(this.settings);
    this.child = undefined;
    this.isServing = false;
    if (this.isStopping) return;
    if (forbidden === undefined) this.fail('exited', `Caddy has exited with ${reason}`);
    else this.fail('portForbidden', String(forbidden));
  }

  private fail(kind: IngressFault['kind'], detail: string): void {
    if (kind !== this.fault?.kind) console.error(`Caddy cannot serve: ${kind}: ${detail}`);
    this.fault = { kind, detail: detail.trim().slice(0, limits.ingressDetailLength) };
  }
}

function findForbiddenPort({ httpPort, httpsPort }: Settings): number | undefined {
  const first = Number(tryReadText('/proc/sys/net/ipv4/ip_unprivileged_port_start') ?? 1024);
  const lowest = Math.min(httpPort, httpsPort);
  return process.getuid!() !== 0 && lowest < first ? lowest : undefined;
}

/** Returns the port of each listening TCP socket on the host. */
async function listListeningPorts(): Promise<number[]> {
  const ports: number[] = [];
  for (const path of ['/proc/net/tcp', '/proc/net/tcp6']) {
    const input = createReadStream(path);
    try {
      for await (const line of createInterface({ input })) {
        const [, port, state] = /^ *\d+: \w+:(\w+) \S+ (\w+)/.exec(line) ?? [];
        if (state === TCP_LISTEN) ports.push(Number.parseInt(port!, 16));
        // The kernel lists the listeners first, and a busy host has very many connections.
        else if (state !== undefined) break;
      }
    } catch (error) {
      // The host has no IPv6.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    } finally {
      input.destroy();
    }
  }
  return ports;
}
