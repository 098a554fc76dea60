/**
 * Reference model of the znodes, which shares no code with the real tree. The property test and the
 * simulator compare each result with it. A change replaces a node, so callers may keep old versions.
 */
import type {
  AclEntry,
  Identity,
  Operation,
  TreeEvent,
  WriteOperation,
  ZnodeOperation,
} from '#protocol/znodes/operations.ts';

export interface ModelNode {
  /** One character per byte. */
  data: string;
  /** The names, in the order of their creation. */
  children: readonly string[];
  acl: readonly AclEntry[];
  czxid: number;
  mzxid: number;
  pzxid: number;
  ctimeMs: number;
  mtimeMs: number;
  version: number;
  cversion: number;
  aversion: number;
  created: number;
  owner: string;
  container?: boolean;
  ttlMs?: number | undefined;
}

/** A result as a comparable string: its kind and path, or its error code. */
export type Answer = string;

class Refusal extends Error {}
const refuse = (code: string): never => {
  throw new Refusal(code);
};

export class NaiveTree {
  zxid = 0;
  readonly nodes = new Map<string, Readonly<ModelNode>>();
  /** The events of the current operation. */
  events: Required<TreeEvent>[] = [];
  /** The nodes as each create, set and setAcl of the current operation left them. */
  written: { readonly path: string; readonly node: ModelNode }[] = [];
  /** The paths that the current operation has changed, with their nodes before it. */
  readonly replaced = new Map<string, ModelNode | undefined>();
  private wallMs = 0;

  constructor() {
    const all = [{ permissions: 31, scheme: 'world', id: 'anyone' }];
    const read = [{ permissions: 1, scheme: 'world', id: 'anyone' }];
    for (const path of ['/', '/zookeeper', '/zookeeper/quota', '/zookeeper/config'])
      this.put(path, this.newNode('', all, ''));
    this.update('/zookeeper/config', { acl: read, version: -1, aversion: -1 });
    this.update('/', { cversion: -1, children: ['zookeeper'] });
    this.update('/zookeeper', { cversion: -2, children: ['quota', 'config'] });
  }

  /** Starts the next operation. */
  begin(zxid: number, wallMs: number): void {
    this.zxid = zxid;
    this.wallMs = wallMs;
    this.events = [];
    this.written = [];
    this.replaced.clear();
  }

  below(path: string): string[] {
    const prefix = path === '/' ? '/' : `${path}/`;
    return [...this.nodes.keys()].filter((other) => other !== '/' && other.startsWith(prefix));
  }

  children(path: string): string[] {
    return this.nodes.get(path)!.children.toSorted();
  }

  write(
    { session, identities }: Pick<Operation, 'session' | 'identities'>,
    body: WriteOperation,
  ): Answer {
    const operations = body.kind === 'multi' ? body.operations : [body];
    const answers: string[] = [];
    try {
      for (const operation of operations)
        answers.push(this.applyOne(operation, session, identities));
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      for (const [path, node] of this.replaced) this.put(path, node);
      this.begin(this.zxid, this.wallMs);
      if (body.kind !== 'multi') return error.message;
      return `${error.message} at ${answers.length} of ${operations.length}`;
    }
    return body.kind === 'multi' ? `multi(${answers.join(',')})` : answers[0]!;
  }

  removeEphemerals(session: string): void {
    const owned = [...this.nodes].filter(([, node]) => node.owner === session);
    for (const path of owned.map(([own]) => own).sort()) this.remove(path);
  }

