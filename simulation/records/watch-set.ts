/** The watches of a ZooKeeper client, by the rules of ZooKeeper 3.9. */
import type { TreeEvent } from '#protocol/znodes/operations.ts';
import type { Reply, Request, WatchKind } from './znode-history.ts';

export class WatchSet {
  readonly paths: Readonly<Record<WatchKind, Set<string>>> = {
    data: new Set(),
    exist: new Set(),
    child: new Set(),
    persistent: new Set(),
    recursive: new Set(),
  };

  /** `data` includes `exist`. */
  has(kind: WatchKind, path: string): boolean {
    return this.paths[kind].has(path) || (kind === 'data' && this.paths.exist.has(path));
  }

  list(): Record<WatchKind, string[]> {
    const entries = Object.entries(this.paths).map(([kind, paths]) => [kind, [...paths]]);
    return Object.fromEntries(entries);
  }

  /** Adds or removes the watch that an answered request names. */
  update(request: Request, { error, values }: Reply): void {
    if (error !== undefined) return;
    if (request.kind === 'addWatch') this.paths[request.watchKind].add(request.path);
    else if (request.kind === 'removeWatches') this.remove(request.watchKind, request.path);
    else if ('watch' in request && request.watch) {
      const dataKind = values?.[0]?.stat === undefined ? 'exist' : 'data';
      this.paths[request.kind === 'children' ? 'child' : dataKind].add(request.path);
    }
  }

  /** Returns whether any watch matches the event, and removes the one-shot watches that do. */
  fire({ type, path }: TreeEvent): boolean {
    const isOfChildren = type === 'childrenChanged';
    const hadData = !isOfChildren && this.remove('data', path);
    const hadChild = (isOfChildren || type === 'deleted') && this.remove('child', path);
    if (hadData || hadChild || this.has('persistent', path)) return true;
    return (
      !isOfChildren && [...this.paths.recursive].some((top) => `${path}/`.startsWith(`${top}/`))
    );
  }

  private remove(kind: WatchKind, path: string): boolean {
    const had = this.has(kind, path);
    this.paths[kind].delete(path);
    if (kind === 'data') this.paths.exist.delete(path);
    return had;
  }
}
