import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished } from 'vitest'
import { connect, type Holdfast, type HoldfastOptions } from '../../../../src/index.js'
import { currentProcess } from '../../../sim/core/process.js'
import { currentSimulation } from '../../../sim/core/simulation.js'
import type { Connection } from '../../../sim/core/network.js'
import { OTHER_CLIENTS } from '../../../support/matrix.js'

export const SIMULATED_LIBRARIES = ['ioredis5', 'ioredis', 'redis5', 'redis'] as const
export const GLIDE = '@valkey/valkey-glide'
/** Returns the option `resolveFrom` for an application that has only this library, until the test ends. */
export function applicationWith(library: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-only-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const link = join(folder, 'node_modules', library.replace(/5$/, ''))
  mkdirSync(dirname(link), { recursive: true })
  symlinkSync(
    OTHER_CLIENTS[library] ?? fileURLToPath(new URL(`../../../../node_modules/${library}`, import.meta.url)),
    link,
    'junction',
  )
  return join(folder, 'app.js')
}

/** Calls `connect()` where only this library is installed, and closes the instance after the test. */
export async function connectWith(
  library: string,
  url: string,
  options: HoldfastOptions = {},
): Promise<Holdfast> {
  const holdfast = await connect(url, { identity: false, ...options, resolveFrom: applicationWith(library) })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}

/** Returns the open connections of the simulated test, oldest first. */
export function openConnections(): Connection[] {
  const process = currentProcess()
  return process === undefined ? [] : currentSimulation().network.connectionsOf(process)
}

/** Makes simulated connections deliver nothing for `ms`, without a reset. New connections work. */
export function silence(connections: readonly Connection[], ms = 3_600_000): void {
  expect(connections).not.toEqual([])
  for (const { requests, replies } of connections) for (const pipe of [requests, replies]) pipe.stall(ms)
}
