/** `npm run pack:client -- [DIRECTORY]`: builds the package `mesozoo-client`, and prints its path. */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { create } from 'tar';
import main from '../../package.json' with { type: 'json' };
import { compileLibrary, root } from './code.ts';
import { COMPILER, writeDeclarations } from './declarations.ts';

const manifest = {
  name: 'mesozoo-client',
  version: main.version,
  description: 'The client of mesozoo: tasks, znodes, recipes and the framework SDK',
  license: main.license,
  private: main.private,
  engines: main.engines,
  exports: {
    '.': { types: './client.d.cts', default: './client.cjs' },
    './framework': { types: './framework.d.cts', default: './framework.cjs' },
    './package.json': './package.json',
  },
  // For tools that do not read `exports`.
  main: './client.cjs',
  types: './client.d.cts',
  typesVersions: { '*': { framework: ['./framework.d.cts'] } },
};

/** Writes `mesozoo-client-VERSION.tgz` into `destination`, and resolves with its absolute path. */
export async function packClient(destination: string): Promise<string> {
  using work = mkdtempDisposableSync(join(tmpdir(), 'mesozoo-pack-'));
  const chunks = await compileLibrary();
  for (const { fileName, code } of chunks) writeFileSync(join(work.path, fileName), code);
  await writeDeclarations(work.path);
  writeFileSync(join(work.path, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  const modules = chunks.flatMap(({ moduleIds }) => moduleIds);
  writeFileSync(join(work.path, 'THIRD-PARTY-LICENSES'), collectLicenses(modules));
  copyFileSync(join(root, 'LICENSE'), join(work.path, 'LICENSE'));
  copyFileSync(join(import.meta.dirname, 'README.md'), join(work.path, 'README.md'));
  mkdirSync(destination, { recursive: true });
  const file = resolve(destination, `${manifest.name}-${manifest.version}.tgz`);
  // Without times, the same sources give the digest that a user's lock file has recorded.
  const options = {
    file,
    cwd: work.path,
    prefix: 'package',
    gzip: true,
    portable: true,
    noMtime: true,
  };
  await create(options, readdirSync(work.path));
  return file;
}

/** Returns the license texts of the packages to which the modules belong. */
function collectLicenses(modules: readonly string[]): string {
  const packages = modules.flatMap(
    (id) => /^.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(id)?.[0] ?? [],
  );
  const describe = (directory: string) => {
    const read = (file: string) => readFileSync(join(directory, file), 'utf8');
    const { name, version, license } = JSON.parse(read('package.json'));
    const files = readdirSync(directory).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    return [`# ${name} ${version} (${license})`, ...files.map(read)].join('\n\n');
  };
  return [...new Set(packages)].sort().map(describe).join('\n\n');
}

if (import.meta.main) {
  if (!existsSync(COMPILER)) {
    console.error('The declarations of mesozoo-client need TypeScript: run "npm install" first.');
    process.exit(1);
  }
  console.log(await packClient(process.argv[2] ?? root));
}
