/**
 * The only module that imports internals of the `nats` package, whose version package.json
 * therefore pins.
 *
 * `NodeTransport` is subclassed to destroy an abandoned socket. The stock transport flushes a stale
 * connection before it closes it, which never finishes if the server is paused. It also leaks the
 * socket of a dial that timed out, and mistakes that socket's later close for the end of the live
 * connection.
 *
 * It also parses, after the TLS handshake, what has arrived in the clear before it, and logs in
 * without TLS to a server whose offer of it is not exactly `true`.
 *
 * `setTransportFactory` installs the subclass and a DNS resolver with a short timeout.
 * `NatsConnectionImpl` connects without resetting the factory, as the public `connect` would, and
 * exposes the server pool.
 */

import { X509Certificate } from 'node:crypto';
import { Resolver } from 'node:dns/promises';
import { createConnection, isIP, type Socket } from 'node:net';
import type { PeerCertificate, TLSSocket } from 'node:tls';
import type {
  ConnectionOptions,
  Msg,
  MsgHdrs,
  MsgHdrsImpl,
  NatsConnection,
  ServerInfo,
} from 'nats';
import { NatsConnectionImpl, setTransportFactory } from 'nats/lib/nats-base-client/internal_mod.js';
import type { MsgImpl } from 'nats/lib/nats-base-client/msg.js';
import { ServerImpl } from 'nats/lib/nats-base-client/servers.js';
import { NodeTransport } from 'nats/lib/src/node_transport.js';
import { MesozooError } from '#protocol/core/errors.ts';
import { parsePemFile } from '../net/tls/pem-file.ts';

export {
  ErrorCode,
  Events,
  headers as createHeaders,
  jwtAuthenticator,
  NatsError,
  nkeyAuthenticator,
  nkeys,
} from 'nats/lib/nats-base-client/internal_mod.js';

const DNS_TIMEOUT_MS = 1000;
/** For a name from /etc/hosts. A dial has 1.5 s for three round trips, so none may take longer. */
const ADDRESS_TIMEOUT_MS = 500;

/**
 * Resolves a host name, or returns it unchanged if DNS has no address for it. A server that is down
 * may have lost its name (a stopped container). The package would wait 30 s for an unresponsive
 * name server before it tried the other NATS servers.
 */
export async function resolveWithTimeout(
  hostname: string,
  resolver = new Resolver({ timeout: DNS_TIMEOUT_MS, tries: 1 }),
): Promise<string[]> {
  const answers = await Promise.allSettled([
    resolver.resolve4(hostname),
    resolver.resolve6(hostname),
  ]);
  const addresses = answers.flatMap((answer) =>
    answer.status === 'fulfilled' ? answer.value : [],
  );
  return addresses.length > 0 ? addresses : [hostname];
}

export interface SocketOptions extends ConnectionOptions {
  /** Called whenever bytes arrive from the server. */
  readonly onData: () => void;
  /** With TLS 1.3 a server rejects a certificate after the handshake; the package only times out. */
  readonly onSocketError?: (error: Error) => void;
  /** Called for each failed TLS handshake. */
  readonly onTlsError?: (error: Error | undefined) => void;
  /** `tls` applies only if the server offers TLS. */
  readonly isTlsOptional?: boolean | undefined;
  /** The configured servers, if they differ from `servers`. */
  readonly configuredServers?: ConnectionOptions['servers'];
}

class SocketTransport extends NodeTransport {
  /** Whether the server's first INFO arrived in the clear, before a TLS handshake. */
  hasUpgraded = false;
  private isAbandoned = false;
  private tlsOptions: ConnectionOptions['tls'];

  override async connect(
    server: { hostname: string; port: number; tlsName: string },
    options: ConnectionOptions & Partial<SocketOptions>,
  ): Promise<void> {
    // Only our own connections have `onData`. `tlsName` is empty for a server dialled by IP
    // address.
    const isOwnByAddress = options.onData !== undefined && server.tlsName === '';
    this.tlsOptions = {
      ...options.tls,
      ...(isOwnByAddress && { checkServerIdentity: createAddressCheck(server.hostname, options) }),
    };
    await super.connect(server, options.isTlsOptional ? { ...options, tls: undefined } : options);
    // The package has given up this dial, as at its timeout, but the socket has connected after
    // all.
    if (this.isAbandoned) {
      this.socket?.destroy();
      return;
    }
    // The transport factory is global, so an application's own connections use this class after a
    // reconnect, without our options.
    this.socket?.on('data', () => options.onData?.());
    this.socket?.on('error', (error) => options.onSocketError?.(error));
  }

