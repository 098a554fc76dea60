/**
 * Release 1.2 bind-mounted a container's sources below /run until the container had started. An agent
 * that is upgraded in between leaves those mounts to its successor.
 */
import { existsSync } from 'node:fs';
import { runProgram } from '../../wrapper/launcher.ts';

const RELEASE_SECONDS = 30;
/** Unless a mount is private, its unmount propagates to the source's submounts. */
const SCRIPT = `PATH=/usr/sbin:/usr/bin:/sbin:/bin
for target in "$0"/*; do
  mount --make-rprivate "$target" && umount --lazy "$target"
  rmdir "$target" || unlink "$target"
done
rmdir "$0"`;

/** Resolves with an error message on failure. */
export async function releaseStagedMounts(directory: string): Promise<string | undefined> {
  if (!existsSync(directory)) return undefined;
  const argv = ['/bin/sh', '-c', SCRIPT, directory];
  const { status, output } = await runProgram(argv, { timeoutSeconds: RELEASE_SECONDS });
  return status === 0 ? undefined : output;
}
