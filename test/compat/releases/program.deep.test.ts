/** Compiles and runs a program that uses the API added in c80bc81. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { compileErrors } from '../../e2e/package/compiler.js'
import { startPostgres } from '../../support/databases/postgres.js'
import { startRedis } from '../../support/server.js'
import { programFolder, runProgram, SOURCE } from './run-program.js'

test('a program written for release c80bc81 compiles against the current type declarations', () => {
  const folder = programFolder()
  writeFileSync(join(folder, 'program.ts'), SOURCE)
  expect(compileErrors(folder, ['program.ts'], { module: 'nodenext', moduleResolution: 'nodenext' })).toEqual(
    [],
  )
})

test('a program written for release c80bc81 runs on the current build', async () => {
  await using server = await startRedis()
  expect(await runProgram(server.url)).toEqual([
    'leaders',
    'inspection',
    'stored values',
    'options',
    'otel',
    'closing',
  ])
})

test('a program written for release c80bc81 runs on PostgreSQL', async () => {
  await using server = await startPostgres({ fast: true })
  expect(await runProgram(server.url)).toEqual([
    'leaders',
    'inspection',
    'stored values',
    'options',
    'confirm',
    'otel',
    'closing',
  ])
})
