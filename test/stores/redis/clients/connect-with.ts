import { expect, onTestFinished } from 'vitest'
import { connect, type Holdfast, type HoldfastOptions } from '../../../../src/index.ts'
import { currentProcess } from '../../../sim/core/process.ts'
import { currentSimulation } from '../../../sim/core/simulation.ts'
import type { Connection } from '../../../sim/core/network.ts'

/** Calls `connect()`, and closes the instance after the test. */
export async function connectForTest(url: string, options: HoldfastOptions = {}): Promise<Holdfast> {
  const holdfast = await connect(url, { identity: false, ...options })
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
