/**
 * HTTP between simulated processes: a request, and an answer's head, pieces and end, each travel as one frame (4 bytes
 * length, MessagePack) on a simulated TCP connection, which cuts, delays, holds back and ends as it always does.
 */
import type {
  Http,
  HttpAddress,
  HttpHead,
  HttpReply,
  HttpRequest,
  HttpResponse,
  HttpStreamHandlers,
  HttpUpload,
  HttpUploadHandlers,
  TcpConnection,
  TcpHandlers,
} from '../../actors/ports/actor.ts';
import { getBodyChunks } from '../../actors/shared/http/responses.ts';
import { pack, unpack } from '../../protocol/core/codec.ts';
import { assert } from '../../protocol/core/errors.ts';
import type { Life } from '../life.ts';
import type { SimulatedTcp } from './tcp.ts';

export interface AskedRequest {
  readonly method: string;
  readonly path: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** More of the body follows, by `upload` and `endUpload`: for a request of the server's `uploadType`. */
  readonly goesOn?: boolean;
}

export interface AnswerHandlers {
  /** Names in small letters. */
  head(status: number, headers: Readonly<Record<string, string>>): void;
  data(bytes: Uint8Array): void;
  end(): void;
}

type Frame =
  | { readonly kind: 'request'; readonly request: AskedRequest }
  | {
      readonly kind: 'head';
      readonly status: number;
      readonly headers: Readonly<Record<string, string>>;
    }
  | { readonly kind: 'data'; readonly bytes: Uint8Array }
  | { readonly kind: 'end' };

type Handler = Parameters<Http['listen']>[1];

export class SimulatedHttp {
  private readonly tcp: SimulatedTcp;

  constructor(tcp: SimulatedTcp) {
    this.tcp = tcp;
  }

  /** The port of one run of a process. No browser is simulated: `ownNames` has no effect. */
  attach(node: string, life: Life): Http {
    return {
      listen: (address, handler, failed) => {
        const clients = new Set<ClientOfServer>();
        const accept = (connection: TcpConnection): TcpHandlers => {
          const client = new ClientOfServer({
            connection,
            address,
            handler,
            over: () => clients.delete(client),
            later: (run) => this.tcp.world.scheduler.after(0, () => life.input(run)),
          });
          clients.add(client);
          return client;
        };
        const listener = this.tcp.attach(node, life).listen(address, accept, failed);
        return {
          close: () => {
            listener.close();
            for (const client of clients) client.connection.destroy();
          },
        };
      },
    };
  }

  /** A connection that is kept for one request after the other. `closed` is told once, however it ended. */
  dial(
    node: string,
    life: Life,
    target: { readonly node: string; readonly port: number },
    closed: () => void,
  ): HttpConnection {
    return new HttpConnection(
      (handlers) => this.tcp.dial(node, life, target.node, handlers, target.port),
      closed,
    );
  }
}

/** The client's end. */
export class HttpConnection {
  /** Its `pause` and `resume` make a slow reader. */
  readonly connection: TcpConnection;
  private answer: AnswerHandlers | undefined;

  constructor(dial: (handlers: TcpHandlers) => TcpConnection, closed: () => void) {
    const frames = new Frames((frame) => this.receive(frame));
    this.connection = dial({
      data: (bytes) => frames.add(bytes),
      drained: () => undefined,
      closed,
    });
  }

  /** Once the former answer has ended. */
  ask(request: AskedRequest, answer: AnswerHandlers): void {
    assert(this.answer === undefined, 'a request waits for the end of the answer before it');
    this.answer = answer;
    this.connection.write(framed({ kind: 'request', request }));
  }

  upload(bytes: Uint8Array): void {
    this.connection.write(framed({ kind: 'data', bytes }));
  }

  endUpload(): void {
    this.connection.write(framed({ kind: 'end' }));
  }

  leave(): void {
    this.connection.destroy();
  }

  private receive(frame: Frame): void {
    const { answer } = this;
    if (frame.kind === 'head') answer?.head(frame.status, frame.headers);
    else if (frame.kind === 'data') answer?.data(frame.bytes);
    else if (frame.kind === 'end') {
      this.answer = undefined;
      answer?.end();
    }
  }
}

interface ClientDeps {
  readonly connection: TcpConnection;
  readonly address: HttpAddress;
  readonly handler: Handler;
  readonly over: () => void;
  readonly later: (run: () => void) => void;
}

/** One client as its server has it. */
class ClientOfServer implements TcpHandlers {
  readonly connection: TcpConnection;
  private readonly deps: ClientDeps;
  private readonly frames = new Frames((frame) => this.receive(frame));
  private isOver = false;
  /** Of the answer that is being written. */
  private stream: HttpStreamHandlers | undefined;
  private upload: Upload | undefined;
  /** Who wants to know if the client goes before its answer begins. */
  private waiting: (() => void)[] = [];

  constructor(deps: ClientDeps) {
    this.deps = deps;
    this.connection = deps.connection;
  }

  data(bytes: Uint8Array): void {
    this.frames.add(bytes);
  }

  drained(): void {
    this.stream?.drained?.();
  }

  closed(): void {
    this.isOver = true;
    this.deps.over();
    this.upload?.add(false);
    this.tellGone();
  }

