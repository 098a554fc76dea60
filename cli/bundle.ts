/**
 * Puts a program with all that it imports into CommonJS, for cli/bundled.cjs: nothing is stripped of its types or linked
 * when it starts. The commands are a few files, of which each is evaluated when it is first used (decision 27); a program
 * that stays is one file (decision 53). No bundle holds a path of the machine on which it was made.
 */
import { mkdirSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  type InputOptions,
  type OutputChunk,
  type OutputOptions,
  type Plugin,
  rolldown,
} from 'rolldown';
import { programSources } from '../runtime/process/programs.ts';
import { inAscii, placesOf } from './bundle-places.ts';

const require = createRequire(import.meta.url);
const { COMMANDS, directoryNameOf } = require('./bundled.cjs') as {
  COMMANDS: string;
  directoryNameOf(program: string): string;
};

const root = fileURLToPath(new URL('../', import.meta.url));
const MADE_WITH = ['cli/bundle.ts', 'cli/bundle-places.ts', 'package-lock.json'];
const COMMAND_LINE = 'cli/main.ts';
/** What a master serves to browsers, below web/. */
const PAGES = ['/cluster/main.ts', '/main.ts'];
/** Commands that still run may load parts of a former bundle. */
const KEPT_MS = 24 * 60 * 60 * 1000;

const isOurs = (id: string) => id.startsWith(root) && !id.startsWith(`${root}node_modules/`);

/** Every program, each in a directory below this one, which lies somewhere below the root: what a package has in dist/. */
export async function bundle(directory: string): Promise<void> {
  for (const program of [COMMANDS, COMMAND_LINE, ...Object.values(programSources)])
    await bundleProgram(directory, program);
}

/**
 * `program`: "commands", or a source from the root. Writes `made.json` last: the file to begin with, what it was made
 * from, and when each of these was changed. Others may do the same at the same time, or read.
 */
export async function bundleProgram(parent: string, program: string): Promise<void> {
  const directory = resolve(parent, directoryNameOf(program));
  const files = await (program === COMMANDS ? inParts(directory) : whole(program, directory));
  const pages = program === programSources.master ? await Promise.all(PAGES.map(forBrowser)) : [];
  const sources = [...files, ...pages].flatMap(({ moduleIds }) => moduleIds).filter(isOurs);
  const inputs = [...sources, ...MADE_WITH.map((file) => join(root, file))].map((path) => [
    relative(root, path),
    statSync(path).mtimeMs,
  ]);
  mkdirSync(directory, { recursive: true });
  for (const file of files) {
    writeWhole(join(directory, file.fileName), inAscii(file.code));
    if (file.map !== null)
      writeWhole(
        join(directory, `${file.fileName}.places`),
        JSON.stringify(placesOf(file.code, file.map)),
      );
  }
  for (const { fileName, code } of pages) writeWhole(join(directory, fileName), code);
  const entry = files.find(({ isEntry }) => isEntry)!.fileName;
  writeWhole(join(directory, 'made.json'), JSON.stringify({ entry, inputs }));
  forgetOld(directory);
}

function inParts(directory: string): Promise<OutputChunk[]> {
  return generate(
    COMMAND_LINE,
    {
      // They load files of their own from where they lie.
      external: ['koffi', 'pino', 'ws'],
      // The `nats` package names an inbox that we never use: not worth loading Node's cryptography.
      transform: { define: { 'globalThis.crypto': 'undefined' } },
      plugins: [
        filesWhereTheyAre(directory),
        withoutJetStream,
        evaluatedWhenUsed,
        plainMessagePack,
      ],
    },
    {
      // compiled.cjs gives them `require` alone.
      dynamicImportInCjs: false,
      codeSplitting: {
        includeDependenciesRecursively: false,
        // Each file takes a millisecond to find and open.
        groups: [
          {
            name: 'common',
            minShareCount: 8,
            test: (id) => !/\/(zod|re2js|tweetnacl|cli\/slurm)\//.test(id),
          },
        ],
      },
      // Names stay, for stack traces.
      minify: { compress: false, mangle: false, codegen: { removeWhitespace: true } },
    },
  );
}

function whole(source: string, directory: string): Promise<OutputChunk[]> {
  return generate(
    source,
    {
      external: ['koffi', 'msgpackr-extract', 'bufferutil', 'utf-8-validate'],
      plugins: [
        filesWhereTheyAre(directory),
        withoutJetStream,
        evaluatedWhenUsed,
        seldomUsedPackages,
        ...(source === programSources.master ? [pagesBeside] : []),
      ],
    },
    {
      codeSplitting: false,
      comments: false,
      // A class that has to be called otherwise in the one file still tells its own name.
      keepNames: true,
      // The text stays in memory.
      minify: {
        compress: false,
        mangle: { toplevel: true, keepNames: true },
        codegen: { removeWhitespace: true },
      },
      sourcemap: 'hidden',
      sourcemapExcludeSources: true,
      dir: root,
    },
  );
}

const scriptOf = (page: string) => `web${page.replaceAll('/', '-').replace(/ts$/, 'js')}`;

async function forBrowser(page: string): Promise<OutputChunk> {
  const [script] = await generate(
    `web${page}`,
    { platform: 'browser', treeshake: true },
    { format: 'esm', entryFileNames: scriptOf(page), codeSplitting: false, comments: false },
  );
  return script!;
}

const pagesBeside: Plugin = {
  name: 'pages beside the master',
  load: {
    filter: { id: /\/web\/server\/bundles\.ts$/ },
    handler() {
      const places = PAGES.map((page) => `"${page}": __dirname + "/${scriptOf(page)}"`);
      return `export const pageBundles = { ${places.join(', ')} };`;
    },
  },
};

