/**
 * Simulated HTTP over simulated TCP, whose segmentation, delays and failures it inherits. A
 * request, and a response's head, chunks and end, each travel as one frame: a 4-byte length
 * followed by MessagePack.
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
} from '#actors/ports/actor.ts';
import { getBodyChunks } from '#actors/shared/http/responses.ts';
import { pack, unpack } from '#protocol/core/codec.ts';
import { assert } from '#protocol/core/errors.ts';
import type { Lifetime } from '../core/lifetime.ts';
import type { SimulatedTcp } from './tcp.ts';

export interface OutgoingRequest {
  readonly method: string;
  readonly path: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /**
   * The body continues with `upload` and `endUpload`. Only for requests of the server's
   * `uploadType`.
   */
  readonly isBodyStreamed?: boolean;
}

export interface ResponseHandlers {
  /** Header names are lowercase. */
  head(status: number, headers: Readonly<Record<string, string>>): void;
  data(bytes: Uint8Array): void;
  end(): void;
}

type Frame =
  | { readonly kind: 'request'; readonly request: OutgoingRequest }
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

  /**
   * Returns the Http port for one run of a process. No browser is simulated, so `ownNames` has no
   * effect.
   */
  attach(node: string, lifetime: Lifetime): Http {
    return {
      listen: (address, handler, failed) => {
        const clients = new Set<ServerConnection>();
        const accept = (connection: TcpConnection): TcpHandlers => {
          const client = new ServerConnection({
            connection,
            address,
            handler,
            onClosed: () => clients.delete(client),
            later: (run) => this.tcp.world.scheduler.after(0, () => lifetime.input(run)),
          });
          clients.add(client);
          return client;
        };
        const listener = this.tcp.attach(node, lifetime).listen(address, accept, failed);
        return {
          close: () => {
            listener.close();
            for (const client of clients) client.connection.destroy();
          },
        };
      },
    };
  }

  /** Opens a keep-alive connection. `closed` is called once, however the connection ends. */
  dial(
    node: string,
    lifetime: Lifetime,
    target: { readonly node: string; readonly port: number },
    closed: () => void,
  ): HttpConnection {
    return new HttpConnection(
      (handlers) => this.tcp.dial(node, lifetime, target.node, handlers, target.port),
      closed,
    );
  }
}

/** The client side of a connection. */
export class HttpConnection {
  /** Tests simulate a slow reader with its `pause` and `resume`. */
  readonly connection: TcpConnection;
  private response: ResponseHandlers | undefined;

  constructor(dial: (handlers: TcpHandlers) => TcpConnection, closed: () => void) {
    const frames = new Frames((frame) => this.receive(frame));
    this.connection = dial({
      data: (bytes) => frames.add(bytes),
      drained: () => undefined,
      closed,
    });
  }

  /** Pipelining is not supported: the previous response must have ended. */
  request(request: OutgoingRequest, response: ResponseHandlers): void {
    assert(this.response === undefined, 'the previous response has not ended');
    this.response = response;
    this.connection.write(framed({ kind: 'request', request }));
  }

  upload(bytes: Uint8Array): void {
    this.connection.write(framed({ kind: 'data', bytes }));
  }

  endUpload(): void {
    this.connection.write(framed({ kind: 'end' }));
  }

  disconnect(): void {
    this.connection.destroy();
  }

  private receive(frame: Frame): void {
    const { response } = this;
    if (frame.kind === 'head') response?.head(frame.status, frame.headers);
    else if (frame.kind === 'data') response?.data(frame.bytes);
    else if (frame.kind === 'end') {
      this.response = undefined;
      response?.end();
    }
  }
}

interface ServerConnectionDeps {
  readonly connection: TcpConnection;
  readonly address: HttpAddress;
  readonly handler: Handler;
  readonly onClosed: () => void;
  readonly later: (run: () => void) => void;
}

/** The server side of a connection. */
class ServerConnection implements TcpHandlers {
  readonly connection: TcpConnection;
  private readonly deps: ServerConnectionDeps;
  private readonly frames = new Frames((frame) => this.receive(frame));
  private isClosed = false;
  /** Handlers of the response that is being streamed. */
  private stream: HttpStreamHandlers | undefined;
  private upload: Upload | undefined;
  /** Callbacks for a client that disconnects before its response starts. */
  private waiting: (() => void)[] = [];

  constructor(deps: ServerConnectionDeps) {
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
    this.isClosed = true;
    this.deps.onClosed();
    this.upload?.add(false);
    this.notifyDisconnect();
  }

  private receive(frame: Frame): void {
    assert(frame.kind !== 'head', 'a client sent a response head');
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
    if (!frame.request.isBodyStreamed) this.upload?.add(true);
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
        if (this.isClosed) this.notifyDisconnect();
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
      if (this.isClosed) this.notifyDisconnect();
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
        abort: () => {
          if (!isOpen()) return;
          this.notifyDisconnect();
          connection.destroy();
        },
      };
    };
    const sendResponse = (response: HttpResponse) => {
      const bytes = Buffer.concat(getBodyChunks(response));
      begin({ ...response, headers: { ...response.headers, 'content-length': `${bytes.length}` } });
      send({ kind: 'data', bytes });
      send({ kind: 'end' });
    };
    return Object.assign(sendResponse, { stream });
  }

  /** The callbacks run as separate inputs, never synchronously. */
  private notifyDisconnect(): void {
    const { stream } = this;
    this.stream = undefined;
    if (stream !== undefined) this.deps.later(() => stream.gone());
    for (const gone of this.waiting.splice(0)) this.deps.later(gone);
  }
}

/** A streamed request body. */
class Upload {
  readonly port: HttpUpload;
  private readonly deps: ServerConnectionDeps;
  /** Undelivered chunks, followed by a boolean that says whether the body was complete. */
  private readonly pending: (Uint8Array | boolean)[] = [];
  private handlers: HttpUploadHandlers | undefined;
  private isClosed = false;

  constructor(deps: ServerConnectionDeps) {
    this.deps = deps;
    this.port = {
      read: (handlers) => {
        this.handlers = handlers;
        deps.later(() => this.deliver());
      },
      pause: () => this.isClosed || deps.connection.pause(),
      resume: () => deps.connection.resume(),
    };
  }

  add(next: Uint8Array | boolean): void {
    if (this.isClosed) return;
    this.pending.push(next);
    this.deps.later(() => this.deliver());
  }

  drop(): void {
    this.isClosed = true;
    this.deps.connection.resume();
  }

  private deliver(): void {
    while (this.handlers !== undefined && !this.isClosed && this.pending.length > 0) {
      const next = this.pending.shift()!;
      this.isClosed = typeof next === 'boolean';
      if (typeof next === 'boolean') this.handlers.end(next);
      else this.handlers.data(next);
    }
  }
}

/** Reassembles frames from TCP segments. */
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
