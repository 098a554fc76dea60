/** Measures the disk usage of directories. */
import { type RunAsRoot, runOnAnyFiles } from './run-as-root.ts';

/**
 * Sums the paths that `getPaths` gives for each name, relative to `root` or absolute. Uses du(1),
 * because a task may have left a million files. Reports partial results if du fails.
 */
export function measureDirectories(
  root: string,
  names: readonly string[],
  measured: (bytes: ReadonlyMap<string, number>) => void,
  getPaths = (name: string): readonly string[] => [name],
  runAsRoot?: RunAsRoot,
): void {
  const owners = new Map(
    names.flatMap((name) => getPaths(name).map((path) => [path.replace(`${root}/`, ''), name])),
  );
  void runOnAnyFiles(runAsRoot, ['du', '-skx', '--', ...owners.keys()], { directory: root }).then(
    ({ output }) => {
      const sizes = new Map<string, number>();
      for (const [, kibibytes, path] of output.matchAll(/^(\d+)\s+(.+)$/gm)) {
        const name = owners.get(path!);
        if (name !== undefined) sizes.set(name, (sizes.get(name) ?? 0) + Number(kibibytes) * 1024);
      }
      measured(sizes);
    },
  );
}
