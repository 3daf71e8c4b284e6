import { expect, it } from 'vitest'
import { PreparedStatements } from '../../../../../src/stores/sql/clients/pg-statements.ts'

const refusal = (code: string) => Object.assign(new Error('of the server'), { code })

it("a prepared statement's name depends only on its SQL text", () => {
  const [one, other] = [new PreparedStatements(), new PreparedStatements()]
  const name = one.nameOf('SELECT 1')
  expect(name).toMatch(/^holdfast_\w{32}$/)
  expect(other.nameOf('SELECT 1')).toBe(name)
  expect(one.nameOf('SELECT 2')).not.toBe(name)
})

it('prepared statements are disabled once the server loses a prepared statement, as happens behind some poolers', () => {
  const statements = new PreparedStatements()
  for (const error of [refusal('40001'), new Error('cut'), undefined])
    expect(statements.disableIfLost(error)).toBe(false)
  expect(statements.nameOf('SELECT 1')).toBeDefined()
  expect(statements.disableIfLost(refusal('26000'))).toBe(true)
  expect(statements.nameOf('SELECT 1')).toBeUndefined()
  // Other named statements were still in flight at that time.
  expect(statements.disableIfLost(refusal('42P05'))).toBe(true)
})
