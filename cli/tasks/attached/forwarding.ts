/** Port forwarding to a task. Each local TCP connection becomes a channel to the task's agent. */
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { abort } from '#runtime/net/abort.ts';
import { wrapSocketAsPipe } from '#runtime/net/pipe.ts';
import { type Attachment, attach } from './attachment.ts';

export interface ForwardedPort {
  /** 0 picks any free port. */
  readonly local: number;
  readonly remote: number;
}

export class PortForwarder {
  private readonly denial = Promise.withResolvers<MesozooError>();
  /** Resolves with a NOT_ALLOWED error when this client is denied access to the task. */
  readonly denied = this.denial.promise;
  private readonly connection: Connection;
  private readonly taskId: string;
  private readonly rank: number;
  private readonly onError: (text: string) => void;
  private readonly servers: Server[] = [];
  private readonly sockets = new Set<Socket>();
  private attaching: Promise<Attachment> | undefined;

  constructor(
    connection: Connection,
    taskId: string,
    rank: number,
    onError: (text: string) => void,
  ) {
    this.connection = connection;
    this.taskId = taskId;
    this.rank = rank;
    this.onError = onError;
  }

  /** Resolves with the local port. Rejects with PORT_TAKEN. */
  async listen(address: string, { local, remote }: ForwardedPort): Promise<number> {
    const options = { allowHalfOpen: true, noDelay: true, pauseOnConnect: true };
    const server = createServer(options, (socket) => void this.forward(socket, remote));
    server.listen(local, address);
    try {
      await once(server, 'listening');
    } catch (cause) {
      const { message } = cause as Error;
      throw new MesozooError('PORT_TAKEN', `cannot listen on port ${local}: ${message}`, { cause });
    }
    this.servers.push(server);
    return (server.address() as { port: number }).port;
  }

  /** Stops listening, and resolves when each connection has got its server's last byte, or is lost. */
  async drain(): Promise<void> {
    for (const server of this.servers.splice(0)) server.close();
    await Promise.allSettled(
      Array.from(this.sockets, (socket) => finished(socket, { readable: false })),
    );
  }

  close(): void {
    for (const server of this.servers) server.close();
    for (const socket of this.sockets) abort(socket);
    // If attaching fails, there is nothing to close, and `forward` reports the error.
    this.attaching?.then(
      (attachment) => attachment.close(),
      () => undefined,
    );
  }

  private async forward(socket: Socket, port: number): Promise<void> {
    this.sockets.add(socket);
    socket.once('close', () => this.sockets.delete(socket));
    const ignore = () => undefined; // 'close' follows every error
    socket.on('error', ignore);
    let attachment: Attachment;
    try {
      attachment = await this.getAttachment();
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      if (error.code === 'NOT_ALLOWED') this.denial.resolve(error);
      else this.onError(error.message);
      abort(socket);
      return;
    }
    // The local connection has failed, or the forwarder was closed, while we were attaching.
    if (socket.destroyed) return;
    const channel = attachment.connect(port);
    channel.pipe = wrapSocketAsPipe(socket, channel.handlers, () => {
      // The local side has failed first, or the forwarder was closed.
      if (socket.destroyed) return;
      const cause = attachment.isOpen
        ? 'the task has refused or reset it, or its agent is stopping'
        : 'lost contact with the agent';
      this.onError(`a connection to port ${port} was cut off: ${cause}`);
      abort(socket);
    });
    socket.resume();
  }

  /** All connections share one attachment, which is reopened after it is lost. */
  private getAttachment(): Promise<Attachment> {
    this.attaching ??= attach(this.connection, this.taskId, {
      rank: this.rank,
      lost: (reason) => {
        this.attaching = undefined;
        // A reason means that the agent has expelled this client. Without one it was only silent.
        if (reason !== undefined) this.denial.resolve(new MesozooError('NOT_ALLOWED', reason));
      },
    }).catch((error) => {
      this.attaching = undefined;
      throw error;
    });
    return this.attaching;
  }
}
