/**
 * An observer reads along on one connection, and tells a drain whether stopping the instance would
 * cut a reply (decision 89). It changes no byte, and accepts any input.
 */

/**
 * - `busy`: a request is in progress, so the instance's signal has to wait.
 * - `idle`: certainly between requests, so the proxy may end the connection at once.
 * - `lasting`: it does not end by itself, and the proxy may close it after the signal.
 * - `recurring`: it does not end by itself, but closing it now might cut a reply.
 */
export type Activity = 'busy' | 'idle' | 'lasting' | 'recurring';

export interface Observer {
  /** Whether the client of an `idle` connection can continue with another instance. */
  readonly isStateless?: boolean;
  onClientData(chunk: Buffer): void;
  onServerData(chunk: Buffer): void;
  /** `drainStartMs` is the monotonic time at which the instance left the catalog. */
  getActivity(drainStartMs: number): Activity;
  /** Whether the client's next bytes would begin a request, with no reply outstanding. */
  isBetweenRequests?(): boolean;
  /** Returns, at most once, bytes that ask the client to use a new connection from now on. */
  takeGoAway?(): Buffer | undefined;
  /** Returns the last bytes for the client of a `lasting` connection that the proxy closes. */
  getCloseMessage?(): Buffer | undefined;
  /**
   * If the server's next chunk says that it accepts no client at present, returns the bytes with
   * which another connection can take the place of this one.
   */
  getReplay?(serverChunk: Buffer): Buffer | undefined;
}

/** Replaces the connection's observer, when the protocol changes or was mistaken. */
export type SwitchObserver = (next: Observer) => void;

const EMPTY: Buffer = Buffer.alloc(0);

/** Finds the frames in one direction of a connection. It keeps only an incomplete header. */
export class FrameReader {
  private readonly readHeader: (bytes: Buffer) => number | undefined;
  private header = EMPTY;
  private remainingBytes = 0;

  /**
   * `readHeader` gets bytes that begin with a frame. It returns the whole frame's length, which must
   * be positive, or undefined if it needs more bytes.
   */
  constructor(readHeader: (bytes: Buffer) => number | undefined) {
    this.readHeader = readHeader;
  }

  get isBetweenFrames(): boolean {
    return this.remainingBytes === 0 && this.header.length === 0;
  }

  read(chunk: Buffer): void {
    const bytes = this.header.length > 0 ? Buffer.concat([this.header, chunk]) : chunk;
    this.header = EMPTY;
    let at = this.remainingBytes;
    while (at < bytes.length) {
      const length = this.readHeader(bytes.subarray(at));
      if (length === undefined) this.header = Buffer.from(bytes.subarray(at));
      at += length ?? this.header.length;
    }
    this.remainingBytes = at - bytes.length;
  }
}
