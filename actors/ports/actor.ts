/**
 * The interface of every actor, and the ports through which it does I/O.
 *
 * An actor is synchronous: messages, timers, completed writes and process exits arrive as calls of
 * the handlers that it passed to its ports; nothing is awaited. The host (../core/host.ts) runs
 * them one at a time from a mailbox and calls `endTurn` after each batch, so that the batch is
 * proposed, saved and sent once. The same actors run on `runtime/` (real I/O) and on `simulation/`
 * (virtual, seeded I/O).
 */

import type { z } from 'zod';
import type { ErrorBody } from '#protocol/core/errors.ts';
import type { ServiceName } from '#protocol/nats/subjects.ts';
import type { ClockReport } from '#protocol/tasks/in-use.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import type { EventLog } from './event-log.ts';
import type { HttpClient } from './http-client.ts';
import type { Inspection } from './inspection.ts';

export interface Actor {
  /** Called once, before any input. */
  start(): void;
  /** Called after every batch of inputs. */
  endTurn(): void;
  /**
   * Shuts down gracefully (withdraws endpoints, closes sessions, kills tasks). Calls `done` when
   * the ports are no longer needed.
   */
  stop(done: () => void): void;
}

export interface Ports {
  readonly clock: Clock;
  /** Masters and agents have one. Read it with `getTrustedClock`. */
  readonly trustedClock?: TrustedClock | undefined;
  readonly random: Random;
  readonly transport: Transport;
  readonly log: Logger;
  /** Absent if no inspector can connect. */
  readonly inspection?: Inspection | undefined;
  /** Absent in simulation. */
  readonly ownProcess?: ProcessInfo | undefined;
  /** Coords and masters have one, except in simulation. */
  readonly events?: EventLog | undefined;
  /** Only a master has one. */
  readonly httpClient?: HttpClient | undefined;
}

export interface ProcessInfo {
  /** Load, CPUs and memory of the host, named as in Mesos' `/system/stats.json`. */
  system(): Record<string, number>;
  /** The log level as Mesos numbers it: 0 is the default, and anything higher is `debug`. */
  verbosity(): number;
  setVerbosity(level: number, durationMs: number): void;
}

export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Milliseconds since an arbitrary moment; never decreases. Use it for durations and timeouts. */
  monotonicMs(): number;
  /** Milliseconds since 1970, for display and for `ctime`. May jump. */
  wallMs(): number;
  /** Like `monotonicMs`, but since the host's boot, and including the time of a suspend. */
  uptimeMs(): number;
  after(delayMs: number, handler: () => void): Timer;
}

/** Wall time for ages and expiry, in milliseconds since 1970. A wrong clock deletes nothing early. */
export interface TrustedClock {
  /** The earliest that it can be now. Compare with it to decide that something has expired. */
  nowMs(): number;
  /** The latest that it can be now. Store it as the time from which an age counts. */
  stampMs(): number;
  /** The size of a step on probation that a person should check; negative for a step back. */
  suspectStepMs(): number | undefined;
  /** Returns what other processes pass to `onReport`; undefined if no time is reliable. */
  report(): ClockReport | undefined;
  onReport(source: string, report: ClockReport | undefined): void;
}

export interface Random {
  /** In [0, 1). */
  next(): number;
  bytes(count: number): Uint8Array;
}

/** The logger writes the excluded keys itself. */
export type LogFields = Record<string, unknown> & {
  readonly [Key in 'level' | 'time' | 'pid' | 'message']?: never;
};

/** A structured logger: each entry is a short constant message with fields. */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  child(fields: LogFields): Logger;
}

// ── Transport: NATS ─────────────────────────────────────────────────────────────────────────────────────────

export interface Delivery {
  readonly subject: string;
  /** Remains valid after the handler returns. Must not be modified. */
  readonly payload: Uint8Array;
  /** The reply subject of a request. Absent for a plain publish. */
  readonly reply?: string;
  /** The header `Nats-Msg-Id`, unless it is empty. */
  readonly messageId?: string;
  /** The headers `traceparent` and `tracestate`, if they are valid. */
  readonly trace?: TraceContext | undefined;
  /** The header `Mesozoo-Sender`, in which a server names its cluster (shared/cluster-filter.ts). */
  readonly sender?: string | undefined;
  /** The NATS status of a reply without payload. 503 means "no responders". */
  readonly status?: number;
}

