/**
 * Masks values that differ between runs. Each is named in order of first appearance, so relations
 * can still be compared: a stat's czxid and the zxid of the reply that created the znode both
 * appear as "zxid 1".
 */
import type { Stat } from './wire/records.ts';

/**
 * The ephemeralOwner of container and TTL znodes is a constant, not a session ID, so it is not
 * masked.
 */
const CONTAINER_OWNER = -(2n ** 63n);
const TTL_OWNER_BYTE = 0xffn;

const TEXT_LENGTH_MAX = 100;

export class Masker {
  readonly #zxids = new Map<bigint, string>();
  readonly #sessions = new Map<bigint, string>();

  /** Masks a zxid. Zero and negative values are constants, and stay as they are. */
  zxid(value: bigint): string {
    return value <= 0n ? String(value) : assignName(this.#zxids, value, 'zxid');
  }

  session(value: bigint): string {
    if (value === CONTAINER_OWNER || BigInt.asUintN(64, value) >> 56n === TTL_OWNER_BYTE)
      return `0x${BigInt.asUintN(64, value).toString(16)}`;
    return value === 0n ? '0' : assignName(this.#sessions, value, 'session');
  }

  /**
   * Masks a stat. Times are checked only for being set, and for ctime = mtime on an unmodified
   * znode.
   */
  stat(stat: Stat): Record<string, unknown> {
    return {
      ...stat,
      czxid: this.zxid(stat.czxid),
      mzxid: this.zxid(stat.mzxid),
      pzxid: this.zxid(stat.pzxid),
      ctime: stat.ctime > 0n ? 'time' : String(stat.ctime),
      mtime: stat.mzxid === stat.czxid && stat.mtime !== stat.ctime ? 'not ctime' : 'time',
      ephemeralOwner: this.session(stat.ephemeralOwner),
    };
  }

  /** Formats a reply's body or a request's fields as one line. */
  format(value: unknown): string {
    return JSON.stringify(maskAddresses(value), (key, each) => {
      if (key === 'stat') return this.stat(each as Stat);
      if (typeof each === 'bigint') return String(each);
      if (typeof each === 'string' && each.length > TEXT_LENGTH_MAX)
        return `${each.slice(0, 10)}… (${each.length} characters)`;
      return each;
    });
  }
}

/**
 * Masks a member configuration. IDs and roles are compared; addresses, order and data length are
 * not.
 */
function maskAddresses(value: unknown): unknown {
  const { data, stat } = (value ?? {}) as { data?: unknown; stat?: Stat };
  if (typeof data !== 'string' || stat === undefined || !/^server\.\d+=/.test(data)) return value;
  const masked = data
    .replace(/=.*:(participant|observer)(;.*)?$/gm, '=$1')
    .replace(/^version=.*$/m, 'version')
    .split('\n')
    .sort()
    .join('\n');
  // The version accumulates across cases.
  const version = stat.version > 0 ? 1 : stat.version;
  return { ...(value as object), data: masked, stat: { ...stat, version, dataLength: -1 } };
}

function assignName(names: Map<bigint, string>, value: bigint, kind: string): string {
  const known = names.get(value);
  if (known !== undefined) return known;
  const name = `${kind} ${names.size + 1}`;
  names.set(value, name);
  return name;
}
