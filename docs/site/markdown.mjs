/** Makes VitePress read Markdown as a git host does, except that HTML tags are shown as text. */
import { slug } from 'github-slugger';
import { getAddress, isExternal, resolveLink } from './paths.mjs';

export const markdownOptions = {
  html: false,
  attrs: { disable: true },
  anchor: { slugify: (title) => slug(title) },
  languageAlias: { conf: 'ini' },
  languages: ['ini'],
  config: (parser) =>
    parser.disable('emoji').use(skipComments).use(rewriteLinks).use(markDiagrams).use(bypassVue),
};

/** Skips lines that are an HTML comment. */
function skipComments(parser) {
  parser.block.ruler.before('paragraph', 'comment', (state, line) => {
    if (!/^<!--.*-->$/.test(state.getLines(line, line + 1, 0, false))) return false;
    state.line = line + 1;
    return true;
  });
}

/** Points links and images into the site, and lists them in `env.repositoryLinks`. */
function rewriteLinks(parser) {
  parser.core.ruler.before('anchor', 'repository-links', ({ tokens, env }) => {
    env.repositoryLinks = [];
    let line = 1;
    for (const { map, children } of tokens) {
      // A table's cell has no position, but its row has.
      if (map) line = map[0] + 1;
      for (const token of children ?? []) {
        const attribute = token.type === 'image' ? 'src' : 'href';
        const href = token.attrGet(attribute);
        if (href === null || isExternal(href)) continue;
        const { path, anchor } = resolveLink(env.frontmatter.source, href);
        env.repositoryLinks.push({ path, anchor, href, line });
        token.attrSet(attribute, getAddress(path) + (anchor && `#${anchor}`));
      }
    }
  });
}

/** The theme draws the diagrams in the browser. */
function markDiagrams(parser) {
  const renderFence = parser.renderer.rules.fence;
  parser.renderer.rules.fence = (tokens, index, ...rest) => {
    const { info, content } = tokens[index];
    if (info !== 'mermaid') return renderFence(tokens, index, ...rest);
    return `<div class="diagram" data-source="${encodeURIComponent(content)}"></div>`;
  };
}

/** Hands a page to Vue as a string. In a template, Vue would evaluate `{{ }}`. */
function bypassVue(parser) {
  const render = parser.render.bind(parser);
  parser.render = (text, env) => {
    const html = render(text, env);
    if (env.isForSearch) return html;
    return `<div v-html="${parser.utils.escapeHtml(JSON.stringify(html))}"></div>`;
  };
}