export interface Subscription {
  /** Unsubscribes immediately. Messages that were not yet delivered are dropped. */
  unsubscribe(): void;
  /**
   * Stops new messages but still delivers those in flight. Use it for a queue group, where no other
   * subscriber would get them. `drained` is called once, asynchronously, when they are delivered or
   * the connection breaks; never after `unsubscribe`.
   */
  drain(drained: () => void): void;
}

export interface Endpoint {
  /** NATS service that the endpoint belongs to (`$SRV.INFO.<service>`). */
  readonly service: ServiceName;
  /** Name within the service: letters, digits, `-` and `_`. */
  readonly name: string;
  readonly subject: string;
  /** Members of a queue group share the requests. A leader's endpoint has its own group. */
  readonly queue: string;
  readonly description?: string;
  /** The request schema, published as JSON Schema in `$SRV.INFO`. The actor does the validation. */
  readonly schema?: z.ZodType;
}

/**
 * Publish and subscribe as NATS does it: at most once. Messages between one publisher and one subscriber keep
 * their order while both stay connected; any may be lost, and after a reconnect some may come twice.
 */
export interface Transport {
  /** The subject prefix (without a final dot) that only this connection may subscribe to. */
  readonly inbox: string;
  /**
   * For a client's connection: the logged-in user, whose subjects its requests use. Defaults to
   * `local`.
   */
  readonly owner?: string | undefined;
  /** For a server's connection: the prefixes of reply subjects that the operator has added. */
  readonly replyPrefixes?: readonly string[] | undefined;
  /** The `max_payload` that the server has announced. It can change at any time. */
  readonly maxPayloadBytes: number;
  /**
   * Throws PAYLOAD_TOO_LARGE. Does not throw while disconnected: the message is lost or sent later,
   * as in NATS.
   */
  publish(subject: string, payload: Uint8Array, options?: PublishOptions): void;
  subscribe(
    subject: string,
    handler: (delivery: Delivery) => void,
    options?: { queue?: string },
  ): Subscription;
  /** Offers an endpoint as a NATS service, visible to `$SRV.PING`, `INFO` and `STATS`; `unsubscribe` and `drain` withdraw it. */
  serve(endpoint: Endpoint, handler: (delivery: Delivery) => void): Subscription;
  isConnected(): boolean;
  /** Calls `handler` on every disconnect and reconnect. */
  onConnection(handler: (connected: boolean) => void): void;
  /** Undefined if the connection cannot be moved to another server. */
  readonly servers?: ServerPool | undefined;
}

/** The NATS servers that a connection was given, or has learned of. */
export interface ServerPool {
  /** Returns all but the current one. */
  listOthers(): readonly string[];
  /**
   * Sends an empty request over a temporary connection to `server`. Failures and "no responders"
   * are not reported. The caller must call the returned function, which closes that connection.
   */
  probe(server: string, subject: string, onReply: () => void): () => void;
  /** Reconnects, and tries `server` first. Messages in flight are lost; none is sent again. */
  switchTo(server: string): void;
}

export interface PublishOptions {
  readonly reply?: string;
  /** Also sets `Nats-Service-Error` and `Nats-Service-Error-Code`. */
  readonly error?: ErrorBody;
  /** Sets the headers `traceparent` and `tracestate`, which must be valid. */
  readonly trace?: TraceContext | undefined;
  /** Sets the header `Mesozoo-Sender` to this line of ASCII, which counts toward the size limit. */
  readonly sender?: string | undefined;
}

// ── Storage: files of one actor ─────────────────────────────────────────────────────────────────────────────

export interface StorageFailure {
  readonly code: 'DISK_FULL' | 'DISK_FAILED';
  readonly message: string;
}
export type SaveCallback = (failure?: StorageFailure) => void;

/**
 * Named files in one directory (names have no slash). Reads are synchronous and meant for startup,
 * recovery and small ranges. Writes are applied in call order; `saved` is called asynchronously
 * when the data is durable. After a crash any suffix of the unsaved data may be
 * missing or torn. After a failure every further write fails with the same error: a failed sync is
 * never retried.
 */
