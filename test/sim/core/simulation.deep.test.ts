import { AsyncLocalStorage } from 'node:async_hooks'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readdir } from 'node:fs/promises'
import { connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { simulateEachTest } from '../each-test.ts'
import { currentSimulation, outside, simulate } from './simulation.ts'

describe('simulate', () => {
  const draw = (seed: number) =>
    simulate(seed, async () => {
      await sleep(Math.random() * 1_000)
      return [performance.now(), new Date().toISOString(), randomUUID()]
    })

  test('gives the same times and random values for the same seed only', async () => {
    expect(await draw(1)).toEqual(await draw(1))
    expect(await draw(2)).not.toEqual(await draw(1))
  })

  test('restores the built-in functions', async () => {
    const builtins = () => [setTimeout, Date, Math.random, randomUUID, sleep]
    const before = builtins()
    await draw(1)
    expect(builtins()).toEqual(before)
  })

  test('rejects if the main process waits for something that never happens', async () => {
    await expect(simulate(1, () => new Promise(() => undefined))).rejects.toThrow('is stuck')
  })

  test('rejects with the error that a timer throws', async () => {
    const body = async () => {
      setTimeout(() => JSON.parse('{') as unknown, 5)
      await sleep(10)
    }
    await expect(simulate(1, body)).rejects.toThrow(SyntaxError)
  })
})

describe('a simulated process', () => {
  simulateEachTest()

  test('fires timers in order and in the async context that set them', async () => {
    const storage = new AsyncLocalStorage<string>()
    const fired: unknown[] = []
    for (const [name, ms] of Object.entries({ late: 60_000, early: 10, tied: 10 }))
      storage.run(name, () => setTimeout(() => fired.push([storage.getStore(), performance.now()]), ms))
    clearTimeout(setTimeout(() => fired.push('cancelled'), 5))
    await sleep(60_001)
    expect(fired).toEqual([
      ['early', 10],
      ['tied', 10],
      ['late', 60_000],
    ])
  })

  test('spends no time on real I/O', async () => {
    const ticking = setInterval(() => undefined, 1)
    expect(await outside(() => readdir('.'))).toContain('package.json')
    clearInterval(ticking)
    expect(performance.now()).toBe(0)
  })

  test('runs its overdue timers when a pause ends, and none after a kill', async () => {
    const process = currentSimulation().spawn('worker')
    const ticks: number[] = []
    process.run(() => setInterval(() => ticks.push(performance.now()), 100))
    await sleep(150)
    process.pause()
    await sleep(1_000)
    process.resume()
    await sleep(150)
    process.kill()
    await sleep(1_000)
    expect(ticks).toEqual([100, 1_150, 1_250])
  })

  test('sleeps by its own clock', async () => {
    const fast = currentSimulation().spawn('fast', { clockRate: 2 })
    expect(await fast.run(() => sleep(1_000).then(() => performance.now()))).toBe(1_000)
    expect(performance.now()).toBe(500)
  })
})

describe('the simulated network', () => {
  simulateEachTest()

  async function connectToEchoServer() {
    const received: string[] = []
    createServer((socket) => {
      socket.on('error', () => undefined).on('data', (bytes) => received.push(String(bytes)))
      socket.pipe(socket)
    }).listen(7)
    const simulation = currentSimulation()
    const client = simulation.spawn('client')
    const socket: Socket = client.run(() => connect(7))
    await once(socket, 'connect')
    const [connection] = simulation.network.connectionsOf(client)
    if (connection === undefined) throw new Error('the client has no connection')
    return { client, socket, connection, received }
  }

  test('keeps the order of bytes although their delays differ', async () => {
    const { client, socket, received } = await connectToEchoServer()
    client.link.latencyMs = 100
    for (const letter of 'abcdefgh') await sleep(1, socket.write(letter))
    await sleep(200)
    expect(received.join('')).toBe('abcdefgh')
  })

  test('delivers a stalled request after its sender has closed the connection', async () => {
    const { socket, connection, received } = await connectToEchoServer()
    connection.requests.stall(5_000)
    socket.write('late')
    socket.destroy()
    await sleep(4_999)
    expect(received).toEqual([])
    await sleep(2)
    expect(received).toEqual(['late'])
  })

  test('loses a reply together with its connection', async () => {
    const { client, socket, received } = await connectToEchoServer()
    client.link.resetChance = 1
    socket.write('applied')
    await expect(once(socket, 'data')).rejects.toMatchObject({ code: 'ECONNRESET' })
    expect(received).toEqual(['applied'])
  })

  test('refuses a connection to a port without a server', async () => {
    await expect(once(connect(9), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  })
})
