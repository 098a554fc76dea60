/** Work on all children of a node, in steps, and without an object for each child. */
import type { ByteSink } from '../model/data.ts';
import { costsUs, STEP_ITEMS, type Steps } from '../model/steps.ts';
import { type ChildNames, NO_NODE, type NodeStore, narrow } from './node-store.ts';
import { SortedNames } from './sorted-names.ts';

/** Does one step of sorting the children's names. Returns how many it sorted: 0 if none is left. */
export function sortSomeNames(store: NodeStore, parent: number): number {
  let names = store.names.get(parent);
  if (names === undefined) {
    const nextUnsorted = store.getColumn(parent, narrow.firstChild);
    if (nextUnsorted === NO_NODE) return 0;
    names = { sorted: new SortedNames(), nextUnsorted, changesSinceRead: 0 };
    store.names.add(parent, names);
  }
  names.changesSinceRead = 0;
  let count = 0;
  for (; count < STEP_ITEMS && names.nextUnsorted !== NO_NODE; count++) {
    names.sorted.add(store.getName(names.nextUnsorted));
    names.nextUnsorted = store.getColumn(names.nextUnsorted, narrow.next);
  }
  return count;
}

/** Drops the sorted names after many changes without a read, which frees their memory. */
export function findNamesToUpdate(store: NodeStore, parent: number): ChildNames | undefined {
  const names = store.names.get(parent);
  if (names === undefined || names.nextUnsorted !== NO_NODE) return names;
  names.changesSinceRead += 1;
  if (names.changesSinceRead <= 16 + store.getColumn(parent, narrow.childCount) / 4) return names;
  store.names.delete(parent);
  return undefined;
}

/** Copies the children's names in no particular order. The tree must not change meanwhile. */
export function* copyNames(store: NodeStore, parent: number, sink: ByteSink): Steps {
  for (let next = store.getColumn(parent, narrow.firstChild); next !== NO_NODE;) {
    next = store.copyNames(next, STEP_ITEMS, sink);
    yield STEP_ITEMS * costsUs.visit;
  }
}

/** Counts a node and its descendants, and their data. The tree must not change meanwhile. */
export function* measureSubtree(
  store: NodeStore,
  top: number,
): Steps<{ readonly count: number; readonly bytes: number }> {
  let count = 1;
  let bytes = store.getColumn(top, narrow.dataLength);
  const firstChildren = [store.getColumn(top, narrow.firstChild)];
  for (let at = firstChildren.pop(); at !== undefined; at = firstChildren.pop()) {
    for (; at !== NO_NODE; at = store.getColumn(at, narrow.next)) {
      bytes += store.getColumn(at, narrow.dataLength);
      const child = store.getColumn(at, narrow.firstChild);
      if (child !== NO_NODE) firstChildren.push(child);
      if (++count % STEP_ITEMS === 0) yield STEP_ITEMS * costsUs.visit;
    }
  }
  yield (count % STEP_ITEMS) * costsUs.visit;
  return { count, bytes };
}
