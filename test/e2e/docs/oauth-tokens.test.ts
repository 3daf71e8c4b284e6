/** Checks that the recipe of docs/recipes/oauth-tokens.md keeps its tokens out of errors and events. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { inspect } from 'node:util'
import { runInNewContext } from 'node:vm'
import { transformSync } from 'esbuild'
import { expect, onTestFinished, test } from 'vitest'
import { connect, ManualClock } from '../../../src/index.ts'
import { readPage } from '../../support/manual.ts'

const [recipe] = readPage('docs/recipes/oauth-tokens.md').blocks('ts')
const { code } = transformSync(recipe.replace('export ', ''), { loader: 'ts' })

test.for(['check', 'refresh'])('concurrent callers log no token after a loss during the %s', async (step) => {
  const published: unknown[] = []
  const record = (event: unknown): void => void published.push(event)
  for (const name of ['holdfast:flight', 'holdfast:lost', 'holdfast:release', 'holdfast:diagnosis']) {
    subscribe(name, record)
    onTestFinished(() => void unsubscribe(name, record))
  }
  await using holdfast = await connect('memory:', { clock: new ManualClock() })
  const lock = holdfast.lock('lock:oauth:7')
  const fresh = { access: 'secret-access-2', refresh: 'secret-refresh-2', expiresAt: Infinity }
  let stored = { access: 'secret-access-1', refresh: 'secret-refresh-1', expiresAt: 0 }
  const getAccessToken = runInNewContext(`${code}; getAccessToken`, {
    holdfast,
    AbortSignal,
    async loadTokens() {
      // During the check under the lock, another process takes over and refreshes.
      if (step === 'check' && (await lock.forceRelease())) stored = fresh
      return stored
    },
    requestTokens: () => lock.forceRelease().then(() => fresh),
    replaceTokens: (_id: number, _used: string, tokens: typeof stored) => (stored = tokens),
  }) as (accountId: number) => Promise<string>

  const errors = await Promise.all([7, 7, 7].map((id) => getAccessToken(id).catch((error: unknown) => error)))
  for (const error of errors) expect(error).toMatchObject({ code: 'HOLDFAST_LEASE_LOST' })
  expect(published).toContainEqual(expect.objectContaining({ outcome: 'failed' }))
  expect(inspect([errors, published], { depth: null, showHidden: true })).not.toContain('secret-')
  expect(JSON.stringify([errors, published])).not.toContain('secret-')
  expect(await getAccessToken(7)).toBe(fresh.access)
})
