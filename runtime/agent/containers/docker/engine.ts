/**
 * A client for the Docker engine's HTTP API on a Unix socket. Paths are unversioned, so each engine
 * uses its own API version.
 */
import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import {
  anyNumber,
  anyText,
  type Check,
  type Checked,
  flag,
  matching,
  optional,
  record,
  requireValid,
} from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from '../../../basics/try-read.ts';

/** An engine that creates fifty containers at once can take half a minute to respond. */
const IDLE_TIMEOUT_MS = 120_000;

export interface RequestOptions {
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
  /** The socket's idle timeout; 0 disables it. */
  readonly idleTimeoutMs?: number;
}

interface JsonRequestOptions<Reply> extends RequestOptions {
  /** Without it, any JSON is accepted. */
  readonly reply?: Check<Reply>;
}

export class EngineError extends MesozooError {
  /** The HTTP status; undefined if the engine did not respond. */
  readonly status: number | undefined;

  constructor(message: string, status?: number) {
    super('LAUNCH_FAILED', message);
    this.status = status;
  }
}

/** The fields of `docker inspect` that the agent uses. */
export const inspected = record({
  State: record({
    Status: anyText,
    Running: flag,
    ExitCode: anyNumber,
    OOMKilled: flag,
    StartedAt: optional(anyText),
  }),
});
export type Inspected = Checked<typeof inspected>;
/** The id of a container or of an exec, which becomes part of routes. */
export const objectId = matching(/^[\w-]+$/);

/** A `route` is a method and a path, such as `GET /info`. All calls reject with EngineError. */
export class Engine {
  readonly socket: string;

  constructor(socket: string) {
    this.socket = socket;
  }

  async request<Reply = void>(
    route: string,
    options: JsonRequestOptions<Reply> = {},
  ): Promise<Reply> {
    const body = await text(await this.stream(route, options)).catch((error) => {
      throw this.toUnavailableError(error);
    });
    try {
      const value = JSON.parse(body || 'null');
      return options.reply ? requireValid(value, options.reply) : value;
    } catch (error) {
      // The parser's message would quote the reply, which may have a task's environment.
      const reason = error instanceof MesozooError ? error.message : 'it is not JSON';
      throw new EngineError(
        `cannot read the reply to ${route} (${reason}): check that ${this.socket} is a Docker engine's socket`,
      );
    }
  }

  /** Resolves with the reason if the engine does not respond. */
  ping(idleTimeoutMs?: number): Promise<string | undefined> {
    return this.request('HEAD /_ping', { idleTimeoutMs }).then(
      () => undefined,
      ({ message }: Error) => message,
    );
  }

  /** Resolves with undefined on 404. */
  find<Reply = void>(
    route: string,
    options: JsonRequestOptions<Reply> = {},
  ): Promise<Reply | undefined> {
    return this.request<Reply>(route, options).catch((error: EngineError) =>
      error.status === 404 ? undefined : Promise.reject(error),
    );
  }

  stream(route: string, options: RequestOptions = {}): Promise<IncomingMessage> {
    return new Promise((resolve, reject) =>
      this.send(route, options, reject).on('response', (response) => {
        if (response.statusCode! < 400) resolve(response);
        else void readError(response).then(reject);
      }),
    );
  }

  /** Upgrades the connection to a raw socket that carries the streams of a process. */
  upgrade(route: string, body: object): Promise<Socket> {
    const headers = { Connection: 'Upgrade', Upgrade: 'tcp' };
    return new Promise((resolve, reject) =>
      this.send(route, { body, headers }, reject)
        .on('response', (response) => void readError(response).then(reject))
        .on('upgrade', (_, socket, head) => {
          if (head.length > 0) socket.unshift(head);
          resolve(socket.setTimeout(0));
        }),
    );
  }

  private send(
    route: string,
    options: RequestOptions,
    failed: (error: EngineError) => void,
  ): ClientRequest {
    const [method, path] = route.split(' ');
    const { body, signal, idleTimeoutMs = IDLE_TIMEOUT_MS } = options;
    const headers = { 'Content-Type': 'application/json', ...options.headers };
    const sent = request({
      socketPath: this.socket,
      agent: false,
      timeout: idleTimeoutMs,
      method,
      path,
      headers,
      signal,
    });
    sent.on('timeout', () => sent.destroy(new Error(`no response for ${idleTimeoutMs / 1000} s`)));
    sent.on('error', (error) => failed(this.toUnavailableError(error)));
    return sent.end(body && JSON.stringify(body));
  }

  private toUnavailableError(error: unknown): EngineError {
    const { code, message } = error as NodeJS.ErrnoException;
    const advice = code === 'EACCES' ? "add the agent's account to the group docker" : 'start it';
    return new EngineError(
      `the Docker engine is not responding at ${this.socket} (${code ?? message}): ${advice}, or name another with --docker-socket`,
    );
  }
}

async function readError(response: IncomingMessage): Promise<EngineError> {
  return new EngineError(
    parseErrorMessage(await text(response).catch(String)),
    response.statusCode,
  );
}

/** Extracts the message from the body of an error response. */
export function parseErrorMessage(body: string): string {
  return tryRead(() => String(JSON.parse(body).message)) ?? body.trim();
}

/** Encodes the `filters` query parameter. */
export function encodeFilters(filters: Readonly<Record<string, readonly string[]>>): string {
  return `filters=${encodeURIComponent(JSON.stringify(filters))}`;
}
