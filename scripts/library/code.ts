/**
 * Compiles the library for users' programs (docs/design/actors.md#javascript): readable CommonJS
 * that contains its dependencies, and locates no file at run time.
 */
import { isBuiltin } from 'node:module';
import { join, relative, resolve } from 'node:path';
import { type OutputChunk, type Plugin, rolldown } from 'rolldown';
import { releaseVersion } from '../../runtime/process/version.ts';
import { plainMessagePack, withoutJetStream } from '../plugins/dependencies.ts';

export const root = resolve(import.meta.dirname, '../..');
/** The source of each entry point. */
export const ENTRIES = { client: 'cli/client.ts', framework: 'runtime/framework.ts' };

/** The originals read package.json and /dev/urandom. */
const REPLACED_MODULES: Readonly<Record<string, string>> = {
  'runtime/process/version.ts': `
    export const version = ${JSON.stringify(releaseVersion)};
    export const isPackage = () => true;`,
  'runtime/basics/entropy.ts': "export { randomBytes as readRandomBytes } from 'node:crypto';",
};

/** Returns the shared chunks, and then `client.cjs` and `framework.cjs`, which require them. */
export async function compileLibrary(...plugins: Plugin[]): Promise<OutputChunk[]> {
  const build = await rolldown({
    input: ENTRIES,
    cwd: root,
    platform: 'node',
    treeshake: { moduleSideEffects: (id) => id.startsWith(join(root, 'node_modules')) },
    plugins: [selfContained, withoutJetStream, plainMessagePack, ...plugins],
    // By default, the bundler leaves such an import for the user's program to fail on.
    onLog: (_level, log, report) => {
      if (log.code === 'UNRESOLVED_IMPORT') report('error', log);
    },
  });
  const { output } = await build.generate({
    format: 'cjs',
    strict: true,
    dynamicImportInCjs: false,
    entryFileNames: '[name].cjs',
    chunkFileNames: 'shared-[hash].cjs',
  });
  await build.close();
  return output
    .filter((file) => file.type === 'chunk')
    .sort((one, other) => Number(one.isEntry) - Number(other.isEntry));
}

const selfContained: Plugin = {
  name: 'self-contained library',
  load: (id) => REPLACED_MODULES[relative(root, id)],
  renderChunk: (code) =>
    code
      // A user's bundler may put this code into an ES module, which has no `require`. Node has had
      // `getBuiltinModule` since 20.16.
      .replace(/(?<![\w$.])require\("([^"]+)"\)/g, (call, name: string) =>
        isBuiltin(name) ? `(process.getBuiltinModule?.("${name}") ?? ${call})` : call,
      )
      // All copies of zod share their settings through globals. Ours must not change the user's.
      .replaceAll('__zod_global', '__mesozoo_zod_global'),
};
