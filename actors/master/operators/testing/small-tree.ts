/** A tree of znodes in memory that takes writes as the quorum does, and is read by new leaders. */

import { parentOf } from '../../../../protocol/znodes/paths.ts';
import type { TreeReader } from '../../../client/tree-reader.ts';
import type { WriteGroup } from '../../../shared/scheduler/bundled.ts';

export class SmallTree {
  readonly nodes = new Map<string, string>([['/mesozoo', '']]);

  /** Throws for what the quorum would refuse: it would end the leadership. */
  write(groups: readonly WriteGroup[]): void {
    for (const write of groups.flat()) {
      const { op, path } = write;
      if (op === 'create' && (this.nodes.has(path) || !this.nodes.has(parentOf(path))))
        throw new Error(`${path} cannot be created`);
      if (op !== 'create' && !this.nodes.has(path)) throw new Error(`${path} is not there`);
      if (op === 'delete' && this.childrenOf(path).length > 0)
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

  readonly reader: Pick<TreeReader, 'get' | 'children'> = {
    get: (path, handler) => {
      const data = this.nodes.get(path);
      handler(data === undefined ? undefined : new TextEncoder().encode(data));
    },
    children: (path, handler) => {
      for (const name of this.childrenOf(path)) handler(name);
    },
  };

  private childrenOf(path: string): readonly string[] {
    return [...this.nodes.keys()]
      .filter((each) => each !== '/' && parentOf(each) === path)
      .map((each) => each.slice(path.length + 1));
  }
}
