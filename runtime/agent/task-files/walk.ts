import { join } from 'node:path';
import type { FileEntry, FileReplies } from '../../../protocol/tasks/spec/task-files.ts';

export type ListPage = (path: string, after?: string) => Promise<FileReplies['list']>;

/** What is at `path`, and then what is in it, down to `depth`; a directory comes before its content. */
export async function* walk(
  list: ListPage,
  path: string,
  depth = Number.POSITIVE_INFINITY,
): AsyncGenerator<FileEntry & { readonly path: string }> {
  let page = await list(path);
  yield { ...page.entry, path };
  for (;;) {
    for (const entry of page.entries) {
      // Another machine says these names, and files are made by them.
      if (/^\.{0,2}$|\//.test(entry.name)) continue;
      const below = join(path, entry.name);
      if (entry.kind === 'directory' && depth > 1) yield* walk(list, below, depth - 1);
      else yield { ...entry, path: below };
    }
    if (!page.more) return;
    page = await list(path, page.entries.at(-1)?.name);
  }
}
