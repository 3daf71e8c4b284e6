import { existsSync } from 'node:fs'
import { afterEach, describe, expect, it } from 'vitest'
import { RespConnection } from '../support/resp-connection.ts'
import { startRedis, type RedisServer } from '../support/server.ts'

const servers: RedisServer[] = []

async function start(...args: Parameters<typeof startRedis>): Promise<RedisServer> {
  const server = await startRedis(...args)
  servers.push(server)
  return server
}

afterEach(async () => {
  for (const server of servers.splice(0)) await server.stop()
})

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

describe('the Redis test server', () => {
  it('is ready once started, and leaves no process or folder after stop()', async () => {
    const server = await start()
    expect(await server.send('PING')).toBe('PONG')
    const { pid, dir } = server
    await server.stop()
    expect(isAlive(pid)).toBe(false)
    expect(existsSync(dir)).toBe(false)
  })

  it('runs alongside other servers, with the given arguments', async () => {
    const one = await start({ args: ['--maxmemory', '5mb'] })
    const other = await start()
    expect(one.port).not.toBe(other.port)
    expect(await one.send('CONFIG', 'GET', 'maxmemory')).toEqual(['maxmemory', '5242880'])
  })

  it('does not reply while paused', async () => {
    const server = await start()
    const connection = await RespConnection.open(server.port)
    server.pause()
    const replies: unknown[] = []
    const reply = connection.send('PING').then((value) => replies.push(value))
    await new Promise((resolve) => setTimeout(resolve, 50))
    expect(replies).toEqual([])
    server.resume()
    await reply
    expect(replies).toEqual(['PONG'])
    connection.close()
  })

  it('restarts empty, or with its data if keepData is set', async () => {
    const server = await start()
    await server.send('SET', 'kept', 'yes')
    const first = server.pid
    await server.restart({ keepData: true })
    expect(server.pid).not.toBe(first)
    expect(await server.send('GET', 'kept')).toBe('yes')
    await server.restart()
    expect(await server.send('GET', 'kept')).toBeNull()
  })

  it('can be killed, and started again on its port', async () => {
    const server = await start()
    await server.kill()
    expect(server.running).toBe(false)
    await expect(server.send('PING')).rejects.toThrow('ECONNREFUSED')
    await server.start()
    expect(await server.send('PING')).toBe('PONG')
  })

  it("includes the server's error message if startup fails", async () => {
    await expect(startRedis({ args: ['--no-such-setting', '1'] })).rejects.toThrow(/no-such-setting/)
  })
})
