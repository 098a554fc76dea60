/** Serves the web UI's static files: its two pages with their scripts, styles and icon. */
import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { loadScript } from './scripts.ts';

export interface ServedFile {
  readonly body: Buffer;
  readonly type: string;
  /** The ETag. */
  readonly tag: string;
}

const webDirectory = join(import.meta.dirname, '..');

const types: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.js': 'text/javascript; charset=utf-8',
};

const readWebFile = (path: string) => readFile(join(webDirectory, path));

/** Concatenates the shared stylesheets, and those of a directory in name order. */
async function readStyles(directory: string): Promise<Buffer> {
  const names = (await readdir(join(webDirectory, directory))).sort();
  const paths = names.filter((name) => name.endsWith('.css')).map((name) => join(directory, name));
  const shared = ['ui/tokens.css', 'ui/chart.css'];
  return Buffer.concat(await Promise.all([...shared, ...paths].map(readWebFile)));
}

/** All that is served, by path. */
const loaders = new Map<string, (path: string) => Promise<Buffer>>([
  ['/index.html', readWebFile],
  ['/cluster/index.html', readWebFile],
  ['/icon.svg', readWebFile],
  ['/styles.css', () => readStyles('styles')],
  ['/cluster/styles.css', () => readStyles('cluster/styles')],
  ['/elk-worker.min.js', () => readWebFile('../node_modules/elkjs/lib/elk-worker.min.js')],
  ['/main.js', loadScript],
  ['/cluster/main.js', loadScript],
]);

const loaded = new Map<string, Promise<ServedFile>>();

/** Returns undefined if there is no such file. A file is loaded once, unless that fails. */
export function readStaticFile(urlPath: string): Promise<ServedFile> | undefined {
  const path = urlPath.replace(/\/$/, '/index.html');
  const load = loaders.get(path);
  if (load === undefined || loaded.has(path)) return loaded.get(path);
  const file = load(path).then((body) => ({
    body,
    type: types[extname(path)]!,
    tag: `"${createHash('sha256').update(body).digest('base64url').slice(0, 27)}"`,
  }));
  file.catch(() => loaded.delete(path));
  loaded.set(path, file);
  return file;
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
    "script-src 'self'",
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
