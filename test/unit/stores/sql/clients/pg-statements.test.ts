import { expect, it } from 'vitest'
import { PreparedStatements } from '../../../../../src/stores/sql/clients/pg-statements.js'

const refusal = (code: string) => Object.assign(new Error('of the server'), { code })

it('one name stands for one statement, in all processes', () => {
  const [one, other] = [new PreparedStatements(), new PreparedStatements()]
  const name = one.nameOf('SELECT 1')
  expect(name).toMatch(/^holdfast_\w{32}$/)
  expect(other.nameOf('SELECT 1')).toBe(name)
  expect(one.nameOf('SELECT 2')).not.toBe(name)
})

it('once names were lost, as behind some poolers, there are none', () => {
  const statements = new PreparedStatements()
  for (const error of [refusal('40001'), new Error('cut'), undefined])
    expect(statements.disableIfLost(error)).toBe(false)
  expect(statements.nameOf('SELECT 1')).toBeDefined()
  expect(statements.disableIfLost(refusal('26000'))).toBe(true)
  expect(statements.nameOf('SELECT 1')).toBeUndefined()
  // Others were under way with a name at that time.
  expect(statements.disableIfLost(refusal('42P05'))).toBe(true)
})
