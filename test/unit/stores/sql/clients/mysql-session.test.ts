import { expect, onTestFinished, test, vi } from 'vitest'
import { systemClock } from '../../../../../src/util/clock.js'
import { withLateReplyRejection } from '../../../../../src/stores/sql/clients/mysql-session.js'
import { serverTimeoutMs } from '../../../../../src/stores/sql/clients/base-connection.js'

const LIMIT_MS = 3_000
const ANSWER = { rows: [], count: 1 }

test("a MySQL session rejects a reply that a stalled process reads after the server's time limit", async () => {
  const now = vi.spyOn(systemClock, 'now')
  onTestFinished(() => now.mockRestore())
  const replyAfter = (ms: number) => {
    now.mockReturnValue(0)
    const send = () => {
      now.mockReturnValue(ms)
      return Promise.resolve(ANSWER)
    }
    return withLateReplyRejection(send, LIMIT_MS)('COMMIT', [])
  }
  await expect(replyAfter(LIMIT_MS)).resolves.toBe(ANSWER)
  await expect(replyAfter(serverTimeoutMs(LIMIT_MS))).rejects.toThrow('has not answered within 3000 ms')
})
