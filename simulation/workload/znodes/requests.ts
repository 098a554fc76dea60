/**
 * Draws the requests of a znode client. The clients share few paths, so that their requests
 * conflict. They look at the model to choose versions and children that are likely to be right.
 */
import { digestId } from '#actors/client/system-acl.ts';
import {
  permissions,
  type WriteOperation,
  type ZnodeOperation,
} from '#protocol/znodes/operations.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { Api, Request } from '../../records/znode-history.ts';
import type { SessionOptions } from './api-session.ts';

export const ROOT = '/w';
/** Never deleted. */
export const REGISTER = '/w/register';
export const QUEUE = '/w/queue';
/** Created and deleted with all kinds of flags. */
export const SUBTREE = '/w/tree';
/** Like `SUBTREE`, and with changing ACLs. */
const PROTECTED = '/w/protected';
export const PATHS = [
  SUBTREE,
  PROTECTED,
  `${SUBTREE}/a`,
  `${PROTECTED}/a`,
  `${SUBTREE}/b`,
  `${SUBTREE}/a/a`,
];
export const DIGESTS = ['alice:secret', 'bob:secret'] as const;

/** Larger writes would make a run slow, so they are sent only where NATS has a limit below this. */
const LARGE_BYTES_MAX = 200_000;
const anyone = (granted: number) => ({ permissions: granted, scheme: 'world', id: 'anyone' });
const user = (granted: number, digest: string) => ({
  permissions: granted,
  scheme: 'digest',
  id: digestId(digest),
});
const OPEN_ACL = [anyone(permissions.all)];
const ACLS = [
  OPEN_ACL,
  [user(permissions.all, DIGESTS[0])],
  [user(permissions.all, DIGESTS[0]), anyone(permissions.read)],
  [
    user(permissions.read | permissions.create, DIGESTS[1]),
    anyone(permissions.admin | permissions.delete),
  ],
];

/** The usual weight of each kind of request. */
export const requestWeights = {
  set: 6,
  create: 4,
  delete: 3,
  enqueue: 2,
  dequeue: 2,
  setAcl: 2,
  multi: 3,
  longMulti: 0.1,
  largeWrite: 0.2,
  read: 3,
  linearizableRead: 3,
  watch: 6,
  otherRead: 2,
  ofOneApi: 4,
};
export type RequestKind = keyof typeof requestWeights;

type Create = Extract<ZnodeOperation, { kind: 'create' }>;

export function create(path: string, fields: Partial<Create> = {}): Create {
  return {
    kind: 'create',
    path,
    data: new Uint8Array(),
    acl: OPEN_ACL,
    ephemeral: false,
    sequential: false,
    ...fields,
  };
}

export function write(body: WriteOperation): Request {
  return { kind: 'write', body };
}

export class RequestSource {
  private readonly options: SessionOptions;
  private readonly random: SeededRandom;
  private readonly api: Api;
  private readonly paths: readonly string[];
  private count = 0;

  /** `paths` are those of `PATHS` that this run uses. */
  constructor(options: SessionOptions, api: Api, paths: readonly string[]) {
    this.options = options;
    this.random = options.random.fork('requests');
    this.api = api;
    this.paths = paths;
  }

  draw(kind: RequestKind): Request {
    const { random } = this;
    const path = this.pickPath();
    switch (kind) {
      case 'multi': {
        const kinds = ['set', 'set', 'create', 'delete', 'enqueue', 'dequeue', 'check'] as const;
        return this.multi(random.integer(1, 4), () => this.drawOperation(random.pick(kinds)));
      }
      case 'longMulti':
        return this.multi(random.pick([10, 10, 70]), () =>
          create(`${QUEUE}/many-`, { sequential: true, ephemeral: true }),
        );
      case 'largeWrite':
        return this.drawLargeWrite();
      case 'read':
      case 'watch':
        return {
          kind: random.pick(['get', 'exists', 'children'] as const),
          path,
          watch: kind === 'watch',
        };
      case 'linearizableRead':
        // Only reads without a session overlap, because a session serves one at a time.
        if (this.api === 'nats' && random.chance(0.5))
          return { kind: 'get', path, isSessionless: true };
        return random.chance(0.2)
          ? { kind: 'sync', path }
          : { kind: 'get', path, linearizable: true };
      case 'otherRead':
        return random.chance(0.5)
          ? { kind: 'acl', path }
          : { kind: 'bulk', paths: [path, this.pickPath(), REGISTER] };
      case 'ofOneApi':
        return this.api === 'nats' ? this.drawForNats(path) : this.drawForZookeeper(path);
      default:
        return write(this.drawOperation(kind));
    }
  }

