/** Compresses answers for the clients that ask for it, as Mesos does, beside the thread of the actor. */
import { Readable } from 'node:stream';
import { constants, createGzip } from 'node:zlib';

type Pieces = readonly Uint8Array[];

/** Mesos': shorter ones go as they are. */
const BYTES_MIN = 1024;
/** Further answers go as they are: files are read and written by the same four threads. */
const AT_ONCE_MAX = 2;

const shared = new WeakMap<Pieces, Promise<Pieces>>();
let underWay = 0;

export function lengthOf(pieces: Pieces): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

/** Undefined where they are to go as they are. A list that many are answered with is compressed once. */
export function gzipped(pieces: Pieces, acceptEncoding = ''): Promise<Pieces> | undefined {
  const isAccepted = /\bgzip\b(?! *; *q=0(\.0*)? *(,|$))/i.test(acceptEncoding);
  if (!isAccepted || lengthOf(pieces) < BYTES_MIN) return undefined;
  if (!shared.has(pieces) && underWay < AT_ONCE_MAX) {
    underWay += 1;
    const gzip = Readable.from(pieces).pipe(createGzip({ level: constants.Z_BEST_SPEED }));
    shared.set(
      pieces,
      gzip.toArray().finally(() => underWay--),
    );
  }
  return shared.get(pieces);
}
