import { runProgram } from '../wrapper/launcher.ts';
import { type RunAsRoot, runOnAnyFiles } from './run-as-root.ts';

const MESSAGE_MAX = 1024;

/**
 * Removes directories that tasks have written, without crossing mount points. Paths may be relative
 * to `directory`, and must be with `runAsRoot`. Resolves with an error message if something remains.
 *
 * Node's own recursive `rm` must not be used there. It goes by paths, so a task that swaps a
 * directory for a link at the right moment would have root delete files elsewhere.
 */
export async function removeDirectories(
  paths: readonly string[],
  directory = '/',
  runAsRoot?: RunAsRoot,
): Promise<string | undefined> {
  const remove = ['rm', '-rf', '--one-file-system', '--', ...paths];
  let removed = await runProgram(remove, { directory });
  // Some caches, such as Go's, have read-only directories that only root can empty without a chmod.
  if (removed.status !== 0 && process.getuid?.() !== 0) {
    await runProgram(['chmod', '-Rf', 'u+rwX', '--', ...paths], { directory });
    removed = await runOnAnyFiles(runAsRoot, remove, { directory, mayWrite: true });
  }
  return removed.status === 0 ? undefined : removed.output.slice(-MESSAGE_MAX);
}
