import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect, it, onTestFinished } from 'vitest'
import { TempFolder } from '../../safety/runner/temp-folder.ts'
import { TS_LOADER } from '../support/ts-loader.ts'

const PORTS_EACH = 120

it('never gives two running processes the same port, even if nothing listens on it', async () => {
  using folder = new TempFolder('holdfast-ports-')
  const program = join(folder.path, 'main.ts')
  mkdirSync(join(folder.path, 'node_modules'))
  // Without randomness, both processes try the same ports first.
  writeFileSync(
    program,
    `import { freePort } from ${JSON.stringify(join(import.meta.dirname, '../support/ports.ts'))}
    let calls = 0
    Math.random = () => (calls++ % 1000) / 1000
    console.log((await Promise.all(Array.from({ length: ${PORTS_EACH} }, freePort))).join())
    process.stdin.resume()`,
  )
  const portsOfNewProcess = async (): Promise<string[]> => {
    const child = spawn(process.execPath, ['--import', TS_LOADER, program])
    onTestFinished(() => void child.kill())
    const [line] = (await once(createInterface(child.stdout), 'line')) as [string]
    return line.split(',')
  }

  const ports = [...(await portsOfNewProcess()), ...(await portsOfNewProcess())]
  expect(new Set(ports).size).toBe(2 * PORTS_EACH)
})
