/** What the tests of addresses share. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Certificates } from './access.js'

/** Requests for TLS in the spellings of other tools. */
export const ASKS_FOR_TLS = [
  ...['ssl=true', 'ssl=1', 'ssl=require', 'SSL=true', 'tls=true', 'tls=skip-verify', 'sslmode=require'],
  ...['sslMode=REQUIRED', 'ssl-mode=VERIFY_CA', 'sslmode=verify-full', 'requiressl=1', 'requireSSL=true'],
  ...['useSSL=true', 'sslaccept=strict', 'ssl_cert_reqs=required', 'ssl={"rejectUnauthorized":true}'],
]

/** Writes certificates into a folder, and returns their paths. */
export function writeCertificates(certificates: Certificates, dir: string): Certificates {
  const write = (name: keyof Certificates): string => {
    const path = join(dir, `address-${name}.pem`)
    writeFileSync(path, certificates[name], { mode: 0o600 })
    return path
  }
  return { ca: write('ca'), cert: write('cert'), key: write('key') }
}

/** The `find` of a project in which only one client is installed. `ioredis5` stands for an older `ioredis`. */
export function only(library: string) {
  return async (name: string): Promise<unknown> =>
    name === library.replace(/5$/, '') ? ((await import(library)) as unknown) : undefined
}
