/** One request of Node's server and its answer, as the HTTP port hands them to an actor. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type {
  HttpAnswer,
  HttpHead,
  HttpReply,
  HttpStream,
  HttpStreamHandlers,
  HttpUpload,
} from '../../../actors/ports/actor.ts';
import { piecesOf, textAnswer } from '../../../actors/shared/http/answers.ts';
import { type MemoryBudget, Turns } from './bounds.ts';
import { gzipped, lengthOf } from './gzip.ts';

/** Until a head, or a body, is there as a whole; whoever is slower than this has another purpose. */
export const ARRIVAL_TIMEOUT_MS = 30_000;
/** So much of each connection's answers is not worth counting. */
const UNCOUNTED_BYTES = 16 * 1024;
/** The kernel copies megabytes for each reader that is given them at once: longer answers leave a few pieces a turn. */
const AT_ONCE_BYTES = 128 * 1024;
const pieceTurns = new Turns(4);

export interface Budgets {
  /** Requests that are not handed on yet. */
  readonly arriving: MemoryBudget;
  /** Answers that the network has not taken. */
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

  /** The answer ends only after the request: a client that is cut off while it sends never reads why. */
  refuse(status: number, why: string): void {
    const { request, response } = this;
    const text = `${why}\n`;
    this.begin(textAnswer(status, text), Buffer.byteLength(text)).write(text);
    request.resume().once('end', () => response.end());
    this.limitArrival();
  }

  /** `whole` is not called for one that is refused, or whose client goes in the midst of it. */
  readBody(bytesMax: number, whole: (body: Uint8Array) => void): void {
    const { request, socket } = this;
    const { arriving } = this.budgets;
    const refuse = () => this.refuse(413, `a request may carry ${bytesMax} bytes`);
    if (Number(request.headers['content-length']) > bytesMax) {
      refuse();
      return;
    }
    const pieces: Buffer[] = [];
    let bytes = 0;
    const stop = () => {
      request.off('data', take).off('end', end);
      for (const piece of pieces) arriving.release(socket, piece);
      return pieces.splice(0);
    };
    const take = (piece: Buffer) => {
      bytes += piece.length;
      pieces.push(piece);
      if (!socket.destroyed) arriving.hold(socket, piece);
      if (bytes <= bytesMax) return;
      stop();
      refuse();
    };
    const end = () => whole(Buffer.concat(stop()));
    this.invite();
    request.on('data', take).on('end', end);
    this.limitArrival();
  }

  upload(): HttpUpload {
    const { request, response } = this;
    this.invite();
    response.once('finish', () => request.resume());
    return {
      read({ data, end }) {
        const over = () => response.writableEnded || end(request.readableEnded);
        if (request.closed) setImmediate(over);
        else
          request.on('data', (bytes) => response.writableEnded || data(bytes)).once('close', over);
      },
      pause: () => response.writableEnded || request.pause(),
      resume: () => request.resume(),
    };
  }

  whenGone(gone: () => void): void {
    this.whenClosed(() => this.isAnswered || gone());
  }

  reply(mayCompress: boolean): HttpReply {
    const whole = (answer: HttpAnswer) => {
      this.isAnswered = true;
      const pieces = piecesOf(answer);
      const compressing = mayCompress && gzipped(pieces, this.request.headers['accept-encoding']);
      if (!compressing) this.send(answer, pieces);
      else {
        const head = { ...answer, headers: { ...answer.headers, 'Content-Encoding': 'gzip' } };
        void compressing.then((compressed) => this.send(head, compressed));
      }
    };
    return Object.assign(whole, { stream: this.stream.bind(this) });
  }

  private stream(head: HttpHead, { gone, drained }: HttpStreamHandlers): HttpStream {
    const { response } = this;
    let isOver = false;
    this.isAnswered = true;
    this.whenClosed(() => {
      if (isOver) return;
      isOver = true;
      gone();
    });
    if (!response.destroyed) this.begin(head).flushHeaders();
    const written = () => {
      if (!isOver && response.writableLength === 0) drained?.();
    };
    return {
      get waitingBytes() {
        return response.writableLength;
      },
      write: (bytes) => {
        if (!isOver) this.write(bytes, written);
      },
      end: () => {
        if (isOver) return;
        isOver = true;
        response.end();
      },
      cutOff: () => {
        if (!isOver) response.destroy();
      },
    };
  }

  private send(head: HttpHead, pieces: readonly Uint8Array[]): void {
    const bytes = lengthOf(pieces);
    this.begin(head, bytes);
    if (bytes > AT_ONCE_BYTES) this.sendInTurns(pieces.filter(({ length }) => length > 0));
    else {
      for (const piece of pieces) this.write(piece);
      this.response.end();
    }
  }

  private sendInTurns(left: Uint8Array[]): void {
    const { response, socket } = this;
    for (const piece of left) if (!socket.destroyed) this.budgets.unread.hold(socket, piece);
    const next = () => {
      if (left.length === 0) response.end();
      else pieceTurns.take(response, () => this.write(left.shift()!, next));
    };
    next();
  }

  private write(piece: Uint8Array, written?: () => void): void {
    const { response, socket } = this;
    const { unread } = this.budgets;
    if (socket.destroyed || piece.length === 0) return;
    response.write(piece, () => {
      unread.release(socket, piece);
      written?.();
    });
    if (response.writableLength > UNCOUNTED_BYTES) unread.hold(socket, piece);
  }

  private begin({ status, contentType, headers }: HttpHead, bytes?: number): ServerResponse {
    return this.response.writeHead(status, {
      ...headers,
      ...(contentType !== undefined && { 'Content-Type': contentType }),
      ...(bytes !== undefined && { 'Content-Length': bytes }),
    });
  }

  /** curl asks before it sends a large body. */
  private invite(): void {
    if (this.request.headers.expect !== undefined) this.response.writeContinue();
  }

  private limitArrival(): void {
    const timer = setTimeout(
      () => this.request.complete || this.socket.destroy(),
      ARRIVAL_TIMEOUT_MS,
    ).unref();
    this.request.once('close', () => clearTimeout(timer));
  }

  private whenClosed(run: () => void): void {
    if (this.response.destroyed) setImmediate(run);
    else this.response.once('close', run);
  }
}
