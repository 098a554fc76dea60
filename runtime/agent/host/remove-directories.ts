import { runProgram } from '../wrapper/launcher.ts';

const MESSAGE_MAX = 1024;

/**
 * Removes directories that tasks have written, without crossing mount points. Paths may be relative
 * to `directory`. Resolves with an error message if something remains, otherwise with undefined.
 */
export async function removeDirectories(
  paths: readonly string[],
  directory = '/',
): Promise<string | undefined> {
  const run = (...command: string[]) => runProgram([...command, '--', ...paths], { directory });
  const remove = () => run('rm', '-rf', '--one-file-system');
  let removed = await remove();
  // Some caches, such as Go's, have read-only directories that only root can empty without a chmod.
  if (removed.status !== 0 && process.getuid?.() !== 0)
    removed = await run('chmod', '-Rf', 'u+rwX').then(remove);
  return removed.status === 0 ? undefined : removed.output.slice(-MESSAGE_MAX);
}
