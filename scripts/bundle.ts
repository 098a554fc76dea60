/**
 * Bundles a program and its imports into CommonJS for cli/launcher/bundle-loader.cjs, so that no
 * types are stripped and no modules are linked at start-up. The command line is split into chunks
 * that are evaluated on first use (docs/design/actors.md#bundles-and-code-cache); each long-lived
 * program is a single file (docs/design/actors.md#idle-memory).
 */
import { mkdirSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { decode } from '@jridgewell/sourcemap-codec';
import {
  type InputOptions,
  type OutputChunk,
  type OutputOptions,
  type Plugin,
  rolldown,
  type SourceMap,
} from 'rolldown';
import { programSources } from '../runtime/process/programs.ts';
import { compileLibrary } from './library/code.ts';
import { findCommandModules, findSharedModules } from './plugins/command-modules.ts';
import { plainMessagePack, withoutJetStream } from './plugins/dependencies.ts';
import { ImportGraph } from './plugins/import-graph.ts';
import { recordInputTimes } from './plugins/input-times.ts';

const require = createRequire(import.meta.url);
const { COMMANDS, LIBRARY, toDirectoryName } = require('../cli/launcher/bundle-loader.cjs') as {
  COMMANDS: string;
  LIBRARY: string;
  toDirectoryName(program: string): string;
};

const root = fileURLToPath(new URL('../', import.meta.url));
const BUILD_INPUTS = [
  'scripts/bundle.ts',
  'scripts/library/code.ts',
  'scripts/plugins/command-modules.ts',
  'scripts/plugins/dependencies.ts',
  'scripts/plugins/import-graph.ts',
  'scripts/plugins/input-times.ts',
  'package-lock.json',
].map((path) => join(root, path));
const COMMAND_LINE = 'cli/main.ts';
const TEST_CLUSTER = 'cli/test-cluster/main.ts';
/** How long outdated chunks are kept: a command that is still running may load them. */
const RETENTION_MS = 24 * 60 * 60 * 1000;

const isOwnSource = (id: string) => id.startsWith(root) && !id.startsWith(`${root}node_modules/`);

/** Builds every program into a subdirectory of `directory`, which must be inside the repository. */
export async function bundleAll(directory: string): Promise<void> {
  for (const program of [
    COMMANDS,
    COMMAND_LINE,
    LIBRARY,
    TEST_CLUSTER,
    ...Object.values(programSources),
  ])
    await bundleProgram(directory, program);
}

/**
 * Builds one program: "commands", "library", or a source path relative to the repository. Writes
 * `manifest.json` (the entry file, and every input with its modification time) last, so that
 * concurrent builders and readers never see a partial bundle. A frequent command also gets
 * `manifest.COMMAND.json`, with only its own inputs. Returns the program's chunks.
 */
export async function bundleProgram(parent: string, program: string): Promise<OutputChunk[]> {
  const directory = resolve(parent, toDirectoryName(program));
  const graph = new ImportGraph();
  const mtimesMs = new Map(BUILD_INPUTS.map((path) => [path, statSync(path).mtimeMs]));
  const inputTimes = recordInputTimes(mtimesMs, isOwnSource);
  const files = await compileProgram(program, directory, graph, inputTimes);
  const listInputs = (ids: readonly string[]) =>
    ids.filter(isOwnSource).map((id) => [relative(root, id), mtimesMs.get(id)]);
  const manifests = new Map([['manifest.json', listInputs([...mtimesMs.keys()])]]);
  for (const [command, ids] of program === COMMANDS ? findCommandModules(graph) : [])
    manifests.set(`manifest.${command}.json`, listInputs([...ids, ...BUILD_INPUTS]));
  mkdirSync(directory, { recursive: true });
  for (const file of files) {
    writeAtomically(join(directory, file.fileName), file.code);
    if (file.map !== null)
      writeAtomically(
        join(directory, `${file.fileName}.lines`),
        JSON.stringify(buildLineTable(file.map)),
      );
  }
  const entry = files.find(({ isEntry }) => isEntry)!.fileName;
  for (const [name, inputs] of manifests)
    writeAtomically(join(directory, name), JSON.stringify({ entry, inputs }));
  removeOutdated(directory);
  return files;
}

function compileProgram(
  program: string,
  directory: string,
  graph: ImportGraph,
  inputTimes: Plugin,
): Promise<OutputChunk[]> {
  if (program === LIBRARY) return compileLibrary(inputTimes);
  return program === COMMANDS
    ? bundleChunks(directory, graph, inputTimes)
    : bundleSingleFile(program, directory, inputTimes);
}

function bundleChunks(
  directory: string,
  graph: ImportGraph,
  inputTimes: Plugin,
): Promise<OutputChunk[]> {
  let shared: Set<string> | undefined;
  const isShared = (id: string) => {
    shared ??= findSharedModules(graph);
    return shared.has(id);
  };
  return generate(
    COMMAND_LINE,
    {
      // These packages load further files relative to their own directory.
      external: ['koffi', 'pino', 'ws'],
      // `nats` uses Web Crypto only for an inbox name that we never use, and loading it is slow.
      transform: { define: { 'globalThis.crypto': 'undefined' } },
      plugins: [
        sourceRelativeMeta(directory),
        withoutJetStream,
        lazyRequire,
        plainMessagePack,
        graph.plugin,
        inputTimes,
      ],
    },
    {
      // code-cache.cjs provides only `require` to the chunks.
      dynamicImportInCjs: false,
      codeSplitting: {
        includeDependenciesRecursively: false,
        // Merge the shared modules: each chunk takes a millisecond to find and open.
        groups: [{ name: 'common', test: isShared }],
      },
      comments: false,
      // Names are kept for stack traces. V8 stores ASCII source in one byte a character.
      minify: {
        compress: false,
        mangle: false,
        codegen: { removeWhitespace: true, asciiOnly: true },
      },
    },
  );
}

function bundleSingleFile(
  source: string,
  directory: string,
  inputTimes: Plugin,
): Promise<OutputChunk[]> {
  return generate(
    source,
    {
      external: ['koffi', 'msgpackr-extract', 'bufferutil', 'utf-8-validate'],
      plugins: [
        sourceRelativeMeta(directory),
        withoutJetStream,
        lazyRequire,
        lazyPackages,
        inputTimes,
      ],
    },
    {
      codeSplitting: false,
      comments: false,
      // A class that is renamed to avoid a collision keeps its `name` property.
      keepNames: true,
      // V8 keeps the source in memory, so make it small: short names, and one byte a character.
      minify: {
        compress: false,
        mangle: { toplevel: true, keepNames: true },
        codegen: { removeWhitespace: true, asciiOnly: true },
      },
      sourcemap: 'hidden',
      sourcemapExcludeSources: true,
      dir: root,
    },
  );
}

async function generate(
  source: string,
  input: InputOptions,
  output: OutputOptions,
): Promise<OutputChunk[]> {
  const entry = join(root, source);
  const build = await rolldown({
    input: entry,
    cwd: root,
    platform: 'node',
    preserveEntrySignatures: 'allow-extension',
    // Our modules have no side effects on import, so unused exports and their imports are dropped.
    treeshake: { moduleSideEffects: (id) => id === entry || !isOwnSource(id) },
    experimental: { attachDebugInfo: 'none' },
    logLevel: 'silent',
    ...input,
  });
  const names = '[name]-[hash].cjs';
  const generated = await build.generate({
    format: 'cjs',
    strict: true,
    entryFileNames: names,
    chunkFileNames: names,
    ...output,
  });
  await build.close();
  return generated.output.filter((file) => file.type === 'chunk');
}

/**
 * Reduces a source map to the table that bundle-loader.cjs searches. Row `i` says: from `line[i]` and
 * `column[i]` of the bundle on (both 1-based), the code is from `sourceLine[i]` of `sources[source[i]]`.
 */
function buildLineTable({ sources, mappings }: SourceMap) {
  const [line, column, source, sourceLine]: [number[], number[], number[], number[]] = [
    [],
    [],
    [],
    [],
  ];
  for (const [index, segments] of decode(mappings).entries())
    for (const [at, file = 0, fileLine = 0] of segments) {
      if (file === source.at(-1) && fileLine + 1 === sourceLine.at(-1)) continue;
      line.push(index + 1);
      column.push(at + 1);
      source.push(file);
      sourceLine.push(fileLine + 1);
    }
  return { sources, line, column, source, sourceLine };
}

function writeAtomically(path: string, content: string): void {
  const temporary = `${path}.${process.pid}.new`;
  writeFileSync(temporary, content);
  renameSync(temporary, path);
}

function removeOutdated(directory: string): void {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    const changedMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
    if (Date.now() - changedMs > RETENTION_MS) rmSync(path, { recursive: true, force: true });
  }
}

