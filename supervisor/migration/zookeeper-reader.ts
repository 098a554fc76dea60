/** A read-only client of ZooKeeper's protocol, which pipelines requests and never reconnects. */
import { connect, type Socket } from 'node:net';
import { FrameDecoder } from '#actors/coord/api/zookeeper/wire/framing.ts';
import { type JuteReader, JuteWriter } from '#actors/coord/api/zookeeper/wire/jute.ts';
import { opcodes, specialXids } from '#actors/coord/api/zookeeper/wire/opcodes.ts';
import { MesozooError } from '#protocol/core/errors.ts';

const TIMEOUT_MS = 30_000;
const REPLY_BYTES_MAX = 256 * 1024 * 1024;
const NO_NODE = -101;
const NO_AUTH = -102;
const SESSION_REQUIRES_AUTH = -124;

/** Every method but `close` rejects with UNAVAILABLE or MARSHALLING_ERROR. */
export class ZooKeeperReader {
  readonly address: string;
  private socket: Socket | undefined;
  private readonly writer = new JuteWriter();
  /** Replies come in the order of their requests. */
  private readonly pending: PromiseWithResolvers<JuteReader>[] = [];
  private failure: MesozooError | undefined;
  private xid = 0;

  /** `address` is `host[:port]`. */
  constructor(address: string) {
    this.address = address;
  }

  /** `credentials` are `user:password` of the digest scheme. Also rejects with BAD_ARGUMENT. */
  async open(credentials: readonly string[]): Promise<void> {
    const url = URL.parse(`zk://${this.address}`);
    if (!url?.hostname || url.pathname !== '')
      throw new MesozooError('BAD_ARGUMENT', `"${this.address}" is not one server's host:port`);
    const frames = new FrameDecoder();
    this.socket = connect(Number(url.port || 2181), url.hostname.replace(/^\[|\]$/g, ''))
      .setNoDelay()
      .setTimeout(TIMEOUT_MS, () => this.fail('it does not respond'))
      .on('error', (error) => this.fail(error.message))
      .on('close', () => this.fail('it closed the connection'))
      .on('data', (chunk: Buffer) => {
        frames.push(chunk);
        while (this.failure === undefined) {
          const frame = frames.next(REPLY_BYTES_MAX);
          if (frame === undefined) break;
          if (frame === 'bad') this.fail('it speaks another protocol');
          else this.pending.shift()?.resolve(frame);
        }
      });
    await this.send((writer) => {
      writer.int(0);
      writer.long(0);
      writer.int(TIMEOUT_MS);
      writer.long(0);
      writer.buffer(new Uint8Array(16));
    });
    for (const credential of credentials)
      await this.request(opcodes.auth, (writer) => {
        writer.int(0);
        writer.string('digest');
        writer.string(credential);
      });
    await this.request(opcodes.sync, (writer) => writer.string('/'));
  }

  async read(path: string) {
    const get = (type: number) =>
      this.request(type, (writer) => {
        writer.string(path);
        if (type !== opcodes.getAcl) writer.bool(false);
      });
    const [node, acl, children] = await Promise.all([
      get(opcodes.getData),
      get(opcodes.getAcl),
      get(opcodes.getChildren),
    ]);
    // A string is `missing` or `unreadable`. Any of the three requests can yield one, because the
    // znode may be deleted, or its ACL changed, between them.
    if (typeof node === 'string') return node;
    if (typeof acl === 'string') return acl;
    if (typeof children === 'string') return children;
    const fields = {
      data: node.buffer(),
      acl: acl.acl(),
      czxid: node.hex(),
      mzxid: node.hex(),
      ctime: node.long(),
      mtime: node.long(),
      version: node.int(),
      cversion: node.int(),
      aversion: node.int(),
      ephemeralOwner: node.hex(),
      dataLength: node.int(),
      numChildren: node.int(),
      pzxid: node.hex(),
    };
    return { fields, children: children.strings() };
  }

  async close(): Promise<void> {
    if (this.socket === undefined) return;
    // If this fails, the session expires.
    await this.request(opcodes.closeSession, () => undefined).catch(() => undefined);
    this.socket.destroy();
  }

  private async request(type: number, writeBody: (writer: JuteWriter) => void) {
    const reply = await this.send((writer) => {
      writer.int(type === opcodes.auth ? specialXids.auth : ++this.xid);
      writer.int(type);
      writeBody(writer);
    });
    const [, , error] = [reply.int(), reply.long(), reply.int()];
    if (error === NO_NODE) return 'missing' as const;
    if (error === NO_AUTH) return 'unreadable' as const;
    if (error === SESSION_REQUIRES_AUTH)
      throw this.fail('it needs a login: add --auth USER:PASSWORD');
    if (error !== 0) throw this.fail(`it replied with error ${error}`);
    return reply;
  }

  private send(write: (writer: JuteWriter) => void): Promise<JuteReader> {
    const { writer, failure } = this;
    if (failure !== undefined) return Promise.reject(failure);
    if (writer.length === 0) queueMicrotask(() => this.socket!.write(writer.take()));
    writer.begin();
    write(writer);
    writer.end();
    const reply = Promise.withResolvers<JuteReader>();
    this.pending.push(reply);
    return reply.promise;
  }

  private fail(cause: string): MesozooError {
    this.failure ??= new MesozooError(
      'UNAVAILABLE',
      `cannot read from ${this.address} (${cause}): check that it serves ZooKeeper clients without TLS or SASL`,
    );
    this.socket!.destroy();
    for (const { reject } of this.pending.splice(0)) reject(this.failure);
    return this.failure;
  }
}