  private applyOne(
    operation: ZnodeOperation,
    session: string,
    identities: readonly Identity[],
  ): Answer {
    const requirePermission = (acl: readonly AclEntry[], permission: number): void => {
      if (!isGranted(acl, permission, identities)) refuse('NO_AUTH');
    };
    const existing = (path: string): ModelNode => {
      const node = this.nodes.get(path);
      return node ?? refuse(isPath(path) ? 'NO_NODE' : 'BAD_PATH');
    };
    const requireVersion = (expected: number, version: number): void => {
      if (expected !== -1 && expected !== version) refuse('BAD_VERSION');
    };
    switch (operation.kind) {
      case 'create': {
        const { sequential, ephemeral, container = false, ttlMs } = operation;
        const isMixed = ephemeral ? container || ttlMs !== undefined : container && sequential;
        if (isMixed || (container && ttlMs !== undefined)) refuse('BAD_REQUEST');
        if (!operation.path.includes('/')) refuse('BAD_PATH');
        if (operation.acl.length === 0) refuse('INVALID_ACL');
        const parentPath = parentOf(operation.path);
        const parent = this.nodes.get(parentPath) ?? refuse('NO_NODE');
        requirePermission(parent.acl, 4);
        if (!isPath(sequential ? `${operation.path}0` : operation.path)) refuse('BAD_PATH');
        const path = sequential
          ? operation.path + String(parent.created).padStart(10, '0')
          : operation.path;
        if (this.nodes.has(path)) refuse('NODE_EXISTS');
        if (parent.owner !== '') refuse('NO_CHILDREN_FOR_EPHEMERALS');
        const bytes = operation.data?.length ?? 0;
        if (operation.enforceQuota === true) this.checkQuota(path, 1, bytes);
        const node = this.newNode(
          toModelData(operation.data),
          operation.acl,
          ephemeral ? session : '',
        );
        this.put(path, { ...node, container, ttlMs });
        if (path.endsWith('/zookeeper_stats')) this.beginStats(path);
        this.account(path, 1, bytes);
        this.update(parentPath, { created: parent.created + 1 });
        this.emit('created', path);
        this.setChildren(parentPath, [...parent.children, nameOf(path)]);
        this.recordWritten(path);
        return `created ${path}`;
      }
      case 'delete': {
        if (/^\/$|^\/zookeeper(\/quota|\/config)?$/.test(operation.path)) refuse('BAD_REQUEST');
        if (!operation.path.includes('/')) refuse('BAD_PATH');
        const parent = this.nodes.get(parentOf(operation.path)) ?? refuse('NO_NODE');
        requirePermission(parent.acl, 8);
        const node = this.nodes.get(operation.path) ?? refuse('NO_NODE');
        requireVersion(operation.version, node.version);
        if (node.children.length > 0) refuse('NOT_EMPTY');
        this.remove(operation.path);
        return 'deleted';
      }
      case 'set': {
        const node = existing(operation.path);
        requirePermission(node.acl, 2);
        const more = (operation.data?.length ?? 0) - node.data.length;
        if (operation.enforceQuota === true) this.checkQuota(operation.path, 0, more);
        requireVersion(operation.version, node.version);
        const version = node.version + 1;
        const data = toModelData(operation.data);
        this.update(operation.path, { data, version, mzxid: this.zxid, mtimeMs: this.wallMs });
        this.account(operation.path, 0, more);
        this.emit('dataChanged', operation.path);
        this.recordWritten(operation.path);
        return `stat ${version}`;
      }
      case 'check': {
        const node = existing(operation.path);
        requirePermission(node.acl, 1);
        requireVersion(operation.version, node.version);
        return 'checked';
      }
      case 'setAcl': {
        if (!isPath(operation.path)) refuse('BAD_PATH');
        if (operation.acl.length === 0) refuse('INVALID_ACL');
        const node = existing(operation.path);
        requirePermission(node.acl, 16);
        requireVersion(operation.aversion, node.aversion);
        this.update(operation.path, { acl: operation.acl, aversion: node.aversion + 1 });
        this.recordWritten(operation.path);
        return `stat ${node.version}`;
      }
      case 'removeStale': {
        if (!this.isStale(operation.path, this.wallMs, operation.unusedMs)) return 'checked';
        this.remove(operation.path);
        return 'deleted';
      }
      default:
        return operation satisfies never;
    }
  }

  isStale(path: string, wallMs: number, unusedMs?: number): boolean {
    const node = this.nodes.get(path);
    if (node === undefined || node.children.length > 0) return false;
    if (node.container === true && node.created === 0)
      return unusedMs !== undefined && wallMs > node.mtimeMs + unusedMs;
    if (node.container === true) return true;
    return node.ttlMs !== undefined && node.mtimeMs + node.ttlMs <= wallMs;
  }