async function generate(
  source: string,
  input: InputOptions,
  output: OutputOptions,
): Promise<OutputChunk[]> {
  const entry = join(root, source);
  const made = await rolldown({
    input: entry,
    cwd: root,
    platform: 'node',
    preserveEntrySignatures: 'allow-extension',
    // What nobody uses of a file of ours is left out, with what it imports: none does anything by being imported.
    treeshake: { moduleSideEffects: (id) => id === entry || !isOurs(id) },
    experimental: { attachDebugInfo: 'none' },
    logLevel: 'silent',
    ...input,
  });
  const names = '[name]-[hash].cjs';
  const generated = await made.generate({
    format: 'cjs',
    strict: true,
    entryFileNames: names,
    chunkFileNames: names,
    ...output,
  });
  await made.close();
  return generated.output.filter((file) => file.type === 'chunk');
}

function writeWhole(path: string, content: string): void {
  const begun = `${path}.${process.pid}.new`;
  writeFileSync(begun, content);
  renameSync(begun, path);
}

function forgetOld(directory: string): void {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    const changedMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
    if (Date.now() - changedMs > KEPT_MS) rmSync(path, { force: true });
  }
}

/** Sources of ours look for files beside themselves. Like every change of a text here, it leaves each line where it is. */
const filesWhereTheyAre = (directory: string): Plugin => ({
  name: 'files where they are',
  transform: {
    filter: { code: 'import.meta' },
    handler(code, id) {
      if (!isOurs(id)) return null;
      const at = (path: string) =>
        `require("node:path").join(__dirname, ${JSON.stringify(relative(directory, path))})`;
      const placed = code
        .replaceAll('import.meta.url', `require("node:url").pathToFileURL(${at(id)}).href`)
        .replaceAll('import.meta.dirname', at(dirname(id)));
      return { code: placed, map: null };
    },
  },
});

/** The package's own way into Node also loads a native addon, which pays for large messages only. */
const plainMessagePack: Plugin = {
  name: 'plain MessagePack',
  resolveId: {
    filter: { id: /^msgpackr$/ },
    handler: () => join(root, 'node_modules', 'msgpackr', 'index.js'),
  },
};

const WHEN_USED = '\0when-used:';

/** Each is evaluated when one of its exports is first read: many a cluster never has a pattern, a schedule or protobuf. */
const seldomUsedPackages: Plugin = {
  name: 'seldom used packages',
  resolveId: {
    filter: { id: /^(re2js|croner|yaml|protobufjs\/light\.js)$/ },
    handler: (id, importer = '') => (isOurs(importer) ? `${WHEN_USED}${id}.cjs` : null),
  },
  load: {
    filter: { id: new RegExp(`^${WHEN_USED}`) },
    handler(id) {
      const file = require.resolve(id.slice(WHEN_USED.length, -'.cjs'.length));
      const getterOf = (name: string) =>
        `Object.defineProperty(exports, "${name}", { enumerable: true, get: () => whole().${name} });`;
      const getters = Object.keys(require(file)).map(getterOf);
      return [`const whole = () => require(${JSON.stringify(file)});`, ...getters].join('\n');
    },
  },
};

/** Half of the `nats` package: its connection has methods that would load this, and we call none of them. */
const withoutJetStream: Plugin = {
  name: 'without JetStream',
  load: { filter: { id: /\/nats\/lib\/jetstream\// }, handler: () => 'module.exports = {};' },
};

/** The `nats` package requires all of itself, TLS and signatures too; between the files of the bundle it is the same. */
const evaluatedWhenUsed: Plugin = {
  name: 'evaluated when used',
  transform: {
    filter: { id: /\/node_modules\/nats\// },
    handler: (code) => ({ code: requiredWhenUsed(code), map: null }),
  },
  renderChunk: (code) => ({ code: requiredWhenUsed(code), map: null }),
};

/**
 * `const a = require("a"); a.b()` becomes `let a$; const a = () => (a$ ??= require("a")); (a()).b()`, and what is only
 * passed on, `exports.c = require("c")`, a getter. What is used otherwise than by its members stays as it is.
 */
export function requiredWhenUsed(code: string): string {
  const names: string[] = [];
  const declared = code.replace(
    /^(?:const|let|var) ([\w$]+) = (require\("[^"]+"\));$(?:\n\1 = ([\w.]+)\(\1(, 1)?\);$)?/gm,
    (whole, name: string, load: string, convert?: string, mode = '') => {
      const others = new RegExp(`${FREE}${asPattern(name)}(?![\\w$.])`, 'g');
      const isOnlyAsked = code.match(others)?.length === whole.match(others)?.length;
      // The runtime's functions convert the others.
      if (!isOnlyAsked || name === 'require_rolldown_runtime') return whole;
      names.push(name);
      const value = convert === undefined ? load : `${convert}(${load}${mode})`;
      const rest = convert === undefined ? '' : '\n';
      return `let ${name}$; const ${name} = () => (${name}$ ??= ${value});${rest}`;
    },
  );
  const passedOn = declared.replace(
    /^exports\.(\w+) = (require\("[^"]+"\));$/gm,
    'Object.defineProperty(exports, "$1", { enumerable: true, get: () => $2 });',
  );
  if (names.length === 0) return passedOn;
  return passedOn.replace(
    new RegExp(`${FREE}(${names.map(asPattern).join('|')})(?=\\.)`, 'g'),
    '($1())',
  );
}

const asPattern = (name: string) => name.replaceAll('$', '\\$');

/** Before a name that is no member of something else, nor the end of another name; `...name` is one. */
const FREE = '(?<![\\w$])(?<!(?<!\\.\\.)\\.)';
