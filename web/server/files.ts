/**
 * The page's files, as a browser takes them. No bundler is needed (see bundles.ts): modules of `web/` are TypeScript, whose types are
 * blanked out; a few files of libraries come from node_modules, each by name, under `/lib/`. Nothing else is served.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { pageBundles } from './bundles.ts';

export interface ServedFile {
  readonly body: Buffer;
  readonly type: string;
  /** Changes with the content. */
  readonly tag: string;
  /** Of an HTML page: what its inline scripts are known by to the Content-Security-Policy. */
  readonly scriptHashes: readonly string[];
}

const webDirectory = fileURLToPath(new URL('../', import.meta.url));
const protocolDirectory = fileURLToPath(new URL('../../protocol/', import.meta.url));
const modulesDirectory = fileURLToPath(new URL('../../node_modules/', import.meta.url));

const types: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.ts': 'text/javascript; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.mjs': 'text/javascript; charset=utf-8',
};

/** All that the page may load of node_modules; each runs without the internet. */
export const libraryFiles: ReadonlySet<string> = new Set([
  'preact/dist/preact.mjs',
  'preact/hooks/dist/hooks.mjs',
  'htm/dist/htm.mjs',
  '@preact/signals/dist/signals.mjs',
  '@preact/signals-core/dist/signals-core.mjs',
  'elkjs/lib/elk-api.js',
  'elkjs/lib/elk-worker.min.js',
  'elkjs/lib/elk.bundled.js',
]);

/** All that the page may load of protocol/: files that import no library. */
export const sharedFiles: ReadonlySet<string> = new Set([
  'agents/agent-ids.ts',
  'auth/owners.ts',
  'core/format.ts',
  'core/shell-quote.ts',
  'tasks/history-api.ts',
  'tasks/task-groups.ts',
  'tasks/task-states.ts',
  'tasks/text/format-explanation.ts',
  'tasks/text/format-result.ts',
  'tasks/text/parse-values.ts',
]);

/** Lower-case names in directories of such names; not the server's own directory, nor tests and their helpers. */
const OWN_FILE =
  /^(?!(?:server|testing|tools)\/)(?:[a-z][a-z0-9-]*\/)*[a-z][a-z0-9-]*\.(?:ts|css|svg)$/;

export class PageFiles {
  private readonly directory: string;
  private readonly kept = new Map<string, { readonly stamp: string; readonly file: ServedFile }>();

  /** Tests serve a page of their own. */
  constructor(directory = webDirectory) {
    this.directory = directory;
  }

  /** Undefined for what is not served or not there. Read again when the file has changed. */
  async read(path: string): Promise<ServedFile | undefined> {
    const place = this.placeOf(path);
    if (place === undefined) return undefined;
    const stamp = await stampOf(place);
    if (stamp === undefined) return undefined;
    const kept = this.kept.get(place);
    if (kept?.stamp === stamp) return kept.file;
    const file = served(await readFile(place), extname(place));
    this.kept.set(place, { stamp, file });
    return file;
  }

  /** The paths of all that is served of one directory, with those below it. */
  async list(directory: string): Promise<readonly string[]> {
    const names = await readdir(join(this.directory, directory), { recursive: true });
    const paths = names.map((name) => `${directory}/${name}`).filter((path) => OWN_FILE.test(path));
    return paths.sort().map((path) => `/${path}`);
  }

  /** The colours, and all styles of the cluster's page in the order of their names. */
  async styles(): Promise<ServedFile> {
    const paths = ['/styles/tokens.css', ...(await this.list('cluster/styles'))];
    const files = await Promise.all(paths.map((path) => this.read(path)));
    return served(Buffer.concat(files.flatMap((file) => file?.body ?? [])), '.css');
  }

  private placeOf(path: string): string | undefined {
    if (path === '/') return join(this.directory, 'index.html');
    if (Object.hasOwn(pageBundles, path)) return pageBundles[path];
    if (path === '/cluster/') return join(this.directory, 'cluster', 'index.html');
    if (path.startsWith('/protocol/')) {
      const name = path.slice('/protocol/'.length);
      return sharedFiles.has(name) ? join(protocolDirectory, name) : undefined;
    }
    if (path.startsWith('/lib/')) {
      const name = path.slice('/lib/'.length);
      return libraryFiles.has(name) ? join(modulesDirectory, name) : undefined;
    }
    return OWN_FILE.test(path.slice(1)) ? join(this.directory, path.slice(1)) : undefined;
  }
}

export interface Allowed {
  /** Where else it may open WebSockets: `ws://other:*`. */
  readonly sockets?: readonly string[];
  /** Our own pages may frame each other. */
  readonly frames?: boolean;
}

/** Only what comes from here runs, nothing is sent anywhere else, and no foreign page may frame this one. */
export function headersOf(file: ServedFile, allowed: Allowed = {}): Record<string, string> {
  const framing = allowed.frames ? "'self'" : "'none'";
  const policy = [
    "default-src 'none'",
    ["script-src 'self'", ...file.scriptHashes].join(' '),
    "style-src 'self'",
    "img-src 'self' data:",
    ["connect-src 'self'", ...(allowed.sockets ?? [])].join(' '),
    "worker-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    `frame-src ${framing}`,
    `frame-ancestors ${framing}`,
  ];
  return {
    etag: file.tag,
    'cache-control': 'no-cache',
    'content-security-policy': policy.join('; '),
    'x-content-type-options': 'nosniff',
    'referrer-policy': 'no-referrer',
    'cross-origin-opener-policy': 'same-origin',
    'cross-origin-resource-policy': 'same-origin',
  };
}

async function stampOf(place: string): Promise<string | undefined> {
  try {
    const found = await stat(place);
    return found.isFile() ? `${found.mtimeMs} ${found.size}` : undefined;
  } catch (error) {
    if (['ENOENT', 'ENAMETOOLONG'].includes((error as NodeJS.ErrnoException).code!))
      return undefined;
    throw error;
  }
}

function served(content: Buffer, extension: string): ServedFile {
  const body = extension === '.ts' ? Buffer.from(withoutTypes(content.toString('utf8'))) : content;
  return {
    body,
    type: types[extension]!,
    tag: `"${createHash('sha256').update(body).digest('base64url').slice(0, 27)}"`,
    scriptHashes: extension === '.html' ? hashesOfScripts(body.toString('utf8')) : [],
  };
}

function hashesOfScripts(html: string): string[] {
  return [...html.matchAll(/<script(?![^>]*\ssrc=)[^>]*>([\s\S]*?)<\/script>/g)].map(
    ([, script]) => `'sha256-${createHash('sha256').update(script!).digest('base64')}'`,
  );
}

let warned = false;
function withoutTypes(code: string): string {
  if (warned) return stripTypeScriptTypes(code);
  // Node tells at the first call that this may still change. It is what runs this very file, too.
  warned = true;
  const { emitWarning } = process;
  process.emitWarning = () => undefined;
  try {
    return stripTypeScriptTypes(code);
  } finally {
    process.emitWarning = emitWarning;
  }
}
