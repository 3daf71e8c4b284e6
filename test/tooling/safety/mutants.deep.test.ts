import { readdirSync } from 'node:fs'
import { expect, test } from 'vitest'
import { ALL_MUTANTS, MutatedSource, type OrdinaryRunMutant } from '../../../safety/mutants/mutants.js'

/** Groups the mutants that patch Lua, so that no two in a group patch the same file. Each generation takes a second. */
function luaMutantGroups(): OrdinaryRunMutant[][] {
  const groups: OrdinaryRunMutant[][] = []
  for (const mutant of ALL_MUTANTS.filter(({ edits }) => edits.some(({ file }) => file.endsWith('.lua')))) {
    const conflicts = ({ edits }: OrdinaryRunMutant) =>
      edits.some(({ file }) => mutant.edits.some((edit) => edit.file === file))
    const group = groups.find((members) => !members.some(conflicts))
    if (group === undefined) groups.push([mutant])
    else group.push(mutant)
  }
  return groups
}

// mutants.test.ts checks that every patch applies. A Lua patch must also pass the checks of the generator.
test('the Lua scripts of all safety mutants can be generated', { timeout: 120_000 }, () => {
  for (const group of luaMutantGroups()) {
    using copy = new MutatedSource({ edits: group.flatMap(({ edits }) => edits) })
    expect(readdirSync(new URL('.', copy.source))).toContain('index.ts')
  }
})
