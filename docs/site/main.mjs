/**
 * `npm run site`: checks the links of docs/, and builds a site from it with VitePress. This is plain
 * JavaScript for the host's own Node (20 or later), and needs none of the project's dependencies.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const USAGE = `usage: npm run site [-- OPTION]

Builds the documentation into docs/site/dist. A broken link fails the build.
  --serve   then serves it to this host, until Ctrl-C
  --check   only checks the links`;

const option = process.argv.slice(2).join(' ');
if (option === '--help') {
  console.log(USAGE);
  process.exit(0);
}
if (!['', '--serve', '--check'].includes(option)) fail(USAGE, 2);

// VitePress looks for Vue in the package of the working directory.
process.chdir(fileURLToPath(new URL('.', import.meta.url)));
// Vue reads this as it loads.
process.env.NODE_ENV = 'production';
const files = listRepositoryFiles();
ensureInstalled();

const { collectPages, findProblems, writePages } = await import('./pages.mjs');
const pages = collectPages(files);
const problems = findProblems(pages);
if (problems.length > 0) fail(`${problems.join('\n')}\n\nThe site was not built.`);
console.log(`Checked the links of ${pages.size} pages.`);

if (option !== '--check') {
  await ensureBuilt();
  if (option === '--serve') await serve();
  else console.log('The site is in docs/site/dist. To read it: npm run site -- --serve');
}

/** Leaves out what git ignores, so that no link can publish a cluster's secrets. */
function listRepositoryFiles() {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  const git = spawnSync('git', args, { cwd: '../..', encoding: 'utf8', maxBuffer: Infinity });
  if (git.status !== 0)
    fail(`The site needs git and a clone: ${git.error?.message ?? git.stderr.trim()}`);
  return git.stdout.split('\0').filter((path) => path !== '' && existsSync(`../../${path}`));
}

function ensureInstalled() {
  const lock = readFileSync('package-lock.json', 'utf8');
  const stampFile = 'node_modules/.installed-lock.json';
  if (hasContent(stampFile, lock)) return;
  console.log('Installing VitePress into docs/site/node_modules (npm ci, about 100 MB) …');
  // npm would warn that Mermaid wants a newer Node, but only browsers run it.
  const args = ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  if (spawnSync('npm', args, { stdio: 'inherit' }).status !== 0)
    fail('"npm ci" failed in docs/site.');
  writeFileSync(stampFile, lock);
}

/** A build takes a minute, so it is repeated only if a page, an image or docs/site has changed. */
async function ensureBuilt() {
  const hash = createHash('sha256').update(JSON.stringify([...pages]));
  for (const path of files)
    if (pages.has(path) || path.startsWith('docs/site/'))
      hash.update(readFileSync(`../../${path}`));
  const digest = hash.digest('hex');
  const stampFile = 'dist/.sources-digest';
  if (hasContent(stampFile, digest)) return;
  console.log('Building the site, which takes about a minute …');
  writePages(pages);
  const { build } = await import('vitepress');
  await build('.');
  writeFileSync(stampFile, digest);
}

function hasContent(path, text) {
  return existsSync(path) && readFileSync(path, 'utf8') === text;
}

/** Unlike VitePress' own server, Vite's can listen on loopback only, and finds a free port. */
async function serve() {
  const { preview } = await import('vite');
  const server = await preview({ appType: 'mpa', preview: { host: '127.0.0.1' } });
  console.log(`Serving docs/site/dist at ${server.resolvedUrls.local[0]} until Ctrl-C.`);
}

function fail(message, exitCode = 1) {
  console.error(message);
  process.exit(exitCode);
}