/**
 * Makes `import.meta` refer to the source file, because our modules locate files relative to it.
 * Like every transform here, it preserves line numbers.
 */
const sourceRelativeMeta = (directory: string): Plugin => ({
  name: 'source-relative import.meta',
  transform: {
    filter: { code: 'import.meta' },
    handler(code, id) {
      if (!isOwnSource(id)) return null;
      const at = (path: string) =>
        `require("node:path").join(__dirname, ${JSON.stringify(relative(directory, path))})`;
      const rewritten = code
        .replaceAll('import.meta.url', `require("node:url").pathToFileURL(${at(id)}).href`)
        .replaceAll('import.meta.dirname', at(dirname(id)));
      return { code: rewritten, map: null };
    },
  },
});

const LAZY_PREFIX = '\0when-used:';

/**
 * Evaluates these packages when an export is first read. Many clusters never use a regular
 * expression, a schedule, protobuf or a client certificate.
 */
const lazyPackages: Plugin = {
  name: 'lazy packages',
  resolveId: {
    filter: { id: /^(asn1js|re2js|croner|yaml|protobufjs\/light\.js)$/ },
    handler: (id, importer = '') => (isOwnSource(importer) ? `${LAZY_PREFIX}${id}.cjs` : null),
  },
  load: {
    filter: { id: new RegExp(`^${LAZY_PREFIX}`) },
    handler(id) {
      const file = require.resolve(id.slice(LAZY_PREFIX.length, -'.cjs'.length));
      const defineGetter = (name: string) =>
        `Object.defineProperty(exports, "${name}", { enumerable: true, get: () => whole().${name} });`;
      const getters = Object.keys(require(file)).map(defineGetter);
      return [`const whole = () => require(${JSON.stringify(file)});`, ...getters].join('\n');
    },
  },
};

