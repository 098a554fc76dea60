import { join } from 'node:path';
import type { FileEntry, FileReplies } from '#protocol/tasks/spec/task-files.ts';

export type ListPage = (path: string, after?: string) => Promise<FileReplies['list']>;

/**
 * Yields the entry at `path`, then its contents down to `depth`, each directory before its
 * contents.
 */
export async function* walk(
  list: ListPage,
  path: string,
  depth = Number.POSITIVE_INFINITY,
): AsyncGenerator<FileEntry & { readonly path: string }> {
  let page = await list(path);
  yield { ...page.entry, path };
  for (;;) {
    for (const entry of page.entries) {
      // These names come from another host and are used to create files, so skip unsafe ones.
      if (/^\.{0,2}$|\//.test(entry.name)) continue;
      const below = join(path, entry.name);
      if (entry.kind === 'directory' && depth > 1) yield* walk(list, below, depth - 1);
      else yield { ...entry, path: below };
    }
    if (!page.more) return;
    page = await list(path, page.entries.at(-1)?.name);
  }
}
