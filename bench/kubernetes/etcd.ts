/** Builds etcd from its Go module, because Debian and conda-forge have only 3.4. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { findGo } from '#tests/support/go.ts';

const MODULE = 'go.etcd.io/etcd/server/v3';
const VERSION = 'v3.7.4';

/** Returns the program's path. */
export async function ensureNewestEtcd(): Promise<string> {
  const cwd = resolve(import.meta.dirname, `../../node_modules/.cache/etcd-${VERSION}`);
  const program = join(cwd, 'etcd');
  if (existsSync(program)) return program;
  console.error(`Building etcd ${VERSION}, which takes some minutes.`);
  mkdirSync(cwd, { recursive: true });
  // `go install` refuses a module that has replace directives, so it is built as a dependency.
  writeFileSync(join(cwd, 'go.mod'), `module peer\nrequire ${MODULE} ${VERSION}\n`);
  const args = ['build', '-mod=mod', '-buildvcs=false', '-o', program, MODULE];
  await promisify(execFile)(findGo()!, args, { cwd });
  return program;
}
