/**
 * The subset of ZooKeeper's protocol that the loads need. Requests are built once and patched for
 * each send, so that the load generator's cost does not dominate the measurement.
 */

const operation = {
  create: 1,
  delete: 2,
  get: 4,
  set: 5,
  getChildren: 8,
  ping: 11,
  multi: 14,
} as const;
/** The xid follows the length prefix. */
export const XID_AT = 4;
const BODY_AT = 12;
const REPLY_HEADER_BYTES = 16;
const PASSWORD_BYTES = 16;
const PING_XID = -2;

/** A prebuilt request. The xid, and the number in the path if it has one, are set for each send. */
export interface Template {
  readonly bytes: Buffer;
  /** Offset of the path's last digit, and the source of the numbers to write there. */
  readonly number?: { readonly lastDigitAt: number; next(): number };
}

export function connectFrame(timeoutMs: number): Buffer {
  const frame = Buffer.alloc(4 + 4 + 8 + 4 + 8 + 4 + PASSWORD_BYTES + 1);
  frame.writeInt32BE(frame.length - 4, 0);
  frame.writeInt32BE(timeoutMs, 16);
  frame.writeInt32BE(PASSWORD_BYTES, 28);
  return frame;
}

export function pingFrame(): Buffer {
  const frame = request(operation.ping);
  frame.writeInt32BE(PING_XID, XID_AT);
  return frame;
}

export function isSet({ bytes }: Template): boolean {
  return bytes.readInt32BE(BODY_AT - 4) === operation.set;
}

export function getTemplate(path: string): Template {
  return { bytes: request(operation.get, text(path), Buffer.from([0])) };
}

export function getChildrenTemplate(path: string): Template {
  return { bytes: request(operation.getChildren, text(path), Buffer.from([0])) };
}

/** Builds a delete request that matches any version. */
export function deleteTemplate(path: string): Template {
  return { bytes: request(operation.delete, text(path), int32(-1)) };
}

export function multiTemplate(parts: readonly Template[]): Template {
  const header = (type: Buffer, isDone: boolean) => [
    type,
    Buffer.from([Number(isDone)]),
    int32(-1),
  ];
  const body = parts.flatMap(({ bytes }) => [
    ...header(bytes.subarray(BODY_AT - 4, BODY_AT), false),
    bytes.subarray(BODY_AT),
  ]);
  return { bytes: request(operation.multi, ...body, ...header(int32(-1), true)) };
}

/** Builds a setData request that matches any version. */
export function setTemplate(path: string, data: Buffer): Template {
  return { bytes: request(operation.set, text(path), sized(data), int32(-1)) };
}

/** Builds a create request for a znode with an open ACL. */
export function createTemplate(path: string, data: Buffer, isEphemeral = false): Template {
  const acl = [int32(1), int32(31), text('world'), text('anyone')];
  return {
    bytes: request(operation.create, text(path), sized(data), ...acl, int32(Number(isEphemeral))),
  };
}

/** Builds a request whose path is `prefix` and ten digits, which `next` supplies for each send. */
export function numbered(
  prefix: string,
  build: (path: string) => Template,
  next: () => number,
): Template {
  const path = `${prefix}${'0'.repeat(NUMBER_DIGITS)}`;
  const lastDigitAt = BODY_AT + 4 + Buffer.byteLength(path) - 1;
  return { bytes: build(path).bytes, number: { lastDigitAt, next } };
}

const NUMBER_DIGITS = 10;
const DIGIT_ZERO = 48;

export function writeNumber(target: Buffer, lastDigitAt: number, number: number): void {
  let rest = number;
  for (let at = lastDigitAt; at > lastDigitAt - NUMBER_DIGITS; at--) {
    target[at] = DIGIT_ZERO + (rest % 10);
    rest = Math.floor(rest / 10);
  }
}

/** Splits a byte stream into frames, reassembling those that span chunks. */
export class FrameCutter {
  private held: Buffer[] = [];
  /** What the held frame lacks. Joining its chunks any earlier would take quadratic time. */
  private missingBytes = 0;

  /**
   * Calls `frame` with the start (at the length prefix) and end of each complete frame. The bytes
   * are valid only during the call.
   */
  push(chunk: Buffer, frame: (bytes: Buffer, start: number, end: number) => void): void {
    this.held.push(chunk);
    this.missingBytes -= chunk.length;
    if (this.missingBytes > 0) return;
    const bytes = this.held.length === 1 ? chunk : Buffer.concat(this.held);
    let start = 0;
    while (start + 4 <= bytes.length) {
      const end = start + 4 + bytes.readInt32BE(start);
      this.missingBytes = end - bytes.length;
      if (end > bytes.length) break;
      frame(bytes, start, end);
      start = end;
    }
    this.held = start === bytes.length ? [] : [bytes.subarray(start)];
  }
}

/** Returns the xid of the reply at `start`. */
export function xidOf(bytes: Buffer, start: number): number {
  return bytes.readInt32BE(start + XID_AT);
}

/** Returns the error code of the reply at `start`, or 0 for success. */
export function errorOf(bytes: Buffer, start: number): number {
  return bytes.readInt32BE(start + 4 + REPLY_HEADER_BYTES - 4);
}

function request(type: number, ...body: Buffer[]): Buffer {
  const frame = Buffer.concat([int32(0), int32(0), int32(type), ...body]);
  frame.writeInt32BE(frame.length - 4, 0);
  return frame;
}

function text(value: string): Buffer {
  return sized(Buffer.from(value));
}

function sized(value: Buffer): Buffer {
  return Buffer.concat([int32(value.length), value]);
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}
