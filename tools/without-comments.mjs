// esbuild leaves out some comments and keeps others. In the package they would be a tenth of the code, and their home is the source.
import { readFileSync } from 'node:fs'
import ts from 'typescript'

const compilerOptions = {
  target: ts.ScriptTarget.ESNext,
  module: ts.ModuleKind.ESNext,
  verbatimModuleSyntax: true,
  removeComments: true,
}
/** By path: each part of the package asks for many of the same. */
const texts = new Map()

/** A source as JavaScript without comments. */
export function textOf(path) {
  if (!texts.has(path))
    texts.set(path, ts.transpileModule(readFileSync(path, 'utf8'), { compilerOptions }).outputText)
  return texts.get(path)
}

/** Gives esbuild our sources without their comments. */
export const withoutComments = {
  name: 'without-comments',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/, namespace: 'file' }, ({ path }) => ({ contents: textOf(path), loader: 'js' }))
  },
}
