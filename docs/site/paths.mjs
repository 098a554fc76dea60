/** Maps the repository's paths, which are relative to its root, to addresses in the site. */
import { posix } from 'node:path';

export const INDEX = 'docs/README.md';

export const isImage = (path) => /\.(gif|jpe?g|png|svg|webp)$/.test(path);
export const isExternal = (href) => /^([a-z][a-z\d+.-]*:|\/\/)/i.test(href);

/** Returns `{ path, anchor }` for a link on the page `source`. A leading slash means the root. */
export function resolveLink(source, href) {
  const [target, anchor = ''] = href.split('#').map(decodeURIComponent);
  if (target === '') return { path: source, anchor };
  const base = target.startsWith('/') ? '.' : posix.dirname(source);
  return { path: posix.join(base, target).replace(/\/$/, ''), anchor };
}

/** docs/ is the root of the site, and all else is below /repository/. */
export function getAddress(path) {
  if (path === INDEX) return '/index.html';
  const address = path.startsWith('docs/') ? path.slice('docs'.length) : `/repository/${path}`;
  // VitePress and many web servers skip hidden files.
  const visible = address.replaceAll('/.', '/dot-');
  return isImage(path) ? visible : `${visible.replace(/\.md$/, '')}.html`;
}
