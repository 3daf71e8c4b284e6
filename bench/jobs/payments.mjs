// A worker job that sends planned requests to the processes of jobs/service.mjs.
import { Agent, request } from 'node:http'
import { openAccounts } from '../support/accounts.mjs'
import { startCalls } from '../support/arrivals.mjs'

const WARM_UP_CALLERS = 32

const agent = new Agent({ keepAlive: true })
let accounts

/** @type {(port: number, user: string) => Promise<string>} Resolves with the status, or with the error's message. */
const post = (port, user) =>
  new Promise((resolve) => {
    request({ agent, host: '127.0.0.1', port, method: 'POST', path: `/users/${user}/pay` })
      .on('response', (response) => resolve(String(response.resume().statusCode)))
      .on('error', ({ message }) => resolve(message))
      .end()
  })

/**
 * @param {{ payments: import('../support/service.ts').Payment[], ports: number[] }} input
 * @returns {Promise<import('../support/service.ts').Answer[][]>} The answers to each payment.
 */
export async function send({ payments, ports }) {
  const beginAt = performance.now()
  const now = () => performance.now() - beginAt
  const answers = []
  const running = await startCalls(
    payments,
    { now, callers: WARM_UP_CALLERS },
    async ({ at, user, processes }) => {
      const requests = processes.map(async (i) => ({
        status: await post(ports[i], user),
        latencyMs: now() - at,
      }))
      answers.push(await Promise.all(requests))
    },
  )
  await Promise.all(running)
  return answers
}

/**
 * @param {string} url
 * @returns {Promise<number[]>} The balances that were written since the last call.
 */
export async function takeBalances(url) {
  accounts ??= await openAccounts(url)
  return accounts.takeAll()
}
