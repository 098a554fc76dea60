/**
 * Serves the web UI's static files. Bundling is optional (see bundles.ts): TypeScript modules of
 * `web/` are served with their types stripped, and an allowlist of library files from node_modules
 * under `/lib/`. Nothing else is served.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { browserBundles } from './bundles.ts';

export interface ServedFile {
  readonly body: Buffer;
  readonly type: string;
  /** The ETag. */
  readonly tag: string;
  /** For an HTML file, the Content-Security-Policy hashes of its inline scripts. */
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

/** The allowlist of files in node_modules. None of them needs the internet. */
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

/** The allowlist of files in protocol/. None of them imports a library. */
export const sharedFiles: ReadonlySet<string> = new Set([
  'agents/agent-ids.ts',
  'auth/owners.ts',
  'core/format.ts',
  'core/limits.ts',
  'core/shell-quote.ts',
  'core/units.ts',
  'resources/constraint-rules.ts',
  'tasks/history-api.ts',
  'tasks/task-groups.ts',
  'tasks/task-states.ts',
  'tasks/text/abbreviate.ts',
  'tasks/text/format-explanation.ts',
  'tasks/text/format-result.ts',
  'tasks/text/task-label.ts',
  'tasks/text/task-name.ts',
]);

/** Matches lower-case paths, except the server's own code, tests and test helpers. */
const SOURCE_FILE =
  /^(?!(?:server|testing|tools)\/)(?:[a-z][a-z0-9-]*\/)*[a-z][a-z0-9-]*\.(?:ts|css|svg)$/;

export class StaticFiles {
  private readonly directory: string;
  private readonly cached = new Map<
    string,
    { readonly stamp: string; readonly file: ServedFile }
  >();

  /** Tests pass their own directory. */
  constructor(directory = webDirectory) {
    this.directory = directory;
  }

  /**
   * Returns undefined if the path is missing or not allowed. The cache is invalidated when the file
   * changes.
   */
  async read(path: string): Promise<ServedFile | undefined> {
    const filePath = this.resolvePath(path);
    if (filePath === undefined) return undefined;
    const stamp = await readStamp(filePath);
    if (stamp === undefined) return undefined;
    const cached = this.cached.get(filePath);
    if (cached?.stamp === stamp) return cached.file;
    const file = toServedFile(await readFile(filePath), extname(filePath));
    this.cached.set(filePath, { stamp, file });
    return file;
  }

  /** Lists the URL paths of all servable files below a directory. */
  async list(directory: string): Promise<readonly string[]> {
    const names = await readdir(join(this.directory, directory), { recursive: true });
    const paths = names
      .map((name) => `${directory}/${name}`)
      .filter((path) => SOURCE_FILE.test(path));
    return paths.sort().map((path) => `/${path}`);
  }

  /** Concatenates the design tokens and all stylesheets of the cluster's web UI, in name order. */
  async styles(): Promise<ServedFile> {
    const paths = ['/styles/tokens.css', ...(await this.list('cluster/styles'))];
    const files = await Promise.all(paths.map((path) => this.read(path)));
    return toServedFile(Buffer.concat(files.flatMap((file) => file?.body ?? [])), '.css');
  }

  private resolvePath(path: string): string | undefined {
    if (path === '/') return join(this.directory, 'index.html');
    if (Object.hasOwn(browserBundles, path)) return browserBundles[path];
    if (path === '/cluster/') return join(this.directory, 'cluster', 'index.html');
    if (path.startsWith('/protocol/')) {
      const name = path.slice('/protocol/'.length);
      return sharedFiles.has(name) ? join(protocolDirectory, name) : undefined;
    }
    if (path.startsWith('/lib/')) {
      const name = path.slice('/lib/'.length);
      return libraryFiles.has(name) ? join(modulesDirectory, name) : undefined;
    }
    return SOURCE_FILE.test(path.slice(1)) ? join(this.directory, path.slice(1)) : undefined;
  }
}

export interface AllowedSources {
  /** Additional WebSocket origins, such as `ws://other:*`. */
  readonly sockets?: readonly string[];
  /** Allows same-origin frames. */
  readonly frames?: boolean;
}

/**
 * Returns the cache and security headers: only same-origin scripts run, no data leaves for other
 * origins, and no foreign page may frame this one.
 */
export function buildHeaders(
  file: ServedFile,
  allowed: AllowedSources = {},
): Record<string, string> {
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

async function readStamp(filePath: string): Promise<string | undefined> {
  try {
    const found = await stat(filePath);
    return found.isFile() ? `${found.mtimeMs} ${found.size}` : undefined;
  } catch (error) {
    if (['ENOENT', 'ENAMETOOLONG'].includes((error as NodeJS.ErrnoException).code!))
      return undefined;
    throw error;
  }
}

function toServedFile(content: Buffer, extension: string): ServedFile {
  const body = extension === '.ts' ? Buffer.from(stripTypes(content.toString('utf8'))) : content;
  return {
    body,
    type: types[extension]!,
    tag: `"${createHash('sha256').update(body).digest('base64url').slice(0, 27)}"`,
    scriptHashes: extension === '.html' ? hashInlineScripts(body.toString('utf8')) : [],
  };
}

function hashInlineScripts(html: string): string[] {
  return [...html.matchAll(/<script(?![^>]*\ssrc=)[^>]*>([\s\S]*?)<\/script>/g)].map(
    ([, script]) => `'sha256-${createHash('sha256').update(script!).digest('base64')}'`,
  );
}

let warned = false;
function stripTypes(code: string): string {
  if (warned) return stripTypeScriptTypes(code);
  // Suppress Node's one-time experimental warning: the same feature already runs this file.
  warned = true;
  const { emitWarning } = process;
  process.emitWarning = () => undefined;
  try {
    return stripTypeScriptTypes(code);
  } finally {
    process.emitWarning = emitWarning;
  }
}
