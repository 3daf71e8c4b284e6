import dns from 'node:dns'
import { isIP } from 'node:net'
import { onTestFinished, vi } from 'vitest'

/**
 * Makes host names resolve to loopback addresses until the test ends, since a test cannot configure the system's resolver.
 * The test may change `records` meanwhile. `'silent'` never answers, and an unlisted name does not exist.
 */
export function resolveNames(records: Record<string, readonly string[] | 'silent'>): void {
  const unanswered: ((...result: unknown[]) => void)[] = []
  const lookup = (host: string, _options: unknown, done: (...result: unknown[]) => void): void => {
    const found = isIP(host) === 0 ? records[host] : [host]
    if (found === 'silent') unanswered.push(done)
    else if (found === undefined) process.nextTick(done, new Error(`getaddrinfo ENOTFOUND ${host}`))
    else
      process.nextTick(
        done,
        null,
        found.map((address) => ({ address, family: isIP(address) })),
      )
  }
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(lookup as typeof dns.lookup)
  onTestFinished(() => {
    spy.mockRestore()
    // A later test would otherwise join these lookups.
    for (const done of unanswered) done(null, [])
  })
}