  /** Returns the quota of the deepest path at or above `path` that has one. */
  private findQuota(
    path: string,
  ): { limits: number[]; stats: ModelNode; statsPath: string } | undefined {
    if (path === '/' || this.nodes.get('/zookeeper/quota')!.children.length === 0) return undefined;
    const limits = this.nodes.get(`/zookeeper/quota${path}/zookeeper_limits`);
    if (limits === undefined) return this.findQuota(parentOf(path));
    const statsPath = `/zookeeper/quota${path}/zookeeper_stats`;
    const stats = this.nodes.get(statsPath);
    return stats && { limits: limits.data.match(/-?\d+/g)!.map(Number), stats, statsPath };
  }

  private checkQuota(path: string, nodes: number, bytes: number): void {
    const quota = this.findQuota(path);
    if (quota === undefined) return;
    const [, , bytesMost = -1, countMost = -1] = quota.limits;
    const [count = 0, had = 0] = quota.stats.data.match(/-?\d+/g)!.map(Number);
    if (nodes !== 0 && countMost > -1 && count + nodes > countMost) refuse('QUOTA_EXCEEDED');
    if (bytes !== 0 && bytesMost > -1 && had + bytes > bytesMost) refuse('QUOTA_EXCEEDED');
  }

  private account(path: string, nodes: number, bytes: number): void {
    const quota = this.findQuota(path);
    if (quota === undefined) return;
    const [count = 0, had = 0] = quota.stats.data.match(/-?\d+/g)!.map(Number);
    this.update(quota.statsPath, { data: `count=${count + nodes},bytes=${had + bytes}` });
  }

  private beginStats(path: string): void {
    const top = path.slice('/zookeeper/quota'.length, -'/zookeeper_stats'.length);
    const counted = [top, ...this.below(top)].flatMap((at) => this.nodes.get(at) ?? []);
    const bytes = counted.reduce((sum, { data }) => sum + data.length, 0);
    this.update(path, { data: `count=${counted.length},bytes=${bytes}` });
  }

  private remove(path: string): void {
    const { data } = this.nodes.get(path)!;
    this.emit('deleted', path);
    this.put(path, undefined);
    this.account(path, -1, -data.length);
    const { children } = this.nodes.get(parentOf(path))!;
    this.setChildren(parentOf(path), children.toSpliced(children.indexOf(nameOf(path)), 1));
  }

  private setChildren(path: string, children: readonly string[]): void {
    this.update(path, { children, cversion: this.nodes.get(path)!.cversion + 1, pzxid: this.zxid });
    this.emit('childrenChanged', path);
  }

  private emit(type: TreeEvent['type'], path: string): void {
    this.events.push({ type, path, acl: this.nodes.get(path)!.acl });
  }

  private recordWritten(path: string): void {
    this.written.push({ path, node: this.nodes.get(path)! });
  }

  private update(path: string, changes: Partial<ModelNode>): void {
    this.put(path, { ...this.nodes.get(path)!, ...changes });
  }

  private put(path: string, node: ModelNode | undefined): void {
    if (!this.replaced.has(path)) this.replaced.set(path, this.nodes.get(path));
    if (node === undefined) this.nodes.delete(path);
    else this.nodes.set(path, node);
  }

  private newNode(data: string, acl: readonly AclEntry[], owner: string): ModelNode {
    const { zxid, wallMs } = this;
    return {
      data,
      children: [],
      acl,
      czxid: zxid,
      mzxid: zxid,
      pzxid: zxid,
      ctimeMs: wallMs,
      mtimeMs: wallMs,
      version: 0,
      cversion: 0,
      aversion: 0,
      created: 0,
      owner,
    };
  }
}

function parentOf(path: string): string {
  return path.replace(/\/[^/]*$/, '') || '/';
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

export function toModelData(data: Uint8Array | null): string {
  return Buffer.from(data ?? []).toString('latin1');
}

/** Whether the ACL grants any of the bits in `permission`. */
export function isGranted(
  acl: readonly AclEntry[],
  permission: number,
  identities: readonly Identity[],
): boolean {
  const matches = (entry: AclEntry) =>
    entry.scheme === 'world' ||
    identities.some(
      ({ scheme, id }) => scheme === entry.scheme && (id === entry.id || entry.id === '10.0.0.0/8'),
    );
  return (
    acl.some((entry) => (entry.permissions & permission) !== 0 && matches(entry)) ||
    identities.some(({ scheme }) => scheme === 'super')
  );
}

function isPath(text: string): boolean {
  return /^\/$|^(\/[^/]+)+$/.test(text);
}
