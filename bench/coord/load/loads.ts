/** The loads that `npm run bench -- coord` runs against each ensemble. */

export interface Load {
  readonly title: string;
  /**
   * The load generator. It shares the cpus with the servers, so its cost limits the faster side most.
   *
   * - `batched`: prebuilt frames, and one socket write for all requests that are ready.
   * - `unbatched`: the same frames, but one socket write for each request.
   * - `java`: the asynchronous API of ZooKeeper's own client.
   * - `node`: the package `node-zookeeper-client`, for `set` and `watch`.
   */
  readonly client: 'batched' | 'unbatched' | 'java' | 'node';
  readonly connections: number;
  /** Requests that each connection keeps in flight. */
  readonly outstanding: number;
  /**
   * If set, this many requests are sent whether or not earlier ones are answered, `outstanding` is
   * ignored, and the latencies are those of the writes.
   */
  readonly perSecond?: number;
  readonly valueBytes: number;
  /** Number of existing znodes, from which each request picks one at random. */
  readonly paths: number;
  /**
   * `create` adds a new znode with each request. `mixed` is nine gets to one set. With `watch`, one
   * connection leaves a watch, a second sets the znode, and the event counts as the reply.
   */
  readonly operation: 'get' | 'set' | 'mixed' | 'create' | 'watch';
}

const random = {
  client: 'batched',
  connections: 12,
  outstanding: 64,
  valueBytes: 128,
  paths: 100_000,
} as const;
const hot = { ...random, paths: 64 } as const;
const single = { ...random, connections: 1, outstanding: 1 } as const;
const unbatched = { ...random, client: 'unbatched' } as const;
const java = { ...random, client: 'java' } as const;

export const loads = {
  set: { ...random, operation: 'set', title: 'set' },
  get: { ...random, operation: 'get', title: 'get' },
  mixed: { ...random, operation: 'mixed', title: '90 % get, 10 % set' },
  steady: {
    ...random,
    perSecond: 10_000,
    operation: 'mixed',
    title: 'steady 90 % get, 10 % set; times of the sets',
  },
  'hot-set': { ...hot, operation: 'set', title: 'set, 64 hot paths' },
  'hot-get': { ...hot, operation: 'get', title: 'get, 64 hot paths' },
  'unbatched-set': { ...unbatched, operation: 'set', title: 'set, a write per request' },
  'unbatched-get': { ...unbatched, operation: 'get', title: 'get, a write per request' },
  'java-set': { ...java, operation: 'set', title: 'set, Java client' },
  'java-get': { ...java, operation: 'get', title: 'get, Java client' },
  'node-set': { ...random, client: 'node', operation: 'set', title: 'set, Node client' },
  'one-set': { ...single, operation: 'set', title: 'one set at a time' },
  'one-get': { ...single, operation: 'get', title: 'one get at a time' },
  'one-watch': {
    ...single,
    client: 'node',
    connections: 2,
    operation: 'watch',
    title: 'one watch event at a time',
  },
  'set-1k': { ...random, valueBytes: 1024, operation: 'set', title: 'set of 1 KB' },
  create: { ...hot, operation: 'create', title: 'create' },
} as const satisfies Record<string, Load>;

export type LoadName = keyof typeof loads;

export function isLoadName(name: string): name is LoadName {
  return Object.hasOwn(loads, name);
}
