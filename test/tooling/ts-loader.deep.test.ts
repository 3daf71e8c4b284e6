import { execFileSync } from 'node:child_process'
import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it } from 'vitest'
import { TempFolder } from '../../safety/runner/temp-folder.ts'
import { TS_LOADER } from '../support/ts-loader.ts'

it('runs the current sources of a program, each with its own import.meta.url', () => {
  using folder = new TempFolder('holdfast-loader-')
  const [program, dependency] = [join(folder.path, 'main.ts'), join(folder.path, 'value.ts')]
  mkdirSync(join(folder.path, 'node_modules'))
  writeFileSync(program, "import { value } from './value.ts'\nconsole.log(value)")
  const run = () => execFileSync(process.execPath, ['--import', TS_LOADER, program], { encoding: 'utf8' })

  writeFileSync(dependency, "export const value: string = 'first'")
  expect(run()).toBe('first\n')
  writeFileSync(dependency, 'export const value: string = import.meta.url')
  expect(run()).toBe(`${pathToFileURL(realpathSync(dependency)).href}\n`)
})
