/** Unpacks Debian packages without installing them, so that nothing is added to PATH or started. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

export async function unpack(directory: string, ...packages: string[]): Promise<void> {
  const script = 'cd "$0" && apt-get download -qq "$@" && for f in *.deb; do dpkg -x "$f" .; done';
  await promisify(execFile)('sh', ['-ec', script, directory, ...packages]);
}
