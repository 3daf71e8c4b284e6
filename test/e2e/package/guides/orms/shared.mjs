// The variables of docs/recipes/orms.md that are the same on every database.
import { defineEntity, p } from '@mikro-orm/core'
import { connect } from 'holdfast'

export const holdfast = await connect(process.env.DATABASE_URL ?? '', { table: 'locks.holdfast_locks' })

export const Account = defineEntity({
  name: 'Account',
  tableName: 'accounts',
  properties: { id: p.integer().primary(), balance: p.integer() },
})

/** A scenario sets `meanwhile` to act during the slow work. */
export const slowWork = { meanwhile: async () => {} }

/** @param {number} balance */
export async function computeInterest(balance) {
  await slowWork.meanwhile()
  return balance / 10
}
