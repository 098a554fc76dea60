/** Docker's engine, by its HTTP API on a unix socket. Paths have no version: each engine takes them as its own. */
import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { MesozooError } from '../../../../protocol/core/errors.ts';

/** An engine that makes fifty containers at once lets each wait for half a minute. */
const SILENCE_MS = 120_000;

export interface Call {
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
  /** How long the engine may say nothing; 0: for ever. */
  readonly silenceMs?: number;
}

export class EngineError extends MesozooError {
  /** Of HTTP; undefined where the engine did not answer. */
  readonly status: number | undefined;

  constructor(message: string, status?: number) {
    super('LAUNCH_FAILED', message);
    this.status = status;
  }
}

/** What the engine tells of a container, as far as it is read. */
export interface Inspected {
  readonly State: {
    readonly Status: string;
    readonly Running: boolean;
    readonly ExitCode: number;
    readonly OOMKilled: boolean;
  };
}

/** A `route` is method and path: `GET /info`. All calls reject with EngineError. */
export class Engine {
  readonly socket: string;

  constructor(socket: string) {
    this.socket = socket;
  }

  async ask<Answer = void>(route: string, call: Call = {}): Promise<Answer> {
    const response = await this.stream(route, call);
    try {
      return JSON.parse((await text(response)) || 'null');
    } catch (error) {
      throw this.away(error);
    }
  }

  /** Undefined where the engine has no such thing. */
  find<Answer>(route: string, call: Call = {}): Promise<Answer | undefined> {
    return this.ask<Answer>(route, call).catch((error: EngineError) =>
      error.status === 404 ? undefined : Promise.reject(error),
    );
  }

  stream(route: string, call: Call = {}): Promise<IncomingMessage> {
    return new Promise((resolve, reject) =>
      this.send(route, call, reject).on('response', (response) => {
        if (response.statusCode! < 400) resolve(response);
        else void refusalOf(response).then(reject);
      }),
    );
  }

  /** The connection itself, for the streams of a process. */
  takeOver(route: string, body: object): Promise<Socket> {
    const headers = { Connection: 'Upgrade', Upgrade: 'tcp' };
    return new Promise((resolve, reject) =>
      this.send(route, { body, headers }, reject)
        .on('response', (response) => void refusalOf(response).then(reject))
        .on('upgrade', (_, socket, head) => {
          if (head.length > 0) socket.unshift(head);
          resolve(socket.setTimeout(0));
        }),
    );
  }

  private send(route: string, call: Call, failed: (error: EngineError) => void): ClientRequest {
    const [method, path] = route.split(' ');
    const { body, signal, silenceMs = SILENCE_MS } = call;
    const headers = { 'Content-Type': 'application/json', ...call.headers };
    const sent = request({
      socketPath: this.socket,
      agent: false,
      timeout: silenceMs,
      method,
      path,
      headers,
      signal,
    });
    sent.on('timeout', () => sent.destroy(new Error(`silent for ${silenceMs / 1000} s`)));
    sent.on('error', (error) => failed(this.away(error)));
    return sent.end(body && JSON.stringify(body));
  }

  private away(error: unknown): EngineError {
    const { code, message } = error as NodeJS.ErrnoException;
    const advice = code === 'EACCES' ? "add the agent's account to the group docker" : 'start it';
    return new EngineError(
      `Docker's engine does not answer at ${this.socket} (${code ?? message}): ${advice}`,
    );
  }
}

async function refusalOf(response: IncomingMessage): Promise<EngineError> {
  return new EngineError(messageIn(await text(response).catch(String)), response.statusCode);
}

/** Of the body of an answer that says no. */
export function messageIn(body: string): string {
  try {
    return String(JSON.parse(body).message);
  } catch {
    return body.trim();
  }
}

/** As the query of a list takes them. */
export function filters(wanted: Readonly<Record<string, readonly string[]>>): string {
  return `filters=${encodeURIComponent(JSON.stringify(wanted))}`;
}
