/**
 * Reads a public subtree, and tells the system's znodes from those of clients by their ACL. Unlike
 * `TreeReader`, it expects znodes that it may not read.
 */

import type { CoordClient, Result } from '#actors/client/contract.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { parentPath } from '#protocol/znodes/paths.ts';
import type { StatBody, ZnodeReplies, ZnodeRequest } from '#protocol/znodes/znode-api.ts';

const CONCURRENT_READS_MAX = 16;

export interface KnownZnode {
  /** Undefined for a foreign znode. */
  data: string | undefined;
  /**
   * The version of a foreign, persistent znode without data or children, which may be replaced.
   * Curator's cache creates one for a service that does not exist yet.
   */
  vacantVersion?: number;
  /** What a foreign znode is, as far as it could be read. */
  stat?: Pick<StatBody, 'dataLength' | 'ephemeralOwner'>;
  /** Full paths. */
  readonly children: Set<string>;
}

/** Keyed by path. */
export type KnownTree = Map<string, KnownZnode>;

export function addZnode(tree: KnownTree, path: string, data: string | undefined): void {
  tree.set(path, { data, children: new Set() });
  tree.get(parentPath(path))?.children.add(path);
}

/** Calls `done` once. */
export function scanTree(
  { client, acl }: { readonly client: CoordClient; readonly acl: readonly AclEntry[] },
  root: string,
  done: (result: Result<KnownTree>) => void,
): void {
  const tree: KnownTree = new Map();
  const queue: (() => void)[] = [];
  let inFlight = 0;
  let error: MesozooError | undefined;

  function read<Name extends 'sync' | 'acl.get' | 'get' | 'children'>(
    name: Name,
    request: ZnodeRequest<Name>,
    handler: (reply: ZnodeReplies[Name]) => void,
  ): void {
    const onReply = (result: Result<ZnodeReplies[Name]>) => {
      inFlight -= 1;
      if (result.ok) handler(result.value);
      else if (result.error.code === 'NO_AUTH') addZnode(tree, request.path!, undefined);
      else if (result.error.code !== 'NO_NODE') error = result.error;
      sendQueued();
    };
    queue.push(() => client.request(name, request, onReply));
  }

  function sendQueued(): void {
    for (; !error && inFlight < CONCURRENT_READS_MAX && queue.length > 0; inFlight++)
      queue.pop()!();
    if (inFlight === 0) done(error ? { ok: false, error } : { ok: true, value: tree });
  }

  function visit(path: string): void {
    read('acl.get', { path }, (reply) => {
      const add = (data?: string) => {
        addZnode(tree, path, data);
        const { numChildren, dataLength, ephemeralOwner } = reply.stat;
        if (data === undefined) tree.get(path)!.stat = reply.stat;
        if (numChildren > 0) visitChildren({ path });
        else if (data === undefined && dataLength === 0 && !ephemeralOwner)
          tree.get(path)!.vacantVersion = reply.stat.version;
      };
      if (formatAcl(reply.acl) !== formatAcl(acl)) add();
      else read('get', { path }, ({ data }) => add(Buffer.from(data ?? '').toString()));
    });
  }

  function visitChildren(request: ZnodeRequest<'children'>): void {
    read('children', request, ({ children, more }) => {
      for (const name of children) visit(`${request.path}/${name}`);
      if (more) visitChildren({ ...request, after: children.at(-1) });
    });
  }

  read('sync', { path: '/' }, () => visit(root));
  sendQueued();
}

function formatAcl(acl: readonly AclEntry[]): string {
  return `${acl.map(({ scheme, id, permissions }) => `${scheme}:${id}:${permissions}`).sort()}`;
}
