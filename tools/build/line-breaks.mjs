// Puts each statement of a bundle on a line of its own again, after the minifier has removed all whitespace.
// Node prints the line of an uncaught error, which would otherwise be most of the library.
import { decode, encode } from '@jridgewell/sourcemap-codec'

/**
 * This runs in `generateBundle`, because the minifier runs after `renderChunk`.
 * @type {import('rolldown').Plugin}
 */
export const lineBreaksPlugin = {
  name: 'line-breaks',
  generateBundle(_options, bundle) {
    for (const chunk of Object.values(bundle)) {
      if (chunk.type !== 'chunk') continue
      const { code } = chunk
      const breaks = findStatementStarts(this.parse(code), [])
        .filter((start) => start > 0 && code[start - 1] !== '\n')
        .sort((a, b) => a - b)
      chunk.code = [0, ...breaks].map((start, i) => code.slice(start, breaks[i])).join('\n')
      const mapFile = bundle[`${chunk.fileName}.map`]
      if (mapFile !== undefined) mapFile.source = breakSourceMap(mapFile.source, code, breaks)
    }
  },
}

/** Adds the offset of every statement and class member under `node` to `starts`. */
function findStatementStarts(node, starts) {
  if (Array.isArray(node.body)) for (const { start } of node.body) starts.push(start)
  for (const child of Object.values(node))
    if (typeof child === 'object' && child !== null) findStatementStarts(child, starts)
  return starts
}

/** Returns the source map of `code` after line breaks are inserted at the offsets in `breaks`. */
function breakSourceMap(json, code, breaks) {
  const map = JSON.parse(json)
  const oldStarts = [0, ...Array.from(code.matchAll(/\n/g), ({ index }) => index + 1)]
  const newStarts = [...oldStarts, ...breaks].sort((a, b) => a - b)
  const lines = newStarts.map(() => [])
  let line = 0
  for (const [oldLine, segments] of decode(map.mappings).entries()) {
    for (const segment of segments) {
      const offset = oldStarts[oldLine] + segment[0]
      while (newStarts[line + 1] <= offset) line++
      lines[line].push(segment.with(0, offset - newStarts[line]))
    }
  }
  return JSON.stringify({ ...map, mappings: encode(lines) })
}
