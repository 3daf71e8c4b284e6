import { logIfInteractive } from './print.ts'

const NOTICE_DELAY_MS = 2_000

let wasShown = false

/** Awaits a scan of the store. If it is slow, tells a user at a terminal why nothing happens, once per command. */
export function withScanNotice<T>(scan: Promise<T>): Promise<T> {
  if (wasShown) return scan
  const timer = setTimeout(() => {
    wasShown = true
    logIfInteractive('Scanning the store. This can take a while if it has many keys or rows')
  }, NOTICE_DELAY_MS)
  return scan.finally(() => clearTimeout(timer))
}