  set(path: string, version = -1): ZnodeOperation {
    return { kind: 'set', path, data: this.drawData(), version };
  }

  private drawOperation(
    kind: 'set' | 'create' | 'delete' | 'enqueue' | 'dequeue' | 'setAcl' | 'check',
  ): ZnodeOperation {
    const { random } = this;
    const { nodes } = this.options.tree.model;
    const path = kind === 'set' ? this.pickPath() : random.pick(this.paths);
    const version = random.chance(0.3) ? (nodes.get(path)?.version ?? 0) : -1;
    switch (kind) {
      case 'set':
        return this.set(path, version);
      case 'create': {
        const acl = path.startsWith(PROTECTED) ? random.pick(ACLS) : OPEN_ACL;
        const flags = random.chance(0.3) ? { container: true } : this.drawLifetime();
        return create(path, { data: this.drawData(), acl, ...flags });
      }
      case 'enqueue':
        return create(`${QUEUE}/n-`, {
          data: this.drawData(),
          sequential: true,
          ...this.drawLifetime(),
        });
      case 'dequeue':
        return { kind: 'delete', path: `${QUEUE}/${this.pickQueued()}`, version: -1 };
      case 'setAcl':
        return {
          kind,
          path: random.pick([PROTECTED, `${PROTECTED}/a`]),
          acl: random.pick(ACLS),
          aversion: random.pick([-1, -1, 0, 1]),
        };
      default:
        return { kind, path, version };
    }
  }

  /** A coord splits it into parts for a ZooKeeper client. Over NATS, the coord or the client refuses it. */
  private drawLargeWrite(): Request {
    const bytes = Math.floor(
      this.options.ports.transport.maxPayloadBytes * this.random.pick([0.8, 1.2]),
    );
    const data = new Uint8Array(bytes <= LARGE_BYTES_MAX ? bytes : 5000).fill(this.count);
    // The second operation keeps the snapshots small.
    return write({
      kind: 'multi',
      operations: [{ kind: 'set', path: REGISTER, data, version: -1 }, this.set(REGISTER)],
    });
  }

  private drawForNats(path: string): Request {
    const { random } = this;
    const { history, tree } = this.options;
    const page = {
      after: random.pick(['', this.pickQueued()]),
      limit: random.integer(1, 5),
      changedSince: random.integer(0, history.zxid),
    };
    return random.pick<Request>([
      { kind: 'children', path: random.pick([QUEUE, ROOT]), page },
      { kind: 'sessions', ids: ['f'.repeat(16), ...tree.sessions.keys()].slice(-8) },
      // The client cannot tell whether such a BAD_REQUEST has used up the write's number.
      write({ kind: 'delete', path: '/zookeeper', version: -1 }),
      { kind: 'get', path, isSessionless: true },
      { ...write(this.set(path)), isSessionless: true },
    ]);
  }

  private drawForZookeeper(path: string): Request {
    const { random } = this;
    const watchKind = random.pick(['data', 'child', 'persistent', 'recursive'] as const);
    return random.pick<Request>([
      { kind: 'addWatch', path, watchKind: 'persistent' },
      { kind: 'addWatch', path, watchKind: 'recursive' },
      { kind: 'removeWatches', path, watchKind },
      { kind: 'removeWatches', path, watchKind },
      { kind: 'checkWatches', path, watchKind },
      { kind: 'count', path },
      { kind: 'ephemerals', path: ROOT },
    ]);
  }

  private multi(length: number, draw: () => ZnodeOperation): Request {
    return write({ kind: 'multi', operations: Array.from({ length }, draw) });
  }

  private drawLifetime(): Partial<Create> {
    return this.random.pick([{}, {}, { ephemeral: true }, { ttlMs: this.random.integer(1, 3000) }]);
  }

  /** The lengths differ, because the tree stores short and long data differently. */
  private drawData(): Uint8Array {
    const text = `${this.options.name}.${this.count++}`;
    return new TextEncoder().encode(text.repeat(this.random.pick([1, 1, 1, 1, 0, 3, 30])));
  }

  private pickPath(): string {
    return this.random.pick([ROOT, REGISTER, REGISTER, QUEUE, ...this.paths]);
  }

  private pickQueued(): string {
    const names = this.options.tree.model.nodes.get(QUEUE)?.children ?? [];
    return names.length === 0 ? 'none' : this.random.pick(names);
  }
}
