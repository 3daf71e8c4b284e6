// Runs the transactions of docs/recipes/orms.md, and prints what happened as JSON.
import { setTimeout as sleep } from 'node:timers/promises'
import { SqlGuard } from 'holdfast'
import { db, em, knex, kysely, prisma } from './database.mjs'
import * as withDrizzle from './drizzle.ts'
import * as withKnex from './knex.ts'
import * as withKysely from './kysely.ts'
import * as withMikro from './mikro.ts'
import * as withPrisma from './prisma.ts'
import { Account, holdfast, slowWork } from './shared.mjs'

const ORMS = {
  Prisma: { ...withPrisma, client: prisma, transaction: (work) => prisma.$transaction(work) },
  Drizzle: { ...withDrizzle, client: db, transaction: (work) => db.transaction(work) },
  Kysely: { ...withKysely, client: kysely, transaction: (work) => kysely.transaction().execute(work) },
  Knex: { ...withKnex, client: knex, transaction: (work) => knex.transaction(work) },
  MikroORM: {
    ...withMikro,
    client: em.fork(),
    transaction: (work) => em.fork().transactional(work),
    // The request has loaded the row before it takes the lock, as an authentication guard does.
    async deposit(id, amount) {
      const request = em.fork()
      await request.findOneOrFail(Account, id)
      await withMikro.deposit(request, id, amount)
    },
  },
}
const guard = new SqlGuard({ table: 'locks.holdfast_fence', dialect: process.argv[2] })

const outcomeOf = (promise) =>
  promise.then(
    () => 'ok',
    (error) => error.code ?? String(error),
  )
const balanceOf = async (id) => (await knex('accounts').where({ id }).first()).balance

let lastId = 0
async function openAccount() {
  const id = ++lastId
  await knex('accounts').insert({ id, balance: 100 })
  return id
}

async function depositTogether({ deposit }) {
  const id = await openAccount()
  await deposit(id, 10) // The first call loads the ORM, which the others should not have to wait for.
  await Promise.all([1, 2, 3].map(() => deposit(id, 10)))
  return balanceOf(id)
}

/** Blocks the deposit's UPDATE until its lock is gone. */
async function depositWithLostLock({ deposit }) {
  const id = await openAccount()
  const blocker = await knex.transaction()
  await blocker('accounts').where({ id }).forUpdate()
  const outcome = outcomeOf(deposit(id, 10))
  while (!(await holdfast.lock(`lock:account:${id}`).forceRelease())) await sleep(20)
  await blocker.commit()
  return { outcome: await outcome, balance: await balanceOf(id) }
}

async function useGuard({ queryOf, client, transaction }, name) {
  const resource = `${name}'s $1 ?`
  const check = (token) => outcomeOf(transaction((tx) => guard.check(queryOf(tx), resource, token)))
  await guard.seal(queryOf(client), resource, 2)
  return {
    stored: Number((await knex('locks.holdfast_fence').where({ resource }).first()).token),
    current: await check(2),
    stale: await check(1),
    outsideTransaction: await outcomeOf(guard.check(queryOf(client), resource, 2)),
  }
}

async function addInterestTwice() {
  const id = await openAccount()
  await withPrisma.addInterest(id)
  slowWork.meanwhile = () =>
    guard.seal(withPrisma.queryOf(prisma), `lock:account:${id}`, Number.MAX_SAFE_INTEGER)
  return { stale: await outcomeOf(withPrisma.addInterest(id)), balance: await balanceOf(id) }
}

/** The mistake of which the page warns: a second caller gets the lock before the first has committed. */
async function lockInsideTransaction() {
  const id = await openAccount()
  const lock = holdfast.lock(`lock:account:${id}`)
  const [first, second] = [await knex.transaction(), await knex.transaction()]
  await lock.using(() => first('accounts').where({ id }).update({ balance: 110 }))
  await lock.using(async () => {
    const { balance } = await second('accounts').where({ id }).first()
    await first.commit()
    await second('accounts')
      .where({ id })
      .update('balance', balance + 10)
  })
  await second.commit()
  return balanceOf(id)
}

await knex.raw('CREATE SCHEMA IF NOT EXISTS locks')
await knex.raw(guard.schema)
await knex.raw('CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL)')
const results = { wrongOrder: await lockInsideTransaction(), deposits: {}, lostLock: {}, guard: {} }
for (const [name, orm] of Object.entries(ORMS)) {
  results.deposits[name] = await depositTogether(orm)
  results.lostLock[name] = await depositWithLostLock(orm)
  results.guard[name] = await useGuard(orm, name)
}
results.interest = await addInterestTwice()
process.stdout.write(JSON.stringify(results), () => process.exit())
