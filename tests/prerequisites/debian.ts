/** Installs and unpacks the Debian packages that only tests need. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync, mkdirSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';

/** Holds the packages that are unpacked, because installing them would start a service. */
export const UNPACKED_ROOT = resolve(import.meta.dirname, '../../node_modules/.cache/debian');

/** Appends the unpacked programs to this process' PATH, so the host's own programs come first. */
export function addUnpackedProgramsToPath(): void {
  const directories = ['usr/bin', 'usr/sbin'].map((name) => join(UNPACKED_ROOT, name));
  const path = [...(process.env.PATH ?? '').split(delimiter), ...directories];
  process.env.PATH = [...new Set(path)].join(delimiter);
}

/** Returns the directory of `postgres` and `initdb`, which Debian does not put on the PATH. */
export function findPostgresDirectory(): string | undefined {
  const roots = ['', UNPACKED_ROOT];
  const [program] = roots.flatMap((root) => globSync(`${root}/usr/lib/postgresql/*/bin/postgres`));
  return program && dirname(program);
}

/** Updates apt's package lists and installs the packages, through sudo unless this is root. */
export async function installPackages(packages: readonly string[]): Promise<void> {
  const runApt = async (...args: string[]) => {
    const apt = ['apt-get', '-qq', '-o', 'DPkg::Lock::Timeout=600', ...args];
    const command = ['env', 'DEBIAN_FRONTEND=noninteractive', ...apt];
    const [program, ...rest] = process.getuid?.() === 0 ? command : ['sudo', ...command];
    const child = spawn(program!, rest, { stdio: ['inherit', 'ignore', 'inherit'] });
    return (await once(child, 'exit'))[0] === 0;
  };
  // One of several sources may fail. The installation fails if that source was needed.
  await runApt('update');
  if (packages.length === 0) return;
  if (!(await runApt('install', '-y', '--no-install-recommends', ...packages)))
    throw new Error(`apt-get could not install ${packages.join(', ')}`);
}

/** Unpacks packages into `directory` without their dependencies. Needs no root. */
export async function unpack(directory: string, ...packages: string[]): Promise<void> {
  mkdirSync(directory, { recursive: true });
  const script = `work=$(mktemp -d); trap 'rm -r "$work"' EXIT; cd "$work"
    apt-get download -qq "$@"
    for file in *.deb; do dpkg -x "$file" "$0"; done`;
  await promisify(execFile)('sh', ['-ec', script, resolve(directory), ...packages]);
}
