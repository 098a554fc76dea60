import { runProgram } from '../processes/wrapper/launcher.ts';

const MESSAGE_MAX = 1024;

/**
 * Removes what tasks have filled, but not what is mounted there. Paths may be relative to `directory`. Resolves with why
 * something is left, else with undefined.
 */
export async function removeDirectories(
  paths: readonly string[],
  directory = '/',
): Promise<string | undefined> {
  const run = (...command: string[]) => runProgram([...command, '--', ...paths], { directory });
  const remove = () => run('rm', '-rf', '--one-file-system');
  let removed = await remove();
  // Caches, as that of Go, have directories that only root could empty as they are.
  if (removed.status !== 0 && process.getuid?.() !== 0)
    removed = await run('chmod', '-Rf', 'u+rwX').then(remove);
  return removed.status === 0 ? undefined : removed.output.slice(-MESSAGE_MAX);
}