  /** Reads the server's first INFO. Anyone on the path may have written it, unless TLS came first. */
  override async peekInfo(): Promise<ServerInfo> {
    const info = await super.peekInfo();
    if (this.isEncrypted()) return info;
    // The package refuses a server without TLS if we need it, but tests `tls_available` in two ways.
    const offer = { ...info, tls_available: info.tls_available === true };
    this.hasUpgraded =
      Boolean(offer.tls_required) || (offer.tls_available && this.options.tls !== null);
    if (!this.hasUpgraded) return offer;
    // The login needs the nonce and the server's features. An application's own connection keeps
    // the addresses, because an INFO without them would make it forget those that it knows.
    const isOwn = (this.options as Partial<SocketOptions>).onData !== undefined;
    const kept = isOwn ? { ...info, connect_urls: undefined, ldm: undefined } : info;
    this.yields = [Buffer.from(`INFO ${JSON.stringify(kept)}\r\n`)];
    return offer;
  }

  override startTLS(): Promise<TLSSocket> {
    // The package has no listener while it reads the files, so a reset would end the process.
    this.socket.on('error', () => undefined);
    this.options = { ...this.options, tls: this.tlsOptions };
    return super.startTLS().catch((error: Error & { chainedError?: Error }) => {
      if (error?.chainedError instanceof MesozooError) throw error.chainedError;
      // Of several servers, the package reports only the failure of the last one that it has tried.
      (this.options as Partial<SocketOptions>).onTlsError?.(error);
      throw error;
    });
  }

  /** Reads each of the files of `tls`. An application's own connection may have an encrypted key. */
  override async loadFile(path: string) {
    const bytes = await super.loadFile(path);
    if (!bytes || (this.options as Partial<SocketOptions>).onData === undefined) return bytes;
    const kind = path === this.tlsOptions?.keyFile ? 'key' : 'certificate';
    return Buffer.from(parsePemFile(bytes, path, kind));
  }

  /** The package's own dial could not be abandoned. */
  override async tlsFirst(server: { hostname: string; port: number }): Promise<TLSSocket> {
    await this.dial(server);
    return this.startTLS();
  }

  /** Lets `close` destroy a socket that still connects, which would keep the process alive. */
  override dial({ hostname, port }: { hostname: string; port: number }): Promise<Socket> {
    return new Promise((resolve, reject) => {
      const options = { noDelay: true, autoSelectFamilyAttemptTimeout: ADDRESS_TIMEOUT_MS };
      const socket = createConnection({ host: hostname, port, ...options }, () => {
        socket.removeAllListeners();
        resolve(socket);
      });
      socket.on('error', reject);
      socket.on('close', () => reject(new Error(`the dial of ${hostname}:${port} was abandoned`)));
      this.socket = socket;
    });
  }

  /** Destroys the socket if the parser rejects its bytes. The package would only stop reading. */
  override iterate(): AsyncIterableIterator<Uint8Array> {
    const reads = super.iterate();
    reads.return = async () => {
      this.socket?.destroy();
      return { done: true, value: undefined };
    };
    return reads;
  }

  /** Called with an error when a dial failed. */
  override async close(error?: Error): Promise<void> {
    this.isAbandoned = true;
    if (!this.connected) {
      this.done = true;
      this.socket?.destroy();
      return;
    }
    await super.close(error);
  }

  /** Equivalent to the package's method, which loads `node:tls` only for this check. */
  override isEncrypted(): boolean {
    return (this.socket as Partial<TLSSocket>).encrypted === true;
  }

  /** Called when pings go unanswered. */
  override disconnect(): void {
    this.socket?.destroy();
    super.disconnect();
  }
}

/**
 * Checks the certificate of a server that was dialled by IP address. The package would accept only
 * `defaultName`, which is `localhost` and which the cluster's own certificates have. A server that
 * another one has advertised may also have a configured name, as in NATS' Go client.
 */
function createAddressCheck(ip: string, options: Partial<SocketOptions>) {
  const configured = [options.configuredServers ?? options.servers ?? []].flat();
  const names = configured.map((url) => new ServerImpl(url).hostname).filter((name) => !isIP(name));
  return (defaultName: string, { raw }: PeerCertificate) => {
    const certificate = new X509Certificate(raw);
    if (isIP(ip) && certificate.checkIP(ip)) return undefined;
    if ([defaultName, ...names].some((name) => certificate.checkHost(name))) return undefined;
    return new Error(`the certificate is for ${certificate.subjectAltName}, not for ${ip}`);
  };
}

