/**
 * An HTTP request and the part of its response received so far, for both simulated and real
 * connections.
 */
import { RecordReader } from '#protocol/mesos/codec/recordio.ts';

// biome-ignore lint/suspicious/noExplicitAny: third-party clients see untyped JSON
export type Json = any;

export interface Request {
  /** Default: POST if there is a body, otherwise GET. */
  readonly method?: string;
  /** Includes the query string. */
  readonly path: string;
  /** Default: a JSON content type if there is a body. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Strings and bytes are sent unchanged. Anything else is encoded as JSON. */
  readonly body?: unknown;
}

export function normalizeRequest({ method, path, headers, body }: Request) {
  const isRaw = typeof body === 'string' || body instanceof Uint8Array;
  return {
    path,
    method: method ?? (body === undefined ? 'GET' : 'POST'),
    headers: headers ?? (body === undefined ? {} : { 'Content-Type': 'application/json' }),
    body: Buffer.from(isRaw ? body : (JSON.stringify(body) ?? '')),
  };
}

export class TestResponse {
  status: number | undefined;
  /** Header names are in lower case. */
  headers: Readonly<Record<string, string>> = {};
  /** `afterMs` is the time since the request was sent. */
  readonly chunks: { readonly afterMs: number; readonly bytes: Uint8Array }[] = [];
  /** The server has completed the response normally. */
  isEnded = false;
  /** The connection is closed. */
  isClosed = false;
  readonly disconnect: () => void;
  private readonly reader = new RecordReader(2 ** 30);
  private readonly parsed: { readonly afterMs: number; readonly event: Json }[] = [];
  private chunksRead = 0;

  constructor(disconnect: () => void) {
    this.disconnect = disconnect;
  }

  get isStream(): boolean {
    return this.headers['transfer-encoding'] === 'chunked';
  }

  /** True once the response is complete, a stream has started, or the connection has closed. */
  get hasArrived(): boolean {
    return this.isEnded || this.isStream || this.isClosed;
  }

  get bytes(): Buffer {
    return Buffer.concat(this.chunks.map(({ bytes }) => bytes));
  }

  get text(): string {
    return this.bytes.toString();
  }

  get json(): Json {
    return JSON.parse(this.text);
  }

  /** Parses the body as a RecordIO stream of JSON events. */
  get records(): readonly { readonly afterMs: number; readonly event: Json }[] {
    for (const { afterMs, bytes } of this.chunks.slice(this.chunksRead))
      for (const record of this.reader.push(bytes))
        this.parsed.push({ afterMs, event: JSON.parse(Buffer.from(record).toString()) });
    this.chunksRead = this.chunks.length;
    return this.parsed;
  }

  /** Returns the events received so far, optionally only those of one type. */
  events(type?: string): Json[] {
    const all = this.records.map(({ event }) => event);
    return type === undefined ? all : all.filter((event) => event.type === type);
  }
}
