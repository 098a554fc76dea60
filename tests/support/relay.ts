/**
 * A TCP proxy between a process and the local nats-server, with which tests inject network faults.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export class Relay {
  private readonly server: Server;
  private readonly pairs = new Set<readonly [Socket, Socket]>();
  private isPaused = false;
  private isOutboundPaused = false;
  private isDisconnected = false;
  private inboundTrigger: string | undefined;

  private constructor(port: number) {
    this.server = createServer((client) => {
      if (this.isDisconnected) client.destroy();
      else this.pipe(client, connect(port, '127.0.0.1'));
    });
  }

  static async start(port: number): Promise<Relay> {
    const relay = new Relay(port);
    relay.server.listen(0, '127.0.0.1');
    await once(relay.server, 'listening');
    return relay;
  }

  get natsUrl(): string {
    return `nats://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  /** Closes all connections and rejects new ones. */
  disconnect(): void {
    this.isDisconnected = true;
    for (const sockets of this.pairs) for (const socket of sockets) socket.destroy();
  }

  /**
   * Keeps connections open but forwards nothing. After `heal`, the buffered data arrives in order,
   * unless a side has closed.
   */
  pauseTraffic(): void {
    this.isPaused = true;
    for (const sockets of this.pairs) for (const socket of sockets) socket.pause();
  }

  /**
   * Forwards only from the server to the process. The server eventually closes the connection,
   * because its pings go unanswered.
   */
  pauseOutbound(): void {
    this.isOutboundPaused = true;
    for (const [client] of this.pairs) client.pause();
  }

  /** Stops forwarding to the process as soon as it has sent this text. */
  pauseInboundAfter(text: string): void {
    this.inboundTrigger = text;
  }

  heal(): void {
    this.inboundTrigger = undefined;
    this.isDisconnected = false;
    this.isPaused = false;
    this.isOutboundPaused = false;
    for (const sockets of this.pairs) for (const socket of sockets) socket.resume();
  }

  close(): void {
    this.server.close();
    this.disconnect();
  }

  private pipe(client: Socket, upstream: Socket): void {
    const pair = [client, upstream] as const;
    this.pairs.add(pair);
    client.on('data', (bytes) => {
      if (this.inboundTrigger && bytes.includes(this.inboundTrigger)) upstream.pause();
    });
    for (const [from, to] of [pair, [upstream, client] as const]) {
      from.setNoDelay(true);
      from.on('data', (bytes) => to.write(bytes));
      // A reset needs no handling, because 'close' follows.
      from.on('error', () => undefined);
      from.on('close', () => {
        this.pairs.delete(pair);
        to.destroy();
      });
      if (this.isPaused || (this.isOutboundPaused && from === client)) from.pause();
    }
  }
}
