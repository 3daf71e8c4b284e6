import fc from 'fast-check'

/** Seeds for the halves of a long drawn test, so that each ends in time on a busy machine, too. */
export const SEED_HALVES: readonly (readonly [half: string, seed: { readonly seed?: number }])[] = [
  ['one half', {}],
  ['the other half', nextSeed()],
]

function nextSeed(): { readonly seed?: number } {
  const { seed } = fc.readConfigureGlobal()
  return seed === undefined ? {} : { seed: seed + 1 }
}