export interface Storage {
  list(): readonly { readonly name: string; readonly bytes: number }[];
  read(name: string, offset?: number, length?: number): Uint8Array;
  /** Appends the pieces in order, creating the file, and syncs. Queued appends share one sync. */
  append(name: string, pieces: readonly Uint8Array[], saved: SaveCallback): void;
  /**
   * Like `append`, but writes at offset `at`, which is inside the file or at its end. After a crash
   * any part of the unsaved data, not only a suffix, may still hold the old bytes.
   */
  write(name: string, at: number, pieces: readonly Uint8Array[], saved: SaveCallback): void;
  /**
   * Replaces the file atomically: after a crash it has either the old or the new content. Queued
   * replacements of different files share one sync, and a crash before it may keep any of them.
   */
  replace(name: string, content: Uint8Array, saved: SaveCallback): void;
  /** Like `replace`, for large content that is written in chunks. */
  createAtomic(name: string): AtomicFileWriter;
  /**
   * Truncates a torn tail during recovery; synchronous and durable on return. The bytes from
   * `rewriteFrom` on are written again: after a failed sync they may exist only in the page cache,
   * marked clean, where another sync would not flush them. Throws MesozooError DISK_FAILED.
   */
  truncate(name: string, bytes: number, rewriteFrom?: number): void;
  /** Removing a missing file succeeds. */
  remove(name: string, saved: SaveCallback): void;
  rename(from: string, to: string, saved: SaveCallback): void;
}

/**
 * A file that is written under a temporary name and renamed when complete. Until then it cannot be
 * listed or read, delays no other write, and does not survive a crash. The last call must be
 * `finish` or `abandon`.
 */
export interface AtomicFileWriter {
  /** `taken` is called when the writer can accept more. It does not imply durability. */
  append(pieces: readonly Uint8Array[], taken: SaveCallback): void;
  /** Renames the file into place, after all earlier operations on the storage have completed. */
  finish(saved: SaveCallback): void;
  abandon(): void;
}

// ── TCP: connections of clients ─────────────────────────────────────────────────────────────────────────────

export interface TcpConnection {
  readonly remoteAddress: string;
  readonly remotePort: number;
  /** Undefined without a network. */
  readonly ends?: TcpEnds;
  readonly isSecure: boolean;
  /**
   * The subject of the client certificate in RFC 2253 form. Undefined if the client presented none.
   */
  readonly subject: string | undefined;
  /** Bytes written but not yet accepted by the network. */
  readonly waitingBytes: number;
  /** Takes ownership of `bytes`. Does nothing on a closed connection. */
  write(bytes: Uint8Array): void;
  /** Stops reading until `resume`. */
  pause(): void;
  resume(): void;
  /** From now on, the connection stays writable after the peer has shut down its side. */
  allowHalfOpen?(): void;
  /** Closes after all written data has been flushed. */
  end(): void;
  /** Closes immediately. */
  destroy(): void;
}

export interface TcpHandlers {
  /** The receiver owns `bytes`. */
  data(bytes: Uint8Array): void;
  /** Called once, however the connection ended. No other call follows. */
  closed(): void;
  /** Called when `waitingBytes` has returned to 0. */
  drained(): void;
}

export interface TcpAddress {
  readonly host: string;
  readonly port: number;
  /** The listen backlog. Defaults to the system's limit. */
  readonly backlog?: number | undefined;
  /**
   * `needed`: every connection must use TLS. `offered`: TLS is detected per connection. Default: no
   * TLS.
   */
  readonly tls?: 'needed' | 'offered' | undefined;
}

export interface Tcp {
  /**
   * Calls `failed` with the system's error if the address cannot be bound. Calls `accept` when a
   * connection is ready: with TLS after the handshake (using the keys of the process), and with
   * optional TLS after the first byte.
   */
  listen(
    address: TcpAddress,
    accept: (connection: TcpConnection) => TcpHandlers,
    failed: (reason: string) => void,
  ): { close(): void };
}

// ── HTTP: requests and streamed responses ─────────────────────────────────────────────────────────────────

export interface HttpAddress {
  readonly host: string;
  readonly port: number;
  /** The maximum size of a request body; a larger one gets 413. If absent, bodies are not read. */
  readonly bodyBytesMax?: number | undefined;
  /**
   * A request of this Content-Type is delivered as soon as its headers arrive, with an `upload` of
   * any length.
   */
  readonly uploadType?: string | undefined;
  /** Allows gzip for non-streaming responses if the client accepts it. */
  readonly mayCompress?: boolean | undefined;
  /**
   * Names of this server in addition to its address and hostname. If set, a request for any other
   * Host, or from a page of another origin, gets 403; this protects against pages in a local
   * browser. If absent, all requests are served.
   */
  readonly ownNames?: readonly string[] | undefined;
}

