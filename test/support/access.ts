/** Authentication and TLS settings for test servers. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** What a server requires of clients, including the tests' own raw connections. */
export interface Access {
  readonly tls?: Certificates | undefined
  /** Password of the `default` user. */
  readonly password?: string | undefined
  /** Additional users by name, with their ACL SETUSER rules. */
  readonly users?: Readonly<Record<string, readonly string[]>> | undefined
}

/** A PEM key and certificate for 127.0.0.1 and localhost, and the CA that signed the certificate. */
export interface Certificates {
  readonly key: string
  readonly cert: string
  readonly ca: string
}

/** Generates a CA and a server certificate signed by it. */
export async function makeCertificates(): Promise<Certificates> {
  // The demo uses this file without installing the package.
  const { generate } = await import('selfsigned')
  const kind = { keyType: 'ec', algorithm: 'sha256' } as const
  const authority = await generate([{ name: 'commonName', value: 'Holdfast test authority' }], {
    ...kind,
    extensions: [
      { name: 'basicConstraints', cA: true, critical: true },
      { name: 'keyUsage', keyCertSign: true, critical: true },
    ],
  })
  const server = await generate([{ name: 'commonName', value: 'localhost' }], {
    ...kind,
    ca: { key: authority.private, cert: authority.cert },
    extensions: [
      { name: 'basicConstraints', cA: false },
      { name: 'keyUsage', digitalSignature: true, keyEncipherment: true },
      {
        name: 'subjectAltName',
        altNames: [
          { type: 2, value: 'localhost' },
          { type: 7, ip: '127.0.0.1' },
        ],
      },
    ],
  })
  return { key: server.private, cert: server.cert, ca: authority.cert }
}

/**
 * Returns the server arguments for a port and its access settings. Writes certificates to a folder in `dir`.
 */
export function accessArgs({ tls, password, users = {} }: Access, port: number, dir: string): string[] {
  const authArgs = password === undefined ? [] : ['--requirepass', password, '--masterauth', password]
  for (const [name, rules] of Object.entries(users)) authArgs.push('--user', name, ...rules)
  if (tls === undefined) return ['--port', String(port), ...authArgs]
  const path = (name: keyof Certificates): string => {
    const folder = join(dir, 'tls')
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, `${name}.pem`), tls[name])
    return join(folder, `${name}.pem`)
  }
  const files = [
    '--tls-key-file',
    path('key'),
    '--tls-cert-file',
    path('cert'),
    '--tls-ca-cert-file',
    path('ca'),
  ]
  const tlsArgs = ['--tls-auth-clients', 'no', '--tls-replication', 'yes', '--tls-cluster', 'yes']
  return ['--port', '0', '--tls-port', String(port), ...files, ...tlsArgs, ...authArgs]
}
