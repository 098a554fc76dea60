/**
 * The address at which one task finds PMIx. It only listens, so a task without MPI costs no server.
 * When the task connects, srun has its node's server started, and the endpoint relays the bytes.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { type PmixHandler, type PmixMessage, SERVER_NAMESPACE } from './messages.ts';
import { type Environment, startServerProcess } from './server-process.ts';

const LOOPBACK = '127.0.0.1';
/** A client names its namespace in its first message, which is much shorter than this. */
const HANDSHAKE_BYTES_MAX = 4096;
/** Each release of libpmix reads the newest of these that it knows. */
const URI_VARIABLES = ['41', '4', '3', '21', '2'].map((version) => `PMIX_SERVER_URI${version}`);

export class PmixEndpoint {
  private readonly env: Environment;
  private readonly directory: string;
  private readonly report: PmixHandler;
  private readonly listener = createServer({ noDelay: true }, (client) => this.accept(client));
  private readonly sockets = new Set<Socket>();
  /** The connections that wait for the server's port. */
  private readonly waiting: Socket[] = [];
  private sendToServer: PmixHandler | undefined;

  /** `env` is the task's. If it leads its node, the server keeps its files below `directory`. */
  constructor(env: Environment, directory: string, report: PmixHandler) {
    this.env = env;
    this.directory = directory;
    this.report = report;
  }

  /**
   * Resolves with the variables that PMIx_server_setup_fork would add, or with none if the step has
   * no PMIx. Never rejects: a task that has only PMIX_NAMESPACE fails in MPI_Init.
   */
  async listen(): Promise<Environment> {
    if (this.env.PMIX_NAMESPACE === undefined) return {};
    try {
      await once(this.listener.listen(0, LOOPBACK).unref(), 'listening');
    } catch {
      return {};
    }
    const { port } = this.listener.address() as AddressInfo;
    const uri = `${SERVER_NAMESPACE}.0;tcp4://${LOOPBACK}:${port}`;
    return {
      ...Object.fromEntries(URI_VARIABLES.map((name) => [name, uri])),
      PMIX_RANK: this.env.PMI_RANK,
      PMIX_SECURITY_MODE: 'native',
      PMIX_GDS_MODULE: 'hash',
      PMIX_BFROP_BUFFER_TYPE: 'PMIX_BFROP_BUFFER_NON_DESC',
    };
  }

  /** Call it when the task has ended. A server goes on for the other ranks, until `close`. */
  stopListening(): void {
    this.listener.close();
    for (const socket of this.sockets) socket.destroy();
  }

  receive(message: PmixMessage): void {
    if (message.type === 'listening') {
      for (const client of this.waiting.splice(0)) this.relay(client, message.port);
      return;
    }
    if (message.type === 'serve')
      this.sendToServer = startServerProcess(this.env, this.directory, this.report);
    this.sendToServer?.(message);
  }

  /** Any user of the host can connect, but only the step's processes know its namespace. */
  private accept(client: Socket): void {
    this.track(client);
    let head = Buffer.alloc(0);
    const read = (bytes: Buffer) => {
      head = Buffer.concat([head, bytes]);
      if (head.subarray(0, HANDSHAKE_BYTES_MAX).includes(this.env.PMIX_NAMESPACE!)) {
        client.pause().off('data', read).unshift(head);
        this.waiting.push(client);
        this.report({ type: 'connect' });
      } else if (head.length > HANDSHAKE_BYTES_MAX) client.destroy();
    };
    client.on('data', read);
  }

  private relay(client: Socket, port: number): void {
    if (client.destroyed) return;
    const server = connect({ host: LOOPBACK, port, noDelay: true });
    this.track(server);
    client.pipe(server).pipe(client);
    client.on('error', () => server.destroy());
    server.on('error', () => client.destroy());
  }

  private track(socket: Socket): void {
    this.sockets.add(socket);
    socket.on('error', () => undefined).on('close', () => this.sockets.delete(socket));
  }
}
