/** Emits the library's declarations, with copies of those that they import from other packages. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import { ENTRIES, root } from './code.ts';

export const COMPILER = join(root, 'node_modules/typescript/bin/tsc');
const COMPILER_OPTIONS = [
  '--ignoreConfig --strict --module nodenext --target esnext --types node',
  '--noCheck --declaration --emitDeclarationOnly --singleThreaded --rootDir .',
].flatMap((line) => line.split(' '));

/** Takes the place of node_modules, which npm does not pack. */
const VENDOR = 'vendor/';
const PACKAGE_MODULES: Readonly<Record<string, string>> = {
  zod: `${VENDOR}zod/index.cjs`,
  'zod/v4/core': `${VENDOR}zod/v4/core/index.cjs`,
  xstate: `${VENDOR}xstate/dist/declarations/src/index.js`,
};
/** Comments match too, so that the imports in their examples are skipped. */
const COMMENT_OR_IMPORT = /^\s*\/\*[\s\S]*?\*\/|\b(from |import ?\(?)['"]([^'"\n]+)['"]/gm;

/** Writes `client.d.cts`, `framework.d.cts` and `types/` into `directory`. */
export async function writeDeclarations(directory: string): Promise<void> {
  using emitted = mkdtempDisposableSync(join(tmpdir(), 'mesozoo-types-'));
  const args = [COMPILER, ...COMPILER_OPTIONS, '--outDir', emitted.path, ...Object.values(ENTRIES)];
  await promisify(execFile)(process.execPath, args, { cwd: root });
  copyReachable(emitted.path, join(directory, 'types'));
  writeFileSync(join(directory, 'types/package.json'), '{ "type": "commonjs" }\n');
  for (const [name, source] of Object.entries(ENTRIES))
    writeFileSync(
      join(directory, `${name}.d.cts`),
      `export * from './types/${toModulePath(source)}';\n`,
    );
}

/** Copies the declarations that the entry points reach, and makes their imports relative. */
function copyReachable(emitted: string, destination: string): void {
  const modules = new Set(Object.values(ENTRIES).map(toModulePath));
  // The loop also visits what it adds.
  for (const module of modules) {
    const file = module.replace(/\.(c?)js$/, '.d.$1ts');
    const isVendored = file.startsWith(VENDOR);
    // XState's declarations have errors under a user's `exactOptionalPropertyTypes`.
    const header = isVendored ? '// @ts-nocheck\n' : '';
    const source = isVendored
      ? join(root, 'node_modules', file.slice(VENDOR.length))
      : join(emitted, file);
    const rewrite = (whole: string, keyword?: string, specifier?: string) => {
      const target = specifier && resolveImport(specifier, module);
      if (!target) return whole;
      modules.add(target);
      const path = relative(dirname(module), target);
      return `${keyword}'${path.startsWith('.') ? path : `./${path}`}'`;
    };
    const text = readFileSync(source, 'utf8')
      .replace(COMMENT_OR_IMPORT, rewrite)
      // This type argument is the default, and TypeScript accepts it only from 5.7 on.
      .replaceAll('Uint8Array<ArrayBufferLike>', 'Uint8Array');
    mkdirSync(dirname(join(destination, file)), { recursive: true });
    writeFileSync(join(destination, file), header + text);
  }
}

function resolveImport(specifier: string, importer: string): string | undefined {
  if (specifier.startsWith('#')) return toModulePath(specifier.slice(1));
  if (specifier.startsWith('.')) return toModulePath(join(dirname(importer), specifier));
  return PACKAGE_MODULES[specifier];
}

function toModulePath(source: string): string {
  return source.replace(/\.ts$/, '.js');
}
