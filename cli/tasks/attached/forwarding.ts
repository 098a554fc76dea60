/** Ports of this machine that lead to ports of a task: each connection is a channel to the task's agent. */
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { pipeOver } from '../../../runtime/net/pipe.ts';
import { type Attachment, attach } from './attachment.ts';

export interface ForwardedPort {
  /** Here; 0 is any that is free. */
  readonly local: number;
  readonly remote: number;
}

export class Forwarding {
  /** Resolves with NOT_ALLOWED once this client may not reach the task. */
  readonly refusal: Promise<MesozooError>;
  private refuse: (error: MesozooError) => void = () => undefined;
  private readonly connection: Connection;
  private readonly taskId: string;
  private readonly rank: number;
  private readonly tell: (text: string) => void;
  private readonly servers: Server[] = [];
  private readonly sockets = new Set<Socket>();
  private attaching: Promise<Attachment> | undefined;

  constructor(connection: Connection, taskId: string, rank: number, tell: (text: string) => void) {
    this.connection = connection;
    this.taskId = taskId;
    this.rank = rank;
    this.tell = tell;
    this.refusal = new Promise((resolve) => {
      this.refuse = resolve;
    });
  }

  /** Resolves with the port here. Rejects with PORT_TAKEN. */
  async listen(address: string, { local, remote }: ForwardedPort): Promise<number> {
    const options = { allowHalfOpen: true, noDelay: true, pauseOnConnect: true };
    const server = createServer(options, (socket) => void this.carry(socket, remote));
    server.listen(local, address);
    try {
      await once(server, 'listening');
    } catch (cause) {
      const { message } = cause as Error;
      throw new MesozooError('PORT_TAKEN', `port ${local}: ${message}`, { cause });
    }
    this.servers.push(server);
    return (server.address() as { port: number }).port;
  }

  close(): void {
    for (const server of this.servers) server.close();
    for (const socket of this.sockets) socket.destroy();
    this.attaching?.then(
      (attachment) => attachment.close(),
      () => undefined,
    );
  }

  private async carry(socket: Socket, port: number): Promise<void> {
    this.sockets.add(socket);
    socket.once('close', () => this.sockets.delete(socket));
    const early = () => undefined; // 'close' follows
    socket.on('error', early);
    let attachment: Attachment;
    try {
      attachment = await this.attached();
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      if (error.code === 'NOT_ALLOWED') this.refuse(error);
      else this.tell(error.message);
      socket.destroy();
      return;
    }
    if (socket.destroyed) return;
    const channel = attachment.connect(port);
    channel.pipe = pipeOver(socket, channel.handlers);
    socket.resume();
  }

  /** One attachment for all, until it is lost. */
  private attached(): Promise<Attachment> {
    this.attaching ??= attach(this.connection, this.taskId, {
      rank: this.rank,
      lost: (why) => {
        this.attaching = undefined;
        if (why !== undefined) this.refuse(new MesozooError('NOT_ALLOWED', why));
      },
    }).catch((error) => {
      this.attaching = undefined;
      throw error;
    });
    return this.attaching;
  }
}