/**
 * Connects through the custom transport. Servers that the cluster advertises are added only after
 * authentication: they are advertised before it, and with invalid credentials the package would
 * cycle through them forever.
 */
export async function connectWithSocketTransport(options: SocketOptions): Promise<NatsConnection> {
  setTransportFactory({
    factory: () => new SocketTransport(),
    dnsResolveFn: (hostname: string) => resolveWithTimeout(hostname),
  });
  const connection = await NatsConnectionImpl.connect({ ...options, ignoreClusterUpdates: true });
  const { protocol } = connection as NatsConnectionImpl;
  // The package would allocate a buffer for the first line of each message. These share a pool.
  const send = protocol.sendCommand.bind(protocol);
  protocol.sendCommand = (line, ...payloads) =>
    send(typeof line === 'string' ? Buffer.from(line) : line, ...payloads);
  if (options.ignoreClusterUpdates) return connection;
  protocol.options.ignoreClusterUpdates = false;
  const update = protocol.servers.update.bind(protocol.servers);
  // After a reconnect, an INFO without its addresses must not remove the servers that we know.
  protocol.servers.update = (info, isEncrypted) =>
    !protocol.infoReceived && (protocol.transport as SocketTransport).hasUpgraded
      ? { added: [], deleted: [] }
      : update(info, isEncrypted);
  update(protocol.info!, protocol.transport.isEncrypted());
  return connection;
}

/** Returns headers that the package need not encode again for each message. They must not change. */
export function encodeHeadersOnce(headers: MsgHdrs): MsgHdrs {
  const encoded = (headers as MsgHdrsImpl).encode();
  return Object.assign(headers, { encode: () => encoded });
}

/** Returns a message's unparsed headers; empty if it has none, or is of another package's class. */
export function readHeaderText(message: Msg): string {
  const { _msg: frame, _rdata: bytes } = message as Partial<MsgImpl>;
  if (frame === undefined || bytes === undefined || frame.hdr <= 0) return '';
  return Buffer.from(bytes.buffer, bytes.byteOffset, frame.hdr).toString('latin1');
}

/** Returns `host:port` of the configured and the advertised servers, except the current one. */
export function listOtherServers(connection: NatsConnection): string[] {
  const { options, protocol } = connection as NatsConnectionImpl;
  // The package drops a server from its pool if the first connect to it fails.
  const configured = [options.servers ?? []].flat().map((url) => new ServerImpl(url));
  const all = [...configured, ...protocol.servers.getServers()].map(({ listen }) => listen);
  return [...new Set(all)].filter((each) => each !== protocol.servers.getCurrentServer().listen);
}

/** Opens a connection to one server, with the login of `connection`. It does not reconnect. */
export function connectToServer(connection: NatsConnection, server: string) {
  return connectWithSocketTransport({
    ...(connection as NatsConnectionImpl).options,
    servers: [server],
    configuredServers: (connection as NatsConnectionImpl).options.servers,
    reconnect: false,
    ignoreClusterUpdates: true,
    onData: () => undefined,
  });
}

/** Reconnects, and tries `server` (`host:port`) first. */
export function reconnectTo(connection: NatsConnection, server: string): void {
  const { protocol } = connection as NatsConnectionImpl;
  const pool = protocol.servers.getServers();
  const known = pool.find(({ listen }) => listen === server);
  protocol.servers.removeServer(known);
  pool.unshift(known ?? new ServerImpl(server));
  void protocol.reconnect();
}

/** Returns the earliest expiry in the server's certificate chain, in Unix milliseconds; undefined without TLS. */
export function readCertificateExpiryMs(connection: NatsConnection): number | undefined {
  const { socket } = (connection as NatsConnectionImpl).protocol.transport as NodeTransport;
  const chain = new Set([(socket as Partial<TLSSocket> | undefined)?.getPeerCertificate?.(true)]);
  // The loop also visits what it adds. A root is its own issuer.
  for (const certificate of chain) chain.add(certificate?.issuerCertificate);
  const expiries = [...chain].flatMap((each) => (each?.valid_to ? Date.parse(each.valid_to) : []));
  return expiries.length === 0 ? undefined : Math.min(...expiries);
}