export interface HttpRequest {
  /** `GET` */
  readonly method: string;
  /** Decoded, without the query: `/commands/ruok`. */
  readonly path: string;
  /** Decoded. A repeated parameter has its first value. */
  readonly query: ReadonlyMap<string, string>;
  /** Keyed by lowercase name. Repeated headers are joined with ", ". */
  readonly headers: ReadonlyMap<string, string>;
  /** The complete body, owned by the receiver. */
  readonly body: Uint8Array;
  /** The same object for all requests on one connection. Undefined without a network. */
  readonly connection?: TcpEnds | undefined;
  readonly isEncrypted?: boolean;
  /** Replaces `body`: see `uploadType`. */
  readonly upload?: HttpUpload | undefined;
  /**
   * For long polls: `gone` is called asynchronously if the client disconnects before the response
   * starts.
   */
  readonly whenGone?: ((gone: () => void) => void) | undefined;
}

export interface TcpEnds {
  readonly peerAddress: string;
  readonly peerPort: number;
  readonly ownAddress: string;
  readonly ownPort: number;
}

/**
 * A streamed request body. When the response ends, the rest is discarded and no handler is called.
 */
export interface HttpUpload {
  /** Starts reading. Call it once. */
  read(handlers: HttpUploadHandlers): void;
  /** Stops reading from the network until `resume`. */
  pause(): void;
  resume(): void;
}

export interface HttpUploadHandlers {
  /** The receiver owns `bytes`. */
  data(bytes: Uint8Array): void;
  /** Called once. `isWhole` is false if the client disconnected before the end of the body. */
  end(isWhole: boolean): void;
}

export interface HttpHead {
  readonly status: number;
  readonly contentType?: string | undefined;
  /** Additional headers. They must not set the length or the transfer encoding. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface HttpResponse extends HttpHead {
  /** A large body may be a list of chunks, which are neither copied nor modified. */
  readonly body: string | Uint8Array | readonly Uint8Array[];
}

export interface HttpStreamHandlers {
  /** The client disconnected before `end`. Called once, asynchronously; no other call follows. */
  gone(): void;
  /** All written data has been flushed. */
  drained?(): void;
}

/** A streamed response. Calls do nothing after the end or after the client has disconnected. */
export interface HttpStream {
  /** Bytes written but not yet accepted by the network. Unbounded: the writer must check it. */
  readonly waitingBytes: number;
  /** Sends immediately. Takes ownership of `bytes`. */
  write(bytes: Uint8Array): void;
  /** Completes the response. The connection can be reused. */
  end(): void;
  /**
   * Discards buffered data and closes the connection. `gone` is called as if the client had left.
   */
  abort(): void;
}

/** For each request, either call this function or call `stream`, once, at any time. */
export interface HttpReply {
  (answer: HttpResponse): void;
  stream(head: HttpHead, handlers: HttpStreamHandlers): HttpStream;
}

export interface Http {
  /** Calls `failed` as `Tcp.listen` does. `close` aborts pending requests and streams. */
  listen(
    address: HttpAddress,
    handler: (request: HttpRequest, reply: HttpReply) => void,
    failed: (reason: string) => void,
  ): { close(): void };
}

// ── GSSAPI: Kerberos authentication of clients ───────────────────────────────────────────────────────

/** The Kerberos service that clients hold a ticket for, with its key. */
export interface Gss {
  /** The realm of this host. Empty if it has none. */
  readonly defaultRealm: string;
  /** Creates the security context for one client. */
  accept(): GssContext;
}

/** The methods throw AUTH_FAILED, with a reason for the log, if the client's token is invalid. */
export interface GssContext {
  /**
   * Consumes the client's token and returns the next one. `principal` is set once the client is
   * authenticated.
   */
  step(token: Uint8Array): { readonly token: Uint8Array; readonly principal: string | undefined };
  /** Signs a message for the client. Requires an authenticated context. */
  wrap(message: Uint8Array): Uint8Array;
  /** Verifies the client's signature. Requires an authenticated context. */
  unwrap(message: Uint8Array): Uint8Array;
  /** Releases the context. Must be called even after an error. Idempotent. */
  dispose(): void;
}
