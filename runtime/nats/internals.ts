/**
 * The only module that imports internals of the `nats` package, whose version package.json
 * therefore pins.
 *
 * `NodeTransport` is subclassed to destroy an abandoned socket. The stock transport flushes a stale
 * connection before it closes it, which never finishes if the server is paused. It also leaks the
 * socket of a dial that timed out, and mistakes that socket's later close for the end of the live
 * connection. The subclass has a faster read path as well.
 *
 * `setTransportFactory` installs the subclass and a DNS resolver with a short timeout.
 * `NatsConnectionImpl` connects without resetting the factory, as the public `connect` would, and
 * exposes the parser and the server pool.
 *
 * The re-exports are public API, taken from the internal module so that the package's entry point
 * need not be loaded at startup.
 */
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { createConnection, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { ConnectionOptions, NatsConnection } from 'nats';
import { NatsConnectionImpl, setTransportFactory } from 'nats/lib/nats-base-client/internal_mod.js';
import { NodeTransport } from 'nats/lib/src/node_transport.js';

export {
  credsAuthenticator,
  ErrorCode,
  Events,
  headers as createHeaders,
  NatsError,
} from 'nats/lib/nats-base-client/internal_mod.js';

const DNS_TIMEOUT_MS = 1000;
/** Shared by all connections, because each read is copied out immediately. */
const readBuffer = Buffer.allocUnsafeSlow(512 * 1024);
/** Smaller than the buffer, because a retained payload keeps its whole read in memory. */
const DEFAULT_READ_BYTES = 64 * 1024;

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
  /**
   * Enables larger reads, because the package repeatedly copies a message that spans several reads.
   */
  readonly hasLargeMessages?: boolean | undefined;
  /**
   * The package's parser, set by `connectWithSocketTransport`. Calling it directly avoids one promise per read.
   */
  parse?: (bytes: Uint8Array) => void;
}

class SocketTransport extends NodeTransport {
  private isAbandoned = false;
  /** Resolves the package's pending read, if there is one. */
  private reader: ((read: IteratorResult<Uint8Array>) => void) | undefined;

  override async connect(
    server: { hostname: string; port: number; tlsName: string },
    options: ConnectionOptions & Partial<SocketOptions>,
  ): Promise<void> {
    await super.connect(server, options);
    if (this.isAbandoned) {
      this.socket?.destroy();
      return;
    }
    // Replaces the package's handler, which resolves the same promise on every read; Node reports
    // each of those.
    this.socket?.removeAllListeners('data').on('data', (bytes: Buffer) => {
      // The transport factory is global, so an application's own connections use this class after a
      // reconnect, without our options.
      options.onData?.();
      if (options.parse !== undefined && this.reader !== undefined)
        this.parse(options.parse, bytes);
      else {
        this.yields.push(bytes);
        this.deliverPendingRead();
      }
    });
  }

  /**
   * Reads with `onread`, because for short messages the socket's stream costs more than parsing.
   * TLS sockets use their own stream.
   */
  override async dial({ hostname, port }: { hostname: string; port: number }): Promise<Socket> {
    const callback = (length: number) => {
      socket.emit('data', Buffer.from(readBuffer.subarray(0, length)));
      return true;
    };
    const { hasLargeMessages } = this.options as Partial<SocketOptions>;
    const buffer = hasLargeMessages ? readBuffer : readBuffer.subarray(0, DEFAULT_READ_BYTES);
    const onread = { buffer, callback };
    const socket: Socket = createConnection({ host: hostname, port, noDelay: true, onread });
    await once(socket, 'connect');
    return socket;
  }

  /** Allocates one promise per read. The package's transpiled async generator allocates several. */
  override iterate(): AsyncIterableIterator<Uint8Array> {
    const reads: AsyncIterableIterator<Uint8Array> = {
      next: () =>
        new Promise((resolve) => {
          this.reader = resolve;
          this.deliverPendingRead();
        }),
      [Symbol.asyncIterator]: () => reads,
    };
    return reads;
  }

  /** Omits the package's unused promise. A failed write closes the socket anyway. */
  override send(frame: Uint8Array): void {
    if (!this.isClosed) this.socket?.write(frame);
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

  /** A protocol error closes the socket, which triggers a reconnect. */
  private parse(parse: (bytes: Uint8Array) => void, bytes: Uint8Array): void {
    try {
      parse(bytes);
    } catch (error) {
      this.socket?.destroy(error as Error);
    }
  }

  private deliverPendingRead(): void {
    const { reader } = this;
    if (reader === undefined || this.yields.length === 0) return;
    this.reader = undefined;
    reader({ done: false, value: this.yields.shift()! });
  }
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
  (protocol.options as SocketOptions).parse = (bytes) => protocol.parser.parse(bytes);
  if (options.ignoreClusterUpdates) return connection;
  protocol.options.ignoreClusterUpdates = false;
  protocol.servers.update(protocol.info!, protocol.transport.isEncrypted());
  return connection;
}
