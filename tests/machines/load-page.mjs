/** `load-page.mjs URL`, for any Node: asks for the page and all that it names, and prints "STATUS PATH" of each. */
const seen = new Set([process.argv[2]]);
for (const url of seen) {
  const response = await fetch(url, { headers: { accept: 'text/html, */*' } });
  const { pathname } = new URL(url);
  console.log(response.status, pathname);
  const text = await response.text();
  if (pathname !== '/') continue;
  for (const [, path] of text.matchAll(/"(\/web\/[^"]+\.\w+)"/g)) seen.add(new URL(path, url).href);
}
