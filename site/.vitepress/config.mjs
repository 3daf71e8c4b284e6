import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { slug } from 'github-slugger'
import { defineConfig } from 'vitepress'
import { readContents } from '../contents.mjs'
import { pageOf, pagesFolder, PROJECT_PAGES } from '../pages.mjs'

function toSidebarItem({ text, path, items }) {
  return items === undefined ? { text, link: `/${pageOf(path)}` } : { text, items: items.map(toSidebarItem) }
}

/** Only the guide starts open. VitePress also opens the group of the current page. */
const toSidebarGroup = (group, index) => ({ ...toSidebarItem(group), collapsed: index > 0 })

/** Only the manual and the API reference are searched, so that reports and source files do not crowd them out. */
const isSearched = (page) =>
  /^(index\.md|docs\/(?!design\/(?!architecture|benchmarks|protocol)).+|api\/.+)$/.test(page)

export default defineConfig({
  title: 'Holdfast',
  description: 'Distributed locks for Node.js',
  base: process.env.HOLDFAST_SITE_BASE ?? '/',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  srcDir: pagesFolder,
  outDir: 'build/html',
  cacheDir: 'build/cache',
  markdown: {
    // The pages are written for GitHub: they use its anchors, and braces are only text.
    anchor: { slugify: (heading) => slug(heading) },
    attrs: { disable: true },
    config(markdown) {
      const render = markdown.renderer.rules.code_inline
      markdown.renderer.rules.code_inline = (...args) => render(...args).replace('<code', '<code v-pre')
      const renderFence = markdown.renderer.rules.fence
      markdown.renderer.rules.fence = (tokens, i, ...rest) =>
        tokens[i].info === 'mermaid'
          ? `<MermaidDiagram source="${markdown.utils.escapeHtml(tokens[i].content)}" />`
          : renderFence(tokens, i, ...rest)
    },
    languageAlias: { mjs: 'js', cjs: 'js', crontab: 'sh' },
  },
  // Pictures stay files, and the search index is large but loads only on demand.
  vite: { build: { assetsInlineLimit: 0, chunkSizeWarningLimit: 2_000 } },
  // Code, diagrams and the wide tables of events need the room more than an outline does.
  transformPageData({ relativePath, frontmatter }) {
    if (/^(index\.md|examples\/|docs\/\w+\/(tutorial|metrics|architecture))/.test(relativePath))
      frontmatter.aside = false
  },
  themeConfig: {
    nav: [
      { text: 'Manual', link: '/docs/', activeMatch: '^/docs/' },
      { text: 'Examples', link: '/examples/', activeMatch: '^/examples/' },
      { text: 'API', link: '/api/holdfast/', activeMatch: '^/api/' },
    ],
    sidebar: [...readContents(), { text: 'The project', items: PROJECT_PAGES }].map(toSidebarGroup),
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        _render: (text, env, markdown) => (isSearched(env.relativePath) ? markdown.render(text, env) : ''),
        miniSearch: {
          // An error code is one word, and Next.js is also found as "nextjs".
          options: {
            tokenize: (text) => text.replace(/(\w+)\.js\b/g, '$& $1js').match(/[\p{L}\p{N}_]+/gu) ?? [],
          },
          searchOptions: {
            combineWith: 'AND',
            // A longer form of a word counts almost as much as the word: "stream" should find "streamed".
            weights: { prefix: 0.8 },
            // One wrong letter turns a short word into another: "stuck" would find "stock".
            fuzzy: (term) => (term.length > 6 ? 0.2 : false),
            boostDocument: (id, term, { titles }) => {
              if (term.startsWith('holdfast_') && id.includes('/errors.html')) return 10
              // The top of a page comes before its sections, and the manual before the API reference and the design pages.
              return (titles.length === 0 ? 3 : 1) * (/\/(api|design)\//.test(id) ? 0.4 : 1)
            },
          },
        },
      },
    },
  },
  // llms.txt links to the Markdown.
  buildEnd: ({ outDir }) =>
    cpSync(pagesFolder, outDir, { recursive: true, filter: (path) => path !== join(pagesFolder, 'public') }),
})
