/**
 * What the proxy shares with its agents: a directory that only their account can enter, with the
 * last catalog and a control socket. The socket carries lines of JSON: a ControlRequest to the
 * proxy, a ProxyStatus or a MetricsMessage from it. The proxy also sends an empty line as a
 * heartbeat.
 */
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type Catalog, EMPTY_CATALOG } from '#actors/ports/service-proxy.ts';
import {
  anyText,
  type Checked,
  integer,
  list,
  oneOf,
  optional,
  parseChecked,
  record,
  text,
  union,
} from '#protocol/core/checks.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import { catalogEntry, proxyMetrics, proxyReport } from '#protocol/services/catalog.ts';
import { succeeds, tryReadText } from '../basics/try-read.ts';

export const proxyFiles = {
  socket: 'control.sock',
  catalog: 'catalog.json',
  pid: 'proxy.pid',
  log: 'proxy.log',
} as const;

export const HEARTBEAT_MS = 1000;
const STOP_TIMEOUT_MS = 5000;

export interface ProxySettings extends ContainerAddresses {
  /** The IP address of all listeners. */
  readonly host: string;
  /** 0 disables DNS. */
  readonly dnsPort: number;
}

/** A proxy on loopback also listens at one of these, for the services that containers refer to. */
export interface ContainerAddresses {
  /** That of Docker's default bridge. */
  readonly bridgeAddress?: string | undefined;
  /** The host's own, for rootless Docker. Its containers connect as a process of the host does. */
  readonly hostAddress?: string | undefined;
}

/** Overrides the catalog while its connection lasts, for an agent that stops without a master. */
export interface Withdrawal {
  readonly endpointId: string;
  readonly state: 'draining' | 'stopping';
}

export type ControlRequest =
  | {
      readonly type: 'apply';
      readonly catalog: Catalog;
      readonly settings: ProxySettings;
      /** Subscribes to the MetricsMessage. */
      readonly wantsMetrics?: boolean;
    }
  | ({ readonly type: 'withdraw' } & Withdrawal)
  | { readonly type: 'status' | 'stop' };

const isCatalog = record({
  epoch: integer(),
  revision: integer(),
  names: list(text(64)),
  entries: list(catalogEntry),
});
export const isControlRequest = union<ControlRequest>('type', {
  apply: {
    catalog: isCatalog,
    settings: record({
      host: anyText,
      dnsPort: integer(),
      bridgeAddress: optional(anyText),
      hostAddress: optional(anyText),
    }),
  },
  withdraw: { endpointId: anyText, state: oneOf(['draining', 'stopping']) },
  status: {},
  stop: {},
});
export const isProxyStatus = record({ epoch: integer(), revision: integer(), report: proxyReport });
export const isMetricsMessage = record({ metrics: list(proxyMetrics) });
export type MetricsMessage = Checked<typeof isMetricsMessage>;

/** A missing or damaged file counts as empty: the master has the original. */
export function readCatalog(directory: string): Catalog {
  const text = tryReadText(join(directory, proxyFiles.catalog)) ?? '';
  return parseChecked(text, isCatalog) ?? EMPTY_CATALOG;
}

/** Kills a proxy that holds its control socket but does not respond. Returns false on a failure. */
export function killProxy(directory: string): boolean {
  try {
    const pid = Number(readFileSync(join(directory, proxyFiles.pid), 'utf8'));
    // The file may be stale, or from another pid namespace.
    const isProxy = realpathSync(`/proc/${pid}/cwd`) === realpathSync(directory);
    return isProxy && process.kill(pid, 'SIGKILL');
  } catch {
    return false;
  }
}

/** Resolves with undefined if no proxy is running. */
export async function connectToProxy(directory: string): Promise<Socket | undefined> {
  let descriptor: number | undefined;
  try {
    // The directory's own path may exceed the 107 bytes of a socket address.
    descriptor = openSync(directory, 'r');
    const socket = connect(`/proc/self/fd/${descriptor}/${proxyFiles.socket}`);
    await once(socket, 'connect');
    return socket.on('error', () => socket.destroy());
  } catch {
    return undefined;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/** A proxy exits if it does not know the `format`, and its agent then starts a newer one. */
export function sendMessage<Message>(socket: Socket, message: Message): void {
  socket.write(`${JSON.stringify({ ...message, format: formatVersions.proxyProtocol })}\n`);
}

export function receiveMessages(socket: Socket, handle: (message: object) => void): void {
  const close = () => socket.destroy();
  const lines = createInterface({ input: socket.on('error', close) }).on('error', close);
  lines.on('line', (line) => {
    if (line === '') return;
    const message = parseChecked(line, record({}));
    // The peer may have been killed in the middle of a line.
    if (message === undefined) close();
    else handle(message);
  });
}

/**
 * Stops the proxy and deletes its catalog. Its agents must have stopped, or they start another.
 * Resolves with whether it was running.
 */
export async function stopProxy(directory: string): Promise<boolean> {
  const socket = await connectToProxy(directory);
  if (socket !== undefined) {
    sendMessage<ControlRequest>(socket, { type: 'stop' });
    const timer = setTimeout(() => killProxy(directory) || socket.destroy(), STOP_TIMEOUT_MS);
    await new Promise((resolve) => socket.resume().once('close', resolve));
    clearTimeout(timer);
  }
  // A read-only disk keeps the files, as a crash does.
  for (const name of [proxyFiles.socket, proxyFiles.catalog, proxyFiles.pid])
    succeeds(() => rmSync(join(directory, name), { force: true }));
  return socket !== undefined;
}
