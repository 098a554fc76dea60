/**
 * The `nats` package's TCP transport, closed hard, and its names resolved without patience.
 *
 * The package's own waits, on a stale connection, until everything buffered has been written: to a paused server that
 * takes for ever. And a dial that times out leaves its socket behind: when the paused server goes on and closes that
 * socket, the package takes it for the end of the live connection. Here a connection that is given up is destroyed.
 */
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { createConnection, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { NatsConnectionImpl, setTransportFactory } from 'nats/lib/nats-base-client/internal_mod.js';
import type { ConnectionOptions, NatsConnection } from 'nats/lib/src/mod.js';
import { NodeTransport } from 'nats/lib/src/node_transport.js';

const RESOLVE_MS = 1000;
/** For all connections: what was read is copied out at once. */
const readBuffer = Buffer.allocUnsafeSlow(512 * 1024);
/** A payload that is kept keeps all that was read with it. */
const USUAL_READ_BYTES = 64 * 1024;

/**
 * The addresses of a server, or its name as it is where the name servers have none. One of several servers that is down
 * may have no name any more (a stopped container): name servers that are silent about it, for which the package would
 * wait for half a minute, must not keep us from the others.
 */
export async function resolveBriefly(
  hostname: string,
  resolver = new Resolver({ timeout: RESOLVE_MS, tries: 1 }),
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

export interface HardOptions extends ConnectionOptions {
  /** The server has sent something. */
  readonly heard: () => void;
  /** They are read in larger pieces: one that comes in several the package copies again and again. */
  readonly hasLargeMessages?: boolean | undefined;
  /** Set by `connectHard` to the package's parser: reads go to it at once, not through a promise each. */
  parse?: (bytes: Uint8Array) => void;
}

class HardClosingSocket extends NodeTransport {
  private givenUp = false;
  /** The package's reader, while it waits for bytes. */
  private reader: ((read: IteratorResult<Uint8Array>) => void) | undefined;

  override async connect(
    server: { hostname: string; port: number; tlsName: string },
    options: ConnectionOptions & Partial<HardOptions>,
  ): Promise<void> {
    await super.connect(server, options);
    if (this.givenUp) {
      this.socket?.destroy();
      return;
    }
    // The package's handler would resolve the same promise with each read, which Node reports each time.
    this.socket?.removeAllListeners('data').on('data', (bytes: Buffer) => {
      // The package has one factory for a process: a program's own connections come here too when they dial again.
      options.heard?.();
      if (options.parse !== undefined && this.reader !== undefined)
        this.parse(options.parse, bytes);
      else {
        this.yields.push(bytes);
        this.handOn();
      }
    });
  }

  /** Reads pass by the socket's stream, which takes longer for a short message than its reader does. TLS has its own. */
  override async dial({ hostname, port }: { hostname: string; port: number }): Promise<Socket> {
    const callback = (length: number) => {
      socket.emit('data', Buffer.from(readBuffer.subarray(0, length)));
      return true;
    };
    const { hasLargeMessages } = this.options as Partial<HardOptions>;
    const buffer = hasLargeMessages ? readBuffer : readBuffer.subarray(0, USUAL_READ_BYTES);
    const onread = { buffer, callback };
    const socket: Socket = createConnection({ host: hostname, port, noDelay: true, onread });
    await once(socket, 'connect');
    return socket;
  }

  /** One promise for each read. The package's own makes several, in generators that stand in for `async`. */
  override iterate(): AsyncIterableIterator<Uint8Array> {
    const reads: AsyncIterableIterator<Uint8Array> = {
      next: () =>
        new Promise((resolve) => {
          this.reader = resolve;
          this.handOn();
        }),
      [Symbol.asyncIterator]: () => reads,
    };
    return reads;
  }

  /** Without the package's promise, which nobody reads: a write that fails closes the socket. */
  override send(frame: Uint8Array): void {
    if (!this.isClosed) this.socket?.write(frame);
  }

  /** Called with an error when a dial failed. */
  override async close(error?: Error): Promise<void> {
    this.givenUp = true;
    if (!this.connected) {
      this.done = true;
      this.socket?.destroy();
      return;
    }
    await super.close(error);
  }

  /** As the package's own, which loads all of Node's TLS to ask. */
  override isEncrypted(): boolean {
    return (this.socket as Partial<TLSSocket>).encrypted === true;
  }

  /** Called when pings go unanswered. */
  override disconnect(): void {
    this.socket?.destroy();
    super.disconnect();
  }

  /** What is no NATS ends the connection, and another is dialled. */
  private parse(parse: (bytes: Uint8Array) => void, bytes: Uint8Array): void {
    try {
      parse(bytes);
    } catch (error) {
      this.socket?.destroy(error as Error);
    }
  }

  private handOn(): void {
    const { reader } = this;
    if (reader === undefined || this.yields.length === 0) return;
    this.reader = undefined;
    reader({ done: false, value: this.yields.shift()! });
  }
}

/**
 * Further servers that one names are taken up only once we are in: they are named before the login, and the package would
 * go round them for ever with credentials that all of them refuse.
 */
export async function connectHard(options: HardOptions): Promise<NatsConnection> {
  setTransportFactory({
    factory: () => new HardClosingSocket(),
    dnsResolveFn: (hostname: string) => resolveBriefly(hostname),
  });
  const connection = await NatsConnectionImpl.connect({ ...options, ignoreClusterUpdates: true });
  const { protocol } = connection as NatsConnectionImpl;
  (protocol.options as HardOptions).parse = (bytes) => protocol.parser.parse(bytes);
  if (options.ignoreClusterUpdates) return connection;
  protocol.options.ignoreClusterUpdates = false;
  protocol.servers.update(protocol.info!, protocol.transport.isEncrypted());
  return connection;
}
