/** What a process tells of itself: how it is said, written and read. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { MAX_IDENTITY_LENGTHS, formatIdentity, identityOption, type Identity } from '../../src/identity.js'
import { Holdfast } from '../../src/index.js'
import {
  parsePresence,
  serializePresence,
  type PresenceEntry,
} from '../../src/lease/targets/presence-record.js'

const CLIENT = '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d'
const ME: Identity = {
  client: CLIENT,
  host: 'host-3',
  pid: 412,
  name: 'billing',
  version: undefined,
  since: 1,
}

describe('the option', () => {
  it('tells machine and process by default, and nothing where it is false', () => {
    expect(identityOption(undefined)).toMatchObject({ pid: process.pid, name: undefined })
    expect(identityOption({ name: 'billing', version: '1.2', host: 'a' })).toEqual({
      host: 'a',
      pid: process.pid,
      name: 'billing',
      version: '1.2',
    })
    expect(identityOption(false)).toBeUndefined()
  })

  it.each([
    [{ name: '' }, /identity\.name must have 1 to 64 characters.*""/],
    [{ name: 'a'.repeat(65) }, /identity\.name must have 1 to 64/],
    [{ host: 'a\nb' }, /identity\.host.*none of them a control character/],
    [{ version: 2 }, /identity\.version must be a string, but is 2/],
    [{ pid: 1 }, /Unknown key 'pid' in identity options; known are name, version, host/],
    ['billing', /identity options must be an object/],
  ])('refuses %j', async (identity, message) => {
    const options = { identity } as unknown as { identity: { name: string } }
    await expect(Holdfast.connect('memory:', options)).rejects.toThrow(message)
  })
})

describe('the card', () => {
  const entry: fc.Arbitrary<PresenceEntry> = fc.record(
    {
      type: fc.constantFrom('lock', 'readLock'),
      name: fc.string({ unit: 'binary', minLength: 1 }),
      owner: fc.constant(`${CLIENT}:7`),
      since: fc.nat(),
      count: fc.nat(),
    },
    { requiredKeys: ['type', 'name', 'owner', 'since'] },
  )

  it('is read as it was written, whatever the locks are called', () => {
    fc.assert(
      fc.property(fc.array(entry), fc.array(entry), (holding, waiting) => {
        const text = serializePresence({ identity: ME, at: 2, holding, waiting })
        expect(parsePresence(CLIENT, text)).toEqual({ identity: ME, at: 2, holding, waiting, more: 0 })
      }),
      { seed: 18, numRuns: 200 },
    )
  })

  it('stays small, and says how much it leaves out', () => {
    const holding = Array.from({ length: 150 }, (_, i) => ({
      type: 'lock',
      name: `job:${String(i)}`,
      since: i,
    }))
    const waiting = Array.from({ length: 20 }, () => ({ type: 'lock', name: 'x'.repeat(1_000), since: 1 }))
    const text = serializePresence({ identity: ME, at: 2, holding, waiting })
    expect(text.length).toBeLessThan(30_000)
    const card = parsePresence(CLIENT, text)
    expect([card?.holding.length, card?.waiting.length, card?.more]).toEqual([100, 8, 62])
  })

  it('is none if it was not written by us, and never throws', () => {
    const card = JSON.parse(serializePresence({ identity: ME, at: 2, holding: [], waiting: [] })) as Record<
      string,
      unknown
    >
    expect(parsePresence(CLIENT, JSON.stringify(card))).toBeDefined()
    const wrong = { host: 'a\x1b[2J', pid: -1, name: 'x'.repeat(MAX_IDENTITY_LENGTHS.name + 1), version: 5 }
    const others = { since: '1', holding: [{}], waiting: 'none', more: null }
    const counted = { waiting: [{ type: 'lock', name: 'a', since: 1, count: 1.5 }] }
    for (const [key, value] of Object.entries({ ...wrong, ...others, ...counted }))
      expect(parsePresence(CLIENT, JSON.stringify({ ...card, [key]: value })), key).toBeUndefined()
    fc.assert(
      fc.property(fc.oneof(fc.string(), fc.json()), (text) => {
        parsePresence(CLIENT, text)
      }),
      { seed: 18, numRuns: 500 },
    )
    expect(parsePresence(CLIENT, `"${'x'.repeat(70_000)}"`)).toBeUndefined()
  })
})

it('is said in words', () => {
  expect(formatIdentity(ME)).toBe('billing@host-3, pid 412')
  expect(formatIdentity({ ...ME, name: undefined })).toBe('host-3, pid 412')
})
