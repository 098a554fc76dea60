/**
 * An in-memory znode tree that applies writes like the quorum, and that a new leader can recover
 * from.
 */

import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import type { RecordReader } from '#actors/client/tree-reader.ts';
import { parentPath } from '#protocol/znodes/paths.ts';

export class FakeTree {
  readonly nodes = new Map<string, string>([['/mesozoo', '']]);

  /** Throws if the quorum would reject a write, which would end the leadership. */
  write(groups: readonly WriteGroup[]): void {
    for (const write of groups.flat()) {
      const { op, path } = write;
      if (op === 'create' && (this.nodes.has(path) || !this.nodes.has(parentPath(path))))
        throw new Error(`${path} cannot be created`);
      if (op !== 'create' && !this.nodes.has(path)) throw new Error(`${path} does not exist`);
      if (op === 'delete' && this.listChildren(path).length > 0)
        throw new Error(`${path} has children`);
      if (op === 'delete') this.nodes.delete(path);
      else if (op !== 'check') this.nodes.set(path, String(write.data));
    }
  }

  /** Data by path, below `/mesozoo`. */
  get content(): Readonly<Record<string, unknown>> {
    const below = [...this.nodes].filter(([path]) => path !== '/mesozoo');
    return Object.fromEntries(
      below.map(([path, data]) => [
        path.slice('/mesozoo/'.length),
        data === '' ? '' : JSON.parse(data),
      ]),
    );
  }

  readonly reader: RecordReader = {
    get: (path, handler) => {
      const data = this.nodes.get(path);
      handler(data === undefined ? undefined : new TextEncoder().encode(data));
    },
    skip: () => undefined,
    children: (path, handler) => {
      for (const name of this.listChildren(path)) handler(name);
    },
  };

  private listChildren(path: string): readonly string[] {
    return [...this.nodes.keys()]
      .filter((each) => each !== '/' && parentPath(each) === path)
      .map((each) => each.slice(path.length + 1));
  }
}
