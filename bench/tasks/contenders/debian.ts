/** Packages of the system, unpacked and not installed: nothing of them gets on the PATH or is started. */
import { runProgram } from './run-command.ts';

export async function unpack(directory: string, ...packages: string[]): Promise<void> {
  const script = 'cd "$0" && apt-get download -qq "$@" && for f in *.deb; do dpkg -x "$f" .; done';
  await runProgram(['sh', '-ec', script, directory, ...packages]);
}
