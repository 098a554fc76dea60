/**
 * Collects the pages of the site: the Markdown in docs/, and every document, source file, directory
 * and image that links lead to from there. So the site needs no git host.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { createMarkdownRenderer } from 'vitepress';
import { markdownOptions } from './markdown.mjs';
import { getAddress, INDEX, isImage } from './paths.mjs';

const DESIGN_INDEX = 'docs/design/README.md';
const EXAMPLE_LANGUAGES = ['c', 'java', 'js', 'json', 'py', 'sh', 'ts', 'xml', 'yaml'];
const SOURCE_PAGE_SETTINGS = { sidebar: false, aside: false, prev: false, next: false };

const root = fileURLToPath(new URL('../..', import.meta.url));
const pagesDirectory = join(root, 'docs/site/pages');
const parser = await createMarkdownRenderer(pagesDirectory, markdownOptions);

const isDocument = (path) => path.endsWith('.md');
const isInDocs = (path) => path.startsWith('docs/') && isDocument(path);

/**
 * Returns a map from each path to `{ text, links, headings }`, where `text` is Markdown. `files` are
 * the paths that may be published.
 */
export function collectPages(files) {
  const pages = new Map();
  // The loop also visits the paths that it adds.
  const paths = new Set(files.filter(isInDocs));
  for (const path of paths) {
    const text = files.includes(path) ? formatFile(path) : formatDirectory(path, files);
    if (text === undefined) continue;
    const page = parsePage(path, text);
    pages.set(path, page);
    for (const link of page.links) paths.add(link.path);
  }
  return pages;
}

/** Returns a message for each broken link, and for each page of docs/ that is in no index. */
export function findProblems(pages) {
  const problems = [];
  for (const [source, { links }] of pages) {
    for (const { path, anchor, href, line } of links) {
      const prefix = `${source}:${line}: broken link ${href}`;
      const target = pages.get(path);
      if (target === undefined) problems.push(`${prefix}: the repository has no ${path}`);
      else if (anchor !== '' && !target.headings.some(({ id }) => id === anchor))
        problems.push(`${prefix}: ${path} has no such heading`);
    }
    if (!isInDocs(source) || source === INDEX) continue;
    const index = /^docs\/design\/(?!README)/.test(source) ? DESIGN_INDEX : INDEX;
    if (!pages.get(index).links.some(({ path }) => path === source))
      problems.push(`${source}: not in the index; add a link to ${index}`);
  }
  return problems;
}

/** Replaces docs/site/pages, which is VitePress' input. */
export function writePages(pages) {
  rmSync(pagesDirectory, { recursive: true, force: true });
  for (const [source, { text }] of pages) {
    const address = getAddress(source);
    const settings = JSON.stringify({ source, ...(!isDocument(source) && SOURCE_PAGE_SETTINGS) });
    if (isImage(source)) write(`public${address}`, readFileSync(join(root, source)));
    else write(address.replace(/\.html$/, '.md'), `---\n${settings}\n---\n${text}`);
  }
  write('sidebar.json', JSON.stringify(buildSidebar(pages)));
}

/** Each section of the index is a group, with the documents that it is the first to link to. */
function buildSidebar(pages) {
  const { headings, links } = pages.get(INDEX);
  const sections = headings.filter(({ tag }) => tag === 'h2');
  const groups = sections.map(({ title }, at) => ({ text: title, collapsed: at > 0, items: [] }));
  const listed = new Set([INDEX]);
  for (const { path, line } of links) {
    const group = groups[sections.findLastIndex((section) => section.line < line)];
    if (group === undefined || !isDocument(path) || listed.has(path)) continue;
    listed.add(path);
    const title = pages.get(path).headings[0]?.title ?? path;
    group.items.push({ text: parser.utils.escapeHtml(title), link: getAddress(path) });
  }
  return groups;
}

function parsePage(source, text) {
  const env = { frontmatter: { source } };
  const tokens = parser.parse(text, env);
  const headings = tokens.flatMap((token, index) => {
    if (token.type !== 'heading_open') return [];
    const title = tokens[index + 1].content.replaceAll('`', '');
    return { id: token.attrGet('id'), tag: token.tag, line: token.map[0] + 1, title };
  });
  return { text, links: env.repositoryLinks, headings };
}

function formatFile(path) {
  if (isImage(path)) return '';
  const text = readFileSync(join(root, path), 'utf8');
  if (isDocument(path)) return text;
  if (text.includes('\0')) return `# \`${path}\`\n\nThis is a binary file.\n`;
  let fence = '```';
  while (text.includes(fence)) fence += '`';
  // Highlighting is slow, so only examples get it.
  const extension = extname(path).slice(1);
  const isHighlighted = path.startsWith('examples/') && EXAMPLE_LANGUAGES.includes(extension);
  return `# \`${path}\`\n\n${fence}${isHighlighted ? extension : ''}\n${text.trimEnd()}\n${fence}\n`;
}

/** Subdirectories get no link, or a link to tests/ would add a page for every test. */
function formatDirectory(path, files) {
  const entries = files
    .filter((file) => file.startsWith(`${path}/`))
    .map((file) =>
      dirname(file) === path
        ? `- [\`${basename(file)}\`](</${file}>)`
        : `- \`${file.slice(path.length + 1).split('/')[0]}/\``,
    );
  if (entries.length === 0) return undefined;
  return `# \`${path}/\`\n\n${[...new Set(entries)].join('\n')}\n`;
}

function write(name, content) {
  const path = join(pagesDirectory, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}
