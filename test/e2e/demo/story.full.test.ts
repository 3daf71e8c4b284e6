import { expect, it } from 'vitest'
import { startRedis } from '../../support/server.ts'
import { runDemo } from './run-demo.ts'

it(
  'each failure scenario in the demo breaks a plain SET NX lock but not a Holdfast lock',
  { timeout: 60_000 },
  async () => {
    await using server = await startRedis()
    const { code, stdout, stderr } = await runDemo(['story', '--url', server.url])
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
    expect(stdout.match(/[✓✗] .*/g)).toEqual([
      "✗ A deleted B's lock, so B and C both hold it",
      "✓ A's release left B's lock alone",
      '✗ the lock expired, so A and B both hold it',
      '✓ the watchdog renewed the lock while A worked',
      '✗ A is blocked by its own lock',
      '✓ the inner call re-entered the lock',
    ])
    expect(stdout).toMatch(/A {2}lease\.release\(\) +(expired|stolen)/)
    expect(await server.send('KEYS', '*')).toEqual([])
  },
)
