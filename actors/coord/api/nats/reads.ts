/** Serves reads from this coord's local state, and sets their watches. */
import { assert, MesozooError } from '#protocol/core/errors.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { hasReserve, type Identity } from '#protocol/znodes/operations.ts';
import type { ZnodeReplies, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { WorkScheduler } from '../../timing/work-scheduler.ts';
import type { WatchTable, ZnodeState } from '../../znodes/model/contract.ts';
import { costsUs } from '../../znodes/model/steps.ts';
import type { AnyZnodeBody, ZnodeBody } from './validation.ts';

export interface ReadContext {
  readonly state: ZnodeState;
  readonly identities: readonly Identity[];
  /** Undefined for a request without a session. */
  readonly watcher: { readonly session: SessionId; readonly watches: WatchTable } | undefined;
}

export type ReadBody =
  | ReadGet
  | ReadBulk
  | ZnodeReplies['exists']
  | ZnodeReplies['children']
  | ZnodeReplies['sync']
  | ZnodeReplies['sessions']
  | ZnodeReplies['acl.get'];

/** The result of `get`. The data is raw; it is converted when the reply is encoded. */
export interface ReadGet {
  readonly data: Uint8Array;
  readonly stat: ZnodeReplies['get']['stat'];
  readonly zxid: number;
}

/** The result of `get.bulk`, also with raw data. */
export interface ReadBulk {
  readonly values: readonly (Uint8Array | undefined)[];
  readonly zxid: number;
}

/**
 * Limit on the data in one reply, except for its first znode. JSON needs up to six characters per
 * byte.
 */
const DATA_BYTES_MAX = limits.pageBytes / 3;

/** Returns whether the read may run now. For `children` it first sorts, as long as the slice lasts. */
export function prepareRead(
  name: ZnodeRequestName,
  body: AnyZnodeBody,
  { state, identities }: ReadContext,
  scheduler: WorkScheduler,
): boolean {
  // A long read or write has locked the tree, or requests have used up their time in this turn (a
  // batch of inputs). The caller tries again later.
  if (!scheduler.isAvailable) return false;
  scheduler.spend(costsUs.natsRequest);
  if (name !== 'children') return true;
  const { path } = body as ZnodeBody<'children'>;
  // The read will fail, and a client without permission must not make us sort a large directory.
  if (!state.mayRead(path, identities)) return true;
  for (let count = state.sortSomeChildren(path); count > 0; count = state.sortSomeChildren(path)) {
    scheduler.spend(count * costsUs.sortedName);
    if (scheduler.isSpent) return false;
  }
  return true;
}

/** Estimates what it costs to read and encode a reply. */
export function estimateCostUs(reply: ReadBody): number {
  // JSON validates and escapes the data, or converts them to base64.
  const toDataCostUs = (data?: Uint8Array) =>
    costsUs.request + 4 * costsUs.byte * (data?.length ?? 0);
  if ('data' in reply) return toDataCostUs(reply.data);
  if ('values' in reply) return reply.values.reduce((sum, data) => sum + toDataCostUs(data), 0);
  if (!('children' in reply)) return 0;
  return reply.children.length * (reply.changed === undefined ? costsUs.text : costsUs.operation);
}

/** Throws NO_NODE, NO_AUTH, TOO_MANY_REQUESTS (watches). */
export function read(name: ZnodeRequestName, body: AnyZnodeBody, context: ReadContext): ReadBody {
  switch (name) {
    case 'get':
      return readData(body as ZnodeBody<'get'>, context);
    case 'get.bulk':
      return readBulk(body as ZnodeBody<'get.bulk'>, context);
    case 'exists':
      return readExists(body as ZnodeBody<'exists'>, context);
    case 'children':
      return readChildren(body as ZnodeBody<'children'>, context);
    case 'acl.get': {
      const { path } = body as ZnodeBody<'acl.get'>;
      const { acl, stat } = context.state.acl(path, context.identities);
      return { acl: [...acl], stat, zxid: context.state.zxid };
    }
    case 'sessions': {
      const { ids } = body as ZnodeBody<'sessions'>;
      const ended = ids.filter((id) => context.state.session(id as SessionId) === undefined);
      return { ended, zxid: context.state.zxid };
    }
    case 'sync':
      return { zxid: context.state.zxid };
    default:
      assert(false, `${name} is not a read`);
  }
}

function readData({ path, watch }: ZnodeBody<'get'>, context: ReadContext): ReadGet {
  const { data, stat } = context.state.get(path, context.identities);
  if (watch) setWatch(context, 'data', path);
  return { data, stat, zxid: context.state.zxid };
}

function readBulk({ paths }: ZnodeBody<'get.bulk'>, { state, identities }: ReadContext): ReadBulk {
  const values: (Uint8Array | undefined)[] = [];
  let bytes = 0;
  for (const path of paths) {
    const data = readDataIfExists(state, path, identities);
    bytes += data?.length ?? 0;
    if (values.length > 0 && bytes > DATA_BYTES_MAX) break;
    values.push(data);
  }
  return { values, zxid: state.zxid };
}

function readDataIfExists(state: ZnodeState, path: string, identities: readonly Identity[]) {
  try {
    return state.get(path, identities).data;
  } catch (error) {
    if (error instanceof MesozooError && error.code === 'NO_NODE') return undefined;
    throw error;
  }
}

function readExists(
  { path, watch }: ZnodeBody<'exists'>,
  context: ReadContext,
): ZnodeReplies['exists'] {
  const stat = context.state.stat(path, context.identities);
  if (watch) setWatch(context, stat === undefined ? 'exist' : 'data', path);
  const { zxid } = context.state;
  return stat === undefined ? { exists: false, zxid } : { exists: true, stat, zxid };
}

function readChildren(
  { path, watch, after, limit, changedSince }: ZnodeBody<'children'>,
  context: ReadContext,
): ZnodeReplies['children'] {
  const page = context.state.children(path, context.identities, after, limit);
  if (watch) setWatch(context, 'child', path);
  const count = countThatFits(page.names);
  const children = page.names.slice(0, count);
  return {
    children,
    ...(changedSince !== undefined && {
      changed: context.state.findChanged(path, children, context.identities, changedSince),
    }),
    stat: page.stat,
    more: page.more || count < page.names.length,
    zxid: context.state.zxid,
  };
}

function countThatFits(names: readonly string[]): number {
  let bytes = 0;
  for (let index = 0; index < names.length; index++) {
    bytes += Buffer.byteLength(names[index]!) + 8;
    if (bytes > limits.pageBytes) return Math.max(1, index);
  }
  return names.length;
}

function setWatch(context: ReadContext, kind: 'data' | 'exist' | 'child', path: string): void {
  if (context.watcher === undefined) {
    throw new MesozooError('BAD_REQUEST', 'a watch needs a session; open one and pass sessionId');
  }
  context.watcher.watches.add(
    context.watcher.session,
    kind,
    path,
    context.identities.some(hasReserve),
  );
}
