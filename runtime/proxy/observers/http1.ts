/** Observes HTTP/1 on a TCP connection, by finding the end of each request and response. */
import {
  type Activity,
  FrameReader,
  type Observer,
  OPAQUE_OBSERVER,
  type SwitchObserver,
} from './observer.ts';
import { observeUpgraded } from './upgraded.ts';

const HEAD_BYTES_MAX = 64 * 1024;
const PIPELINED_MAX = 1024;
const REQUEST_LINE = /^([A-Z-]+) \S+ HTTP\/1\.[01]\r\n/;
/** The methods that change how a response is read. */
const SPECIAL_METHODS = ['HEAD', 'CONNECT'];
const STATUS_LINE = /^HTTP\/1\.[01] (\d{3})/;
/** A bare line feed, or a line that is no `name:`. A peer might frame such a message differently. */
const MALFORMED_LINE = /(?<!\r)\n|\n(?![^\s:]+:|\r\n$|$)/;
const CHUNK_SIZE_LINE = /^[\da-f]+[ \t]*(;.*)?\r\n$/i;

/** The length of a message's body. Infinity if the body ends with the connection. */
type BodyLength = number | 'chunked';

export function isHttp1(firstChunk: Buffer): boolean {
  return REQUEST_LINE.test(firstChunk.toString('latin1', 0, firstChunk.indexOf('\n') + 1));
}

export class Http1Observer implements Observer {
  /** False once the client expects the connection to end, and may be waiting for that. */
  isStateless = true;
  private readonly switchTo: SwitchObserver;
  private readonly requests = new MessageReader((head) => this.readRequest(head));
  private readonly responses = new MessageReader((head, rest) => this.readResponse(head, rest));
  /** The methods of the requests whose response has not begun. */
  private readonly methods: string[] = [];

  constructor(switchTo: SwitchObserver) {
    this.switchTo = switchTo;
  }

  onClientData(chunk: Buffer): void {
    this.requests.frames.read(chunk);
  }

  onServerData(chunk: Buffer): void {
    this.responses.frames.read(chunk);
  }

  getActivity(): Activity {
    if (!this.responses.isBetweenMessages) return 'busy';
    return this.methods.length === 0 && this.requests.isBetweenMessages ? 'idle' : 'busy';
  }

  private readRequest(head: string): BodyLength {
    const method = REQUEST_LINE.exec(head)?.[1];
    // A part of the head would keep all of it in memory.
    const stored = SPECIAL_METHODS.find((one) => one === method) ?? 'other';
    if (method === undefined || this.methods.push(stored) > PIPELINED_MAX) return this.giveUp();
    this.isStateless &&= isKeptAlive(head);
    return getBodyLength(head) ?? 0;
  }

  private readResponse(head: string, rest: Buffer): BodyLength {
    const status = Number(STATUS_LINE.exec(head)?.[1]);
    if (status === 101) {
      // The next observer would miss what the client has sent before the switch.
      if (this.methods.length !== 1 || !this.requests.isBetweenMessages) return this.giveUp();
      const next = observeUpgraded(getHeader(head, 'upgrade'));
      next.onServerData(rest);
      this.switchTo(next);
      return Infinity;
    }
    // An interim response such as "100 Continue" has no body, and the final one still follows.
    if (status < 200) return 0;
    const method = this.methods.shift();
    if (Number.isNaN(status) || method === undefined || method === 'CONNECT') return this.giveUp();
    this.isStateless &&= isKeptAlive(head);
    const hasBody = method !== 'HEAD' && status !== 204 && status !== 304;
    return hasBody ? (getBodyLength(head) ?? Infinity) : 0;
  }

  /**
   * Stops observing when we can no longer tell where messages end: after invalid framing, a
   * CONNECT, or a response without a request. The tunnel still forwards the bytes.
   */
  private giveUp(): BodyLength {
    this.switchTo(OPAQUE_OBSERVER);
    return Infinity;
  }
}

/** One direction. Its frames are a head with a body of known length, a chunk, or a trailer's line. */
class MessageReader {
  readonly frames = new FrameReader((bytes) => this.readFrame(bytes));
  private readonly readHead: (head: string, rest: Buffer) => BodyLength;
  private expects: 'head' | 'chunk' | 'trailer' = 'head';

  /** `readHead` gets an empty head if the framing is invalid. */
  constructor(readHead: (head: string, rest: Buffer) => BodyLength) {
    this.readHead = readHead;
  }

  get isBetweenMessages(): boolean {
    return this.expects === 'head' && this.frames.isBetweenFrames;
  }

  private readFrame(bytes: Buffer): number | undefined {
    const delimiter = this.expects === 'head' ? '\r\n\r\n' : '\r\n';
    const at = bytes.indexOf(delimiter);
    if (at < 0) return bytes.length > HEAD_BYTES_MAX ? this.readInvalid(bytes) : undefined;
    const end = at + delimiter.length;
    const text = bytes.toString('latin1', 0, end);
    if (this.expects === 'head') {
      if (MALFORMED_LINE.test(text)) return this.readInvalid(bytes);
      const length = this.readHead(text, bytes.subarray(end));
      if (length !== 'chunked') return end + length;
      this.expects = 'chunk';
    } else if (this.expects === 'chunk') {
      if (!CHUNK_SIZE_LINE.test(text)) return this.readInvalid(bytes);
      const size = Number.parseInt(text, 16);
      if (size > 0) return end + size + delimiter.length;
      this.expects = 'trailer';
    } else if (at === 0) this.expects = 'head';
    return end;
  }

  private readInvalid(bytes: Buffer): number {
    this.readHead('', bytes);
    return Infinity;
  }
}

function isKeptAlive(head: string): boolean {
  const isHttp10 = head.slice(0, head.indexOf('\r\n')).includes('HTTP/1.0');
  const connection = getHeader(head, 'connection') ?? (isHttp10 ? 'close' : '');
  return !/close/i.test(connection);
}

function getBodyLength(head: string): BodyLength | undefined {
  const encoding = getHeader(head, 'transfer-encoding');
  if (encoding !== undefined) return /chunked$/i.test(encoding) ? 'chunked' : Infinity;
  const length = getHeader(head, 'content-length');
  if (length === undefined) return undefined;
  return /^\d+$/.test(length) ? Number(length) : Infinity;
}

/** `name` is in lower case. Returns the distinct values in lower case, joined by commas. */
function getHeader(head: string, name: string): string | undefined {
  const [, ...occurrences] = head.toLowerCase().split(`\r\n${name}:`);
  if (occurrences.length === 0) return undefined;
  const values = occurrences.map((rest) => rest.split('\r\n', 1)[0]!.trim());
  return [...new Set(values)].join();
}
