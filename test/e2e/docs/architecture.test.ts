/** Checks that docs/design/architecture.md mentions every main source folder, and names only files that exist. */
import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { readPage } from '../../support/manual.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const page = readPage('docs/design/architecture.md').text

const foldersIn = (path: string): string[] =>
  readdirSync(`${root}/${path}`, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name)

test.each(['src', 'src/lease', 'src/engine'])(
  'docs/design/architecture.md mentions every folder in %s',
  (path) => {
    expect(foldersIn(path).filter((name) => !new RegExp(`\\b${name}\\b`).test(page))).toEqual([])
  },
)

test('every file named in docs/design/architecture.md exists', () => {
  const files = ['src', 'tools', 'test', 'safety'].flatMap((top) =>
    readdirSync(`${root}/${top}`, { recursive: true, encoding: 'utf8' }).map(
      (path) => `/${top}/${path.replaceAll('\\', '/')}`,
    ),
  )
  files.push(...readdirSync(root).map((name) => `/${name}`))
  const named = [...page.matchAll(/`([\w/.-]+\.(?:ts|mjs|lua))`/g)].map(([, name = '']) => name)
  expect(named.length).toBeGreaterThan(10)
  expect(named.filter((name) => !files.some((file) => file.endsWith(`/${name}`)))).toEqual([])
})
