/** The client of the task file API, for agents and the CLI: requests with retries. */
import { request as httpRequest } from 'node:http';
import type { Agent } from 'node:https';
import { setTimeout as pause } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import { crc32 } from 'node:zlib';
import { decode, encode } from '#protocol/core/codec.ts';
import { type ErrorBody, isTransient, MesozooError } from '#protocol/core/errors.ts';
import type { FileChunk, FileReplies, FileRequestBody } from '#protocol/tasks/spec/task-files.ts';

/** Sends a request to one agent under one grant. */
export type FileRequester = <Request extends FileRequestBody>(
  request: Request,
) => Promise<FileReplies[Request['do']]>;

/** Long enough for an agent to restart. */
export const RETRY_TIMEOUT_MS = 30_000;
/** Long enough for a host to reboot. A task keeps its resources meanwhile. */
export const OUTAGE_TIMEOUT_MS = 600_000;
const RETRY_MS = 250;
const IDLE_TIMEOUT_MS = 15_000;
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Retries transient errors for up to `timeoutMs`. A chunk with a wrong CRC counts as a transient
 * error.
 */
export async function withRetries<Reply extends object>(
  send: () => Promise<Reply>,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<Reply> {
  let sinceMs: number | undefined;
  for (;;) {
    signal?.throwIfAborted();
    try {
      const reply: Partial<FileChunk> = await send();
      const { data } = reply;
      // A reply without `data`, such as a listing, is no chunk and has no CRC.
      if (data === undefined || (data instanceof Uint8Array && crc32(data) === reply.crc32))
        return reply as Reply;
      throw new MesozooError('CONNECTION_LOST', 'chunks were corrupted in transit');
    } catch (error) {
      if (!(error instanceof MesozooError && isTransient(error))) throw error;
      // A busy agent is alive, so waiting for our turn does not count toward the timeout.
      if (sinceMs === undefined || error.code === 'TOO_MANY_REQUESTS') sinceMs = performance.now();
      if (performance.now() - sinceMs > timeoutMs) throw error;
    }
    await pause(RETRY_MS, undefined, { signal });
  }
}

/**
 * Retries a request to the agent that `source` describes, for as long as its host may be away. A
 * port that does not answer although its agent does is a mistake, and gets only `portTimeoutMs`.
 */
export function requestArtifacts<Reply extends object>(
  send: () => Promise<Reply>,
  source: string,
  signal: AbortSignal,
  portTimeoutMs = RETRY_TIMEOUT_MS,
): Promise<Reply> {
  const sendToPort = () =>
    withRetries(send, portTimeoutMs, signal).catch((error) => {
      if (error.code !== 'CONNECTION_LOST') throw error;
      throw new MesozooError(
        'NO_FILE',
        `${source} cannot be reached (${error.message}); start it with an --http-host or --url that other agents reach`,
      );
    });
  return withRetries(sendToPort, OUTAGE_TIMEOUT_MS, signal).catch((error) => {
    if (!isTransient(error)) throw error;
    throw new MesozooError(
      'NO_AGENT',
      `${source} is gone; start it and retry this task, or run both tasks again`,
    );
  });
}

/**
 * Where an agent serves files, as it has reported over NATS. Only the certificate with `fingerprint`
 * is accepted, whatever its CA and the clock. Without one, Node's CAs verify an https URL.
 */
export interface AgentLocation {
  readonly url: string;
  readonly fingerprint?: string | undefined;
}

/**
 * Rejects with the agent's error, or with CONNECTION_LOST. Avoids `fetch`, which blocks some ports.
 */
export async function post(
  location: AgentLocation,
  request: object,
  signal?: AbortSignal,
): Promise<object> {
  let reply: Record<string, unknown>;
  try {
    reply = decode(await exchange(location, encode(request, 'msgpack'), signal)).value;
  } catch (cause) {
    const { message, code } = cause as NodeJS.ErrnoException;
    const reason =
      cause instanceof MesozooError ? 'the response is not from an agent' : message || code;
    throw new MesozooError('CONNECTION_LOST', `${location.url}: ${reason}`, { cause });
  }
  if (reply.error !== undefined) throw MesozooError.fromBody(reply.error as ErrorBody);
  return reply;
}

let pinningAgent: Agent | undefined;

/** `exchange` verifies these connections. A resumed session would present no certificate. */
function getPinningAgent(): Agent {
  pinningAgent ??= new (process.getBuiltinModule('node:https').Agent)({
    keepAlive: true,
    timeout: IDLE_TIMEOUT_MS,
    rejectUnauthorized: false,
    maxCachedSessions: 0,
  });
  return pinningAgent;
}

function exchange(
  { url, fingerprint }: AgentLocation,
  body: Uint8Array,
  signal: AbortSignal | undefined,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const request = url.startsWith('https:')
      ? process.getBuiltinModule('node:https').request
      : httpRequest;
    const outgoing = request(
      url,
      {
        method: 'POST',
        timeout: IDLE_TIMEOUT_MS,
        signal,
        agent: fingerprint ? getPinningAgent() : undefined,
      },
      (response) => {
        const chunks: Buffer[] = [];
        if (!(Number(response.headers['content-length']) <= RESPONSE_BYTES_MAX))
          outgoing.destroy(
            new Error(`the response (status ${response.statusCode}) is not from an agent`),
          );
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('end', () => resolve(Buffer.concat(chunks))).on('error', reject);
      },
    );
    outgoing.on('timeout', () => outgoing.destroy(new Error('no answer'))).on('error', reject);
    if (!fingerprint) return void outgoing.end(body);
    outgoing.once('socket', (socket) => {
      // Nothing, not even a header, is sent before `end`.
      const verifyAndSend = () =>
        (socket as TLSSocket).getPeerCertificate()?.fingerprint256 === fingerprint
          ? outgoing.end(body)
          : outgoing.destroy(new Error("the server's certificate is not the agent's"));
      if (outgoing.reusedSocket) verifyAndSend();
      else socket.once('secureConnect', verifyAndSend);
    });
  });
}

/**
 * Processes `concurrency` items at a time. After a failure, starts no more and waits for those in
 * flight.
 */
export async function forEachConcurrently<Item>(
  items: readonly Item[],
  concurrency: number,
  act: (item: Item) => Promise<void>,
): Promise<void> {
  const failures: unknown[] = [];
  let next = 0;
  const work = async () => {
    while (failures.length === 0 && next < items.length)
      await act(items[next++]!).catch((error) => failures.push(error));
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  if (failures.length > 0) throw failures[0];
}