  private receive(frame: Frame): void {
    assert(frame.kind !== 'head', 'clients send requests');
    if (frame.kind !== 'request') {
      this.upload?.add(frame.kind === 'end' || new Uint8Array(frame.bytes));
      return;
    }
    const { method, path, query = {}, headers = {}, body = new Uint8Array() } = frame.request;
    const reply = this.replyTo(method);
    const { address, handler } = this.deps;
    const { uploadType } = address;
    const isUpload = uploadType !== undefined && lowerCased(headers)['content-type'] === uploadType;
    const bodyBytesMax = isUpload ? undefined : address.bodyBytesMax;
    this.upload = isUpload ? new Upload(this.deps) : undefined;
    if (body.length > 0) this.upload?.add(new Uint8Array(body));
    if (!frame.request.goesOn) this.upload?.add(true);
    if (bodyBytesMax !== undefined && body.length > bodyBytesMax) {
      reply({ status: 413, contentType: 'text/plain; charset=utf-8', body: '' });
      return;
    }
    const request: HttpRequest = {
      method,
      path,
      query: new Map(Object.entries(query)),
      headers: new Map(Object.entries(lowerCased(headers))),
      body: bodyBytesMax === undefined ? new Uint8Array() : new Uint8Array(body),
      upload: this.upload?.port,
      whenGone: (gone) => {
        this.waiting.push(gone);
        if (this.isOver) this.tellGone();
      },
    };
    handler(request, reply);
  }

  private replyTo(method: string): HttpReply {
    const send = (frame: Frame) => {
      if (frame.kind === 'head') this.waiting = [];
      if (frame.kind === 'end') this.upload?.drop();
      if (frame.kind !== 'data' || method !== 'HEAD') this.connection.write(framed(frame));
    };
    const begin = ({ status, contentType, headers }: HttpHead) =>
      send({
        kind: 'head',
        status,
        headers: lowerCased({ ...headers, ...(contentType && { 'content-type': contentType }) }),
      });
    const stream: HttpReply['stream'] = (head, handlers) => {
      this.stream = handlers;
      if (this.isOver) this.tellGone();
      begin({ ...head, headers: { ...head.headers, 'transfer-encoding': 'chunked' } });
      const isOpen = () => this.stream === handlers;
      const { connection } = this;
      return {
        get waitingBytes() {
          return connection.waitingBytes;
        },
        write: (bytes) => {
          if (isOpen() && bytes.length > 0) send({ kind: 'data', bytes });
        },
        end: () => {
          if (!isOpen()) return;
          this.stream = undefined;
          send({ kind: 'end' });
        },
        cutOff: () => {
          if (!isOpen()) return;
          this.tellGone();
          connection.destroy();
        },
      };
    };
    const whole = (answer: HttpResponse) => {
      const bytes = Buffer.concat(getBodyChunks(answer));
      begin({ ...answer, headers: { ...answer.headers, 'content-length': `${bytes.length}` } });
      send({ kind: 'data', bytes });
      send({ kind: 'end' });
    };
    return Object.assign(whole, { stream });
  }

  /** An input of its own: never inside a call. */
  private tellGone(): void {
    const { stream } = this;
    this.stream = undefined;
    if (stream !== undefined) this.deps.later(() => stream.gone());
    for (const gone of this.waiting.splice(0)) this.deps.later(gone);
  }
}

/** A body that comes over time. */
class Upload {
  readonly port: HttpUpload;
  private readonly deps: ClientDeps;
  /** Bytes, and at last whether they were all. */
  private readonly untold: (Uint8Array | boolean)[] = [];
  private handlers: HttpUploadHandlers | undefined;
  private isOver = false;

  constructor(deps: ClientDeps) {
    this.deps = deps;
    this.port = {
      read: (handlers) => {
        this.handlers = handlers;
        deps.later(() => this.tell());
      },
      pause: () => this.isOver || deps.connection.pause(),
      resume: () => deps.connection.resume(),
    };
  }

  add(next: Uint8Array | boolean): void {
    if (this.isOver) return;
    this.untold.push(next);
    this.deps.later(() => this.tell());
  }

  drop(): void {
    this.isOver = true;
    this.deps.connection.resume();
  }

  private tell(): void {
    while (this.handlers !== undefined && !this.isOver && this.untold.length > 0) {
      const next = this.untold.shift()!;
      this.isOver = typeof next === 'boolean';
      if (typeof next === 'boolean') this.handlers.end(next);
      else this.handlers.data(next);
    }
  }
}

/** Puts together again what TCP has cut. */
class Frames {
  private readonly receive: (frame: Frame) => void;
  private rest = Buffer.alloc(0);

  constructor(receive: (frame: Frame) => void) {
    this.receive = receive;
  }

  add(bytes: Uint8Array): void {
    this.rest = Buffer.concat([this.rest, bytes]);
    while (this.rest.length >= 4 && this.rest.length >= 4 + this.rest.readUInt32BE()) {
      const end = 4 + this.rest.readUInt32BE();
      const frame = unpack(this.rest.subarray(4, end)) as Frame;
      this.rest = this.rest.subarray(end);
      this.receive(frame);
    }
  }
}

function framed(frame: Frame): Uint8Array {
  const content = pack(frame);
  const length = Buffer.alloc(4);
  length.writeUInt32BE(content.length);
  return Buffer.concat([length, content]);
}

function lowerCased(headers: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]),
  );
}
