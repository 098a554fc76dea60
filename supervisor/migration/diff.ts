/** Compares the trees of two live servers, each of which may be ZooKeeper or a coord. */
import { isDeepStrictEqual } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { CONFIG_PATH, parentPath, validatePath } from '#protocol/znodes/paths.ts';
import { ZooKeeperReader } from './zookeeper-reader.ts';
import { RESERVED_PATHS } from './zookeeper-state.ts';

const CONCURRENT_ZNODES = 100;
/** These fields of a parent also reflect its excluded children. */
const CHILD_FIELDS = ['cversion', 'numChildren', 'pzxid'];

export interface DiffOptions {
  readonly path?: string | undefined;
  readonly exclude?: readonly string[] | undefined;
  /** Digest credentials for both servers. */
  readonly auth?: readonly string[] | undefined;
  readonly ignoreStat?: boolean | undefined;
}

export interface Difference {
  readonly path: string;
  readonly reason: string;
}

/**
 * A subtree that one server lacks or hides is one difference. Rejects with BAD_ARGUMENT,
 * UNAVAILABLE and MARSHALLING_ERROR.
 */
export async function diffServers(
  addresses: readonly [string, string],
  { path: top = '/', exclude = [], auth = [], ignoreStat }: DiffOptions,
): Promise<{ znodes: number; differences: Difference[] }> {
  for (const path of [top, ...exclude]) {
    const problem = validatePath(path);
    if (problem) throw new MesozooError('BAD_ARGUMENT', `${path}: ${problem}`);
  }
  const excluded = new Set([...RESERVED_PATHS, CONFIG_PATH, ...exclude]);
  const parentsOfExcluded = new Set([...excluded].map(parentPath));
  const readers = addresses.map((address) => new ZooKeeperReader(address));
  const differences: Difference[] = [];
  const waiting = [top];
  let znodes = 0;

  async function compare(path: string): Promise<string | undefined> {
    const nodes = await Promise.all(readers.map((reader) => reader.read(path)));
    const [one, other] = nodes;
    if (typeof one !== 'object' || typeof other !== 'object')
      return nodes
        .flatMap((node, index) =>
          typeof node === 'string' ? `${node} on ${addresses[index]}` : [],
        )
        .join(', ');
    for (const name of new Set([...one.children, ...other.children])) {
      const child = `${path === '/' ? '' : path}/${name}`;
      if (!excluded.has(child)) waiting.push(child);
    }
    const names = (
      ignoreStat ? ['data', 'acl'] : Object.keys(one.fields)
    ) as (keyof typeof one.fields)[];
    const different = names
      .filter((name) => !isDeepStrictEqual(one.fields[name], other.fields[name]))
      .filter((name) => !(parentsOfExcluded.has(path) && CHILD_FIELDS.includes(name)));
    return different.length > 0 ? `different ${different.join(', ')}` : undefined;
  }

  try {
    for (const reader of readers) await reader.open(auth);
    while (waiting.length > 0) {
      const paths = waiting.splice(-CONCURRENT_ZNODES);
      znodes += paths.length;
      for (const [index, reason] of (await Promise.all(paths.map(compare))).entries())
        if (reason !== undefined) differences.push({ path: paths[index]!, reason });
    }
  } finally {
    await Promise.all(readers.map((reader) => reader.close()));
  }
  return {
    znodes,
    differences: differences.sort((one, other) => (one.path < other.path ? -1 : 1)),
  };
}
