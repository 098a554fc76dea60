import { markdownOptions } from '../markdown.mjs';
import sidebar from '../pages/sidebar.json' with { type: 'json' };

export default {
  title: 'mesozoo',
  description: 'Run batch jobs and services on your own hosts, and coordinate them',
  srcDir: 'pages',
  outDir: 'dist',
  // Otherwise every page has its own copy of the list of all pages.
  metaChunk: true,
  ignoreDeadLinks: 'localhostLinks',
  // Keeps browsers from requesting an icon.
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  markdown: markdownOptions,
  // The search index is one large chunk, which loads at the first search.
  vite: { build: { chunkSizeWarningLimit: 4000, reportCompressedSize: false } },
  themeConfig: {
    sidebar,
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        _render(text, env, parser) {
          const isDocument = /^---\n\{"source":"[^"]*\.md"/.test(text);
          return isDocument ? parser.render(text, { ...env, isForSearch: true }) : '';
        },
        miniSearch: {
          searchOptions: {
            combineWith: 'AND',
            // The pages for users come first. The browser gets this function as text.
            boostDocument: (address) =>
              /^\/(design\/|repository\/(?!ARCHITECTURE|SECURITY))/.test(address) ? 0.1 : 1,
          },
        },
      },
    },
  },
};
