/** A request over HTTP and what has come of its answer so far: the same under the virtual clock and on real sockets. */
import { RecordReader } from '../../protocol/mesos/codec/recordio.ts';

// biome-ignore lint/suspicious/noExplicitAny: what a foreign client sees has no type of ours
export type Json = any;

export interface Request {
  /** Without one POST where there is a body, else GET. */
  readonly method?: string;
  /** With its query. */
  readonly path: string;
  /** Without any, a body is announced as JSON. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Text and bytes are sent as they are, all else as JSON. */
  readonly body?: unknown;
}

export function completed({ method, path, headers, body }: Request) {
  const isWritten = typeof body === 'string' || body instanceof Uint8Array;
  return {
    path,
    method: method ?? (body === undefined ? 'GET' : 'POST'),
    headers: headers ?? (body === undefined ? {} : { 'Content-Type': 'application/json' }),
    body: Buffer.from(isWritten ? body : (JSON.stringify(body) ?? '')),
  };
}

export class Answer {
  status: number | undefined;
  /** Names in small letters. */
  headers: Readonly<Record<string, string>> = {};
  /** `afterMs` counts from the request on. */
  readonly chunks: { readonly afterMs: number; readonly bytes: Uint8Array }[] = [];
  /** The server has ended it in good order. */
  isEnded = false;
  /** Its connection is gone. */
  isClosed = false;
  readonly leave: () => void;
  private readonly reader = new RecordReader(2 ** 30);
  private readonly read: { readonly afterMs: number; readonly event: Json }[] = [];
  private chunksRead = 0;

  constructor(leave: () => void) {
    this.leave = leave;
  }

  get isStream(): boolean {
    return this.headers['transfer-encoding'] === 'chunked';
  }

  /** It is whole, a stream that has begun, or will never come. */
  get hasCome(): boolean {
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

  /** Of a stream of JSON in RecordIO. */
  get records(): readonly { readonly afterMs: number; readonly event: Json }[] {
    for (const { afterMs, bytes } of this.chunks.slice(this.chunksRead))
      for (const record of this.reader.push(bytes))
        this.read.push({ afterMs, event: JSON.parse(Buffer.from(record).toString()) });
    this.chunksRead = this.chunks.length;
    return this.read;
  }

  /** All of such a stream, or those of one type. */
  events(type?: string): Json[] {
    const all = this.records.map(({ event }) => event);
    return type === undefined ? all : all.filter((event) => event.type === type);
  }
}
