/** A ZooKeeper client of the test cluster, which pipelines requests and does not ping. */
import { Lifetime } from '#simulation/core/lifetime.ts';
import { JuteReader } from '#tests/zookeeper/wire/jute.ts';
import type { Request } from '#tests/zookeeper/wire/requests.ts';
import type { TcpConnection } from '../../ports/actor.ts';
import { connectRequest, header, request } from '../api/zookeeper/testing/frames.ts';
import { specialXids } from '../api/zookeeper/wire/opcodes.ts';
import type { Cluster, Member } from './cluster.ts';

const REPLY_HEADER_BYTES = 16;

export interface PendingReply<Body> {
  /** Undefined until the reply has arrived. */
  error?: number;
  body?: Body;
  /** The watch events that had arrived before the reply. */
  eventsBefore?: number;
}

export class ZooKeeperClient {
  eventCount = 0;
  isClosed = false;
  private readonly cluster: Cluster;
  private readonly connection: TcpConnection;
  private readonly handlers: ((frame: Buffer) => void)[] = [];
  private unread = Buffer.alloc(0);

  constructor(cluster: Cluster, member: Member, timeoutMs = 40_000) {
    this.cluster = cluster;
    this.connection = cluster.world.tcp.dial(
      'client',
      new Lifetime('client'),
      `coord${member.id}`,
      {
        data: (bytes) => this.receive(bytes),
        drained: () => undefined,
        closed: () => {
          this.isClosed = true;
        },
      },
    );
    this.handlers.push(() => undefined);
    this.connection.write(connectRequest('', undefined, 0, false, timeoutMs));
    this.waitForReplies();
  }

  send<Body>({ opcode, body, read }: Request<Body>): PendingReply<Body> {
    const reply: PendingReply<Body> = {};
    this.handlers.push((frame) => {
      reply.error = header(frame).error;
      reply.eventsBefore = this.eventCount;
      if (reply.error === 0) reply.body = read(new JuteReader(frame.subarray(REPLY_HEADER_BYTES)));
    });
    const frame = Buffer.concat([request(1, opcode), body]);
    frame.writeInt32BE(frame.length - 4);
    this.connection.write(frame);
    return reply;
  }

  request<Body>(sent: Request<Body>): PendingReply<Body> {
    const reply = this.send(sent);
    this.waitForReplies();
    return reply;
  }

  /** Also returns if the connection closes. */
  waitForReplies(): void {
    this.cluster.until('all replies arrive', () => this.handlers.length === 0 || this.isClosed);
  }

  private receive(bytes: Uint8Array): void {
    this.unread = Buffer.concat([this.unread, bytes]);
    while (this.unread.length >= 4 && this.unread.length >= 4 + this.unread.readInt32BE()) {
      const frame = this.unread.subarray(4, 4 + this.unread.readInt32BE());
      this.unread = this.unread.subarray(4 + frame.length);
      if (header(frame).xid === specialXids.notification) this.eventCount += 1;
      else this.handlers.shift()!(frame);
    }
  }
}
