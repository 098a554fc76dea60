/** Adapts one request and response of Node's HTTP server to the `Http` port of an actor. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type {
  HttpHead,
  HttpReply,
  HttpResponse,
  HttpStream,
  HttpStreamHandlers,
  HttpUpload,
} from '#actors/ports/actor.ts';
import { getBodyChunks, textResponse } from '#actors/shared/http/responses.ts';
import { sumLengths, tryGzip } from './gzip.ts';
import { type MemoryBudget, TurnLimiter } from './limits.ts';

/**
 * The time limit for receiving complete headers or a complete body, as a defence against
 * slow-request attacks.
 */
export const ARRIVAL_TIMEOUT_MS = 30_000;
/** Up to this much buffered output per connection is not charged to the memory budget. */
const UNCOUNTED_BYTES = 16 * 1024;
/**
 * Longer responses are written a few chunks per turn, because the kernel would otherwise copy
 * megabytes for each client at once.
 */
const SINGLE_WRITE_BYTES_MAX = 128 * 1024;
const chunkLimiter = new TurnLimiter(4);

export interface Budgets {
  /** Memory of requests that have not been dispatched yet. */
  readonly arriving: MemoryBudget;
  /** Memory of responses that have not been flushed to the network. */
  readonly unread: MemoryBudget;
}

export class Exchange {
  private readonly request: IncomingMessage;
  private readonly response: ServerResponse;
  private readonly socket: Socket;
  private readonly budgets: Budgets;
  private isAnswered = false;

  constructor(request: IncomingMessage, response: ServerResponse, budgets: Budgets) {
    this.request = request;
    this.response = response;
    this.socket = request.socket;
    this.budgets = budgets;
  }

  /**
   * Ends the response only after the whole request has arrived, because a client that is
   * disconnected while sending never reads the error.
   */
  refuse(status: number, reason: string): void {
    const { request, response } = this;
    const text = `${reason}\n`;
    this.writeHead(textResponse(status, text), Buffer.byteLength(text)).write(text);
    request.resume().once('end', () => response.end());
    this.startArrivalTimeout();
  }

  /** `onComplete` is not called if the body is too large or the client disconnects. */
  readBody(bytesMax: number, onComplete: (body: Uint8Array) => void): void {
    const { request, socket } = this;
    const { arriving } = this.budgets;
    const refuse = () =>
      this.refuse(413, `the request body exceeds the limit of ${bytesMax} bytes`);
    if (Number(request.headers['content-length']) > bytesMax) {
      refuse();
      return;
    }
    const chunks: Buffer[] = [];
    let bytes = 0;
    const stop = () => {
      request.off('data', onData).off('end', end);
      for (const chunk of chunks) arriving.release(socket, chunk);
      return chunks.splice(0);
    };
    const onData = (chunk: Buffer) => {
      bytes += chunk.length;
      chunks.push(chunk);
      if (!socket.destroyed) arriving.hold(socket, chunk);
      if (bytes <= bytesMax) return;
      stop();
      refuse();
    };
    const end = () => onComplete(Buffer.concat(stop()));
    this.sendContinue();
    request.on('data', onData).on('end', end);
    this.startArrivalTimeout();
  }

  upload(): HttpUpload {
    const { request, response } = this;
    this.sendContinue();
    response.once('finish', () => request.resume());
    return {
      read({ data, end }) {
        const onClose = () => response.writableEnded || end(request.readableEnded);
        // The client has disconnected before the actor began to read, so no `close` event will
        // follow.
        if (request.closed) setImmediate(onClose);
        else
          request
            .on('data', (bytes) => response.writableEnded || data(bytes))
            .once('close', onClose);
      },
      pause: () => response.writableEnded || request.pause(),
      resume: () => request.resume(),
    };
  }

  whenGone(gone: () => void): void {
    this.whenClosed(() => this.isAnswered || gone());
  }

  reply(mayCompress: boolean): HttpReply {
    const onComplete = (result: HttpResponse) => {
      this.isAnswered = true;
      const chunks = getBodyChunks(result);
      const compressing = mayCompress && tryGzip(chunks, this.request.headers['accept-encoding']);
      if (!compressing) this.send(result, chunks);
      else {
        const head = { ...result, headers: { ...result.headers, 'Content-Encoding': 'gzip' } };
        void compressing.then((compressed) => this.send(head, compressed));
      }
    };
    return Object.assign(onComplete, { stream: this.stream.bind(this) });
  }

  private stream(head: HttpHead, { gone, drained }: HttpStreamHandlers): HttpStream {
    const { response } = this;
    let isEnded = false;
    this.isAnswered = true;
    this.whenClosed(() => {
      if (isEnded) return;
      isEnded = true;
      gone();
    });
    if (!response.destroyed) this.writeHead(head).flushHeaders();
    const written = () => {
      if (!isEnded && response.writableLength === 0) drained?.();
    };
    return {
      get waitingBytes() {
        return response.writableLength;
      },
      write: (bytes) => {
        if (!isEnded) this.write(bytes, written);
      },
      end: () => {
        if (isEnded) return;
        isEnded = true;
        response.end();
      },
      abort: () => {
        if (!isEnded) response.destroy();
      },
    };
  }

  private send(head: HttpHead, chunks: readonly Uint8Array[]): void {
    const bytes = sumLengths(chunks);
    this.writeHead(head, bytes);
    if (bytes > SINGLE_WRITE_BYTES_MAX) this.sendInTurns(chunks.filter(({ length }) => length > 0));
    else {
      for (const chunk of chunks) this.write(chunk);
      this.response.end();
    }
  }

  private sendInTurns(remaining: Uint8Array[]): void {
    const { response, socket } = this;
    for (const chunk of remaining) if (!socket.destroyed) this.budgets.unread.hold(socket, chunk);
    const next = () => {
      if (remaining.length === 0) response.end();
      else chunkLimiter.schedule(response, () => this.write(remaining.shift()!, next));
    };
    next();
  }

  private write(chunk: Uint8Array, written?: () => void): void {
    const { response, socket } = this;
    const { unread } = this.budgets;
    if (socket.destroyed || chunk.length === 0) return;
    // Otherwise Node 26 merges the writes of a tick into one HTTP chunk, and some Mesos clients
    // expect one record in each (docs/findings/node-http-merges-chunks.sh).
    if (socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    response.write(chunk, () => {
      unread.release(socket, chunk);
      written?.();
    });
    if (response.writableLength > UNCOUNTED_BYTES) unread.hold(socket, chunk);
  }

  private writeHead({ status, contentType, headers }: HttpHead, bytes?: number): ServerResponse {
    return this.response.writeHead(status, {
      ...headers,
      ...(contentType !== undefined && { 'Content-Type': contentType }),
      ...(bytes !== undefined && { 'Content-Length': bytes }),
    });
  }

  /** Answers `Expect: 100-continue`, which curl sends before a large body. */
  private sendContinue(): void {
    if (this.request.headers.expect !== undefined) this.response.writeContinue();
  }

  private startArrivalTimeout(): void {
    const timer = setTimeout(
      () => this.request.complete || this.socket.destroy(),
      ARRIVAL_TIMEOUT_MS,
    ).unref();
    this.request.once('close', () => clearTimeout(timer));
  }

  private whenClosed(run: () => void): void {
    // The client may have disconnected while the actor was handling the request.
    if (this.response.destroyed) setImmediate(run);
    else this.response.once('close', run);
  }
}
