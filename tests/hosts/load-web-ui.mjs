/**
 * `load-web-ui.mjs URL`: fetches the web UI and every resource that it references, and prints "STATUS
 * PATH" for each. Runs on any Node version.
 */
const seen = new Set([process.argv[2]]);
for (const url of seen) {
  const response = await fetch(url, { headers: { accept: 'text/html, */*' } });
  const { pathname } = new URL(url);
  console.log(response.status, pathname);
  const text = await response.text();
  if (pathname !== '/') continue;
  for (const [, path] of text.matchAll(/"(\/web\/[^"]+\.\w+)"/g)) seen.add(new URL(path, url).href);
}
