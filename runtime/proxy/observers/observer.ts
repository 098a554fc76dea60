/**
 * An observer parses one connection, and tells a drain whether the protocol says that nothing is in
 * progress (docs/design/services.md#draining). It changes no byte, and accepts any input.
 */

/**
 * - `busy`: something is in progress, or may be. The instance's signal waits, and the proxy never
 *   closes the connection.
 * - `idle`: nothing is in progress, and the proxy may end the connection at once.
 * - `lasting`: nothing is in progress, but the protocol has a closing handshake, so the proxy closes
 *   the connection only if the server has not done so after its signal.
 */
export type Activity = 'busy' | 'idle' | 'lasting';

export interface Observer {
  /** Whether the client of an `idle` connection can continue with another instance. */
  readonly isStateless?: boolean;
  onClientData(chunk: Buffer): void;
  onServerData(chunk: Buffer): void;
  getActivity(): Activity;
  /** Returns, at most once, bytes that ask the client to use a new connection from now on. */
  takeGoAway?(): Buffer | undefined;
  /** Returns the last bytes for the client of a connection that the proxy closes. */
  getCloseMessage?(): Buffer | undefined;
  /**
   * If the server's next chunk says that it accepts no client at present, returns the bytes with
   * which another connection can take the place of this one.
   */
  getReplay?(serverChunk: Buffer): Buffer | undefined;
}

/** Replaces the connection's observer, when the protocol changes or was mistaken. */
export type SwitchObserver = (next: Observer) => void;

/** For an unknown or encrypted protocol, and for bytes that violate a known one. */
export const OPAQUE_OBSERVER: Observer = {
  onClientData: () => undefined,
  onServerData: () => undefined,
  getActivity: () => 'busy',
};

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
