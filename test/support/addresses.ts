/** Shared helpers for the tests of connection URLs. */
import { chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { makeCertificates, type Certificates } from './access.ts'
import { SERVER_USER } from './databases/processes.ts'

/** The query strings with which other tools request TLS. */
export const TLS_QUERY_STRINGS = [
  ...['ssl=true', 'ssl=1', 'ssl=require', 'SSL=true', 'tls=true', 'tls=skip-verify', 'sslmode=require'],
  ...['sslMode=REQUIRED', 'ssl-mode=VERIFY_CA', 'sslmode=verify-full', 'requiressl=1', 'requireSSL=true'],
  ...['useSSL=true', 'sslaccept=strict', 'ssl_cert_reqs=required', 'ssl={"rejectUnauthorized":true}'],
]

/** Paths of certificate files that a database server can read, and their contents in `pem`. */
export interface CertificateFiles extends Certificates, Disposable {
  readonly pem: Certificates
}

export async function makeCertificateFiles(): Promise<CertificateFiles> {
  const pem = await makeCertificates()
  const dir = mkdtempSync(join(tmpdir(), 'holdfast-certificates-'))
  const paths = { ca: join(dir, 'ca.pem'), cert: join(dir, 'cert.pem'), key: join(dir, 'key.pem') }
  for (const name of ['ca', 'cert', 'key'] as const) writeFileSync(paths[name], pem[name], { mode: 0o600 })
  if (SERVER_USER !== undefined)
    for (const path of [dir, ...Object.values(paths)]) chownSync(path, SERVER_USER, SERVER_USER)
  return { ...paths, pem, [Symbol.dispose]: () => rmSync(dir, { recursive: true }) }
}
