/** Sends the directories that a command's requests name, and tells the user about it. */
import { lstatSync } from 'node:fs';
import { isAbsolute, join, relative } from 'node:path';
import { formatList, pluralize } from '#protocol/core/format.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import type { Context } from '../core/context.ts';
import { keepControls, sanitize } from '../format/sanitize.ts';
import { getSourceDirectory, type SourceFields } from './fields.ts';
import { formatBytes, formatCount } from './sizes.ts';
import type { Snapshot, SnapshotOptions } from './snapshot.ts';

/** A quick upload shows no progress at all. */
const PROGRESS_INTERVAL_MS = 200;
const WITHHELD_SHOWN = 3;

export interface SentSources<Request> {
  /** Each has the id of its source. */
  readonly requests: Request[];
  readonly snapshots: Snapshot[];
}

/** Reads each directory once. With `dryRun`, it sends nothing. Rejects with MesozooError. */
export async function sendSources<Request extends SourceFields>(
  context: Context,
  requests: readonly Request[],
  { dryRun = false }: { readonly dryRun?: boolean | undefined } = {},
): Promise<SentSources<Request>> {
  const byDirectory = new Map<string | undefined, Snapshot>();
  for (const directory of new Set(requests.map(getSourceDirectory)))
    if (directory !== undefined) byDirectory.set(directory, await send(context, directory, dryRun));
  return {
    requests: requests.map((request) => {
      const snapshot = byDirectory.get(getSourceDirectory(request));
      return snapshot === undefined ? request : { ...request, source: snapshot.id };
    }),
    snapshots: [...byDirectory.values()],
  };
}

/** For the JSON of a dry run. */
export function toListing({ id, root, items }: Snapshot): object {
  return { id, directory: root, files: items.map((item) => ({ ...item, chunks: undefined })) };
}

/** For a dry run. Prints nothing with `--json`. */
export function printFiles(context: Context, snapshots: readonly Snapshot[]): void {
  if (context.json) return;
  for (const { root, items } of snapshots) {
    const lines = items.map((item) => {
      const [size, name] =
        item.kind === 'file'
          ? [formatBytes(item.size), item.path]
          : ['link', `${item.path} -> ${item.target}`];
      return `${size.padStart(10)}  ${sanitize(name)}\n`;
    });
    context.print(`${snapshots.length > 1 ? `${sanitize(root)}:\n` : ''}${lines.join('')}`);
  }
}

/** Returns a file that the command names, and that exists here but is not in the snapshot. */
export function findIgnoredArgument(
  { root, items }: Snapshot,
  { argv, command = '', cwd = '' }: Partial<SubmitInput>,
): string | undefined {
  const sent = new Set(items.map(({ path }) => path));
  return (argv ?? command.split(/[\s;&|<>]+/)).find((word) => {
    const path = join(cwd, word);
    // An install provides these two directories.
    if (isAbsolute(word) || /^\.\.\/|(^|\/)(node_modules|\.venv)\//.test(path)) return false;
    return !sent.has(path) && tryRead(() => lstatSync(join(root, path)).isFile());
  });
}

async function send(context: Context, directory: string, dryRun: boolean): Promise<Snapshot> {
  // Loaded lazily: a command without a source needs neither hashes nor compression.
  const { uploadDirectory } = await import('./upload.ts');
  const path = relative('.', directory) || '.';
  const label = `mesozoo: source ${sanitize(path.startsWith('../..') ? directory : path)}`;
  const progress = createProgressLine(context, label);
  const call = dryRun ? undefined : context.connection.call;
  const options = { env: context.env, onProgress: progress.show };
  const { snapshot, sentBytes } = await uploadDirectory(call, directory, options).finally(
    progress.erase,
  );
  const { items, bytes, withheld } = snapshot;
  const size = `${pluralize(formatCount(items.length), 'file')}, ${formatBytes(bytes)}`;
  const sent = sentBytes === 0 ? 'already in the cluster' : `sent ${formatBytes(sentBytes)}`;
  context.report(`${label}: ${size}${dryRun ? '' : `; ${sent}`}`);
  if (withheld.length > 0)
    context.report(
      `${label}: left out ${sanitize(formatList(withheld, WITHHELD_SHOWN))}; pass secrets with --secret, or add !NAME to .gitignore`,
    );
  return snapshot;
}

function createProgressLine({ stderr }: Context, label: string) {
  const clearLine = keepControls('\r\u001b[K');
  let dueMs = performance.now() + PROGRESS_INTERVAL_MS;
  let isShown = false;
  const show: SnapshotOptions['onProgress'] = (step, doneBytes, totalBytes) => {
    if (stderr.isTTY !== true || performance.now() < dueMs) return;
    dueMs = performance.now() + PROGRESS_INTERVAL_MS;
    isShown = true;
    stderr.write(
      `${clearLine}${label}: ${step} ${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}`,
    );
  };
  return { show, erase: () => void (isShown && stderr.write(clearLine)) };
}
