// Previews, builds or tests the site, after installing the packages that it needs.
import { watch } from 'node:fs'
import { join } from 'node:path'
import { ensureDependencies, ensureExtras } from '../tools/dependencies.mjs'
import { root, writeApiReference, writePages } from './pages.mjs'

const site = import.meta.dirname

const commands = {
  async preview({ createServer }) {
    const server = await createServer(site, { host: '127.0.0.1' })
    await server.listen()
    server.printUrls()
    for (const path of ['README.md', 'docs']) watch(join(root, path), { recursive: true }, updatePages)
  },
  build: ({ build }) => build(site),
  async test({ build }) {
    await build(site)
    await import('./browser.test.mjs')
  },
}

/** A page that is being edited may have a broken link for a moment, which must not end the preview. */
function updatePages() {
  try {
    writePages()
  } catch (error) {
    console.error(error.message)
  }
}

const name = process.argv[2] ?? ''
if (!Object.hasOwn(commands, name)) {
  console.error(`usage: node site/run.mjs ${Object.keys(commands).join(' | ')}`)
  process.exit(2)
}
if (!ensureExtras() || !ensureDependencies(site)) process.exit(1)
writeApiReference()
writePages()
await commands[name](await import('vitepress'))