/**
 * Makes `require` lazy inside `nats`, which otherwise loads TLS and signatures, and between chunks.
 */
const lazyRequire: Plugin = {
  name: 'lazy require',
  transform: {
    filter: { id: /\/node_modules\/nats\// },
    handler: (code) => ({ code: makeRequiresLazy(code), map: null }),
  },
  renderChunk: (code) => ({ code: makeRequiresLazy(code), map: null }),
};

/**
 * Rewrites `require` calls to run on first use. `const a = require("a"); a.b()` becomes `let a$;
 * const a = () => (a$ ??= require("a")); (a()).b()`, and the re-export `exports.c = require("c")`
 * becomes a getter. A module that is used other than by member access is left unchanged.
 */
export function makeRequiresLazy(code: string): string {
  const names: string[] = [];
  const declared = code.replace(
    /^(?:const|let|var) ([\w$]+) = (require\("[^"]+"\));$(?:\n\1 = ([\w.]+)\(\1(, 1)?\);$)?/gm,
    (whole, name: string, load: string, convert?: string, mode = '') => {
      const others = new RegExp(`${IDENTIFIER_START}${escapePattern(name)}(?![\\w$.])`, 'g');
      const hasOnlyMemberAccess = code.match(others)?.length === whole.match(others)?.length;
      // The bundler's runtime stays eager: its functions convert the other modules.
      if (!hasOnlyMemberAccess || name === 'require_rolldown_runtime') return whole;
      names.push(name);
      const value = convert === undefined ? load : `${convert}(${load}${mode})`;
      const rest = convert === undefined ? '' : '\n';
      return `let ${name}$; const ${name} = () => (${name}$ ??= ${value});${rest}`;
    },
  );
  const withGetters = declared.replace(
    /^exports\.(\w+) = (require\("[^"]+"\));$/gm,
    'Object.defineProperty(exports, "$1", { enumerable: true, get: () => $2 });',
  );
  if (names.length === 0) return withGetters;
  return withGetters.replace(
    new RegExp(`${IDENTIFIER_START}(${names.map(escapePattern).join('|')})(?=\\.)`, 'g'),
    '($1())',
  );
}

const escapePattern = (name: string) => name.replaceAll('$', '\\$');

/** Matches before a whole identifier that is not a member access. A spread, `...name`, matches. */
const IDENTIFIER_START = '(?<![\\w$])(?<!(?<!\\.\\.)\\.)';
