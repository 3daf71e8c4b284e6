import { createHash, randomBytes } from 'node:crypto'
import type { Connection } from './connection.ts'
import { hasCode, ZooKeeperError } from './errors.ts'
import { auth, sasl } from './requests.ts'

/** The user's credentials, and the authentication method. */
export interface Login {
  readonly user: string
  readonly password: string
  readonly method: 'digest' | 'sasl'
}

/** The service name that all ZooKeeper servers and clients use for DIGEST-MD5. */
const DIGEST_URI = 'zookeeper/zk-sasl-md5'
const NONCE_COUNT = '00000001'
const NO_DIGEST_MESSAGE =
  'The server does not offer SASL with DIGEST-MD5: check its JAAS configuration, and start it with -Dzookeeper.fips-mode=false'

/** Authenticates a connection. Rejects with `AuthFailed` if the server refuses the credentials. */
export async function logIn(connection: Connection, { user, password, method }: Login): Promise<void> {
  if (method === 'digest') {
    await connection.request(auth('digest', `${user}:${password}`))
    return
  }
  // This request has no credentials, so a refusal is not about the password.
  const challenge = await connection.request(sasl('')).catch((error: unknown) => {
    throw hasCode(error, 'AuthFailed') ? new ZooKeeperError('AuthFailed', NO_DIGEST_MESSAGE) : error
  })
  const { response, expected } = digestResponse(challenge.value, {
    user,
    password,
    nonce: randomBytes(16).toString('hex'),
  })
  const reply = await connection.request(sasl(response))
  if (!reply.value.includes(expected))
    throw new ZooKeeperError(
      'AuthFailed',
      'The SASL login failed: the server did not prove that it knows the password',
    )
}

/** The inputs of a DIGEST-MD5 response. `nonce` is the client nonce. */
interface DigestCredentials {
  readonly user: string
  readonly password: string
  readonly nonce: string
}

/**
 * Computes the DIGEST-MD5 response to a challenge (RFC 2831, section 2.1.2), and the `rspauth` value that the
 * server must return.
 */
export function digestResponse(
  challenge: string,
  { user, password, nonce: clientNonce }: DigestCredentials,
): { readonly response: string; readonly expected: string } {
  const { realm = '', nonce } = parseDirectives(challenge)
  if (nonce === undefined) throw new ZooKeeperError('AuthFailed', NO_DIGEST_MESSAGE)
  const credentialsHash = createHash('md5')
    .update(encodeForDigest(`${user}:${realm}:${password}`))
    .digest()
  const key = md5(Buffer.concat([credentialsHash, Buffer.from(`:${nonce}:${clientNonce}`)]))
  const digestFor = (prefix: string): string =>
    md5(`${key}:${nonce}:${NONCE_COUNT}:${clientNonce}:auth:${md5(`${prefix}:${DIGEST_URI}`)}`)
  const directives = [
    'charset=utf-8',
    `username=${quote(user)}`,
    `realm=${quote(realm)}`,
    `nonce=${quote(nonce)}`,
    `nc=${NONCE_COUNT}`,
    `cnonce=${quote(clientNonce)}`,
    `digest-uri=${quote(DIGEST_URI)}`,
    `response=${digestFor('AUTHENTICATE')}`,
    'qop=auth',
  ]
  return { response: directives.join(','), expected: `rspauth=${digestFor('')}` }
}

function parseDirectives(challenge: string): Readonly<Record<string, string | undefined>> {
  const directives = challenge.matchAll(/([\w-]+)=(?:"((?:[^"\\]|\\.)*)"|([^,]*))/g)
  return Object.fromEntries(
    [...directives].map(([, name = '', text, token]) => [name, text?.replace(/\\(.)/g, '$1') ?? token]),
  )
}

function quote(text: string): string {
  return `"${text.replace(/["\\]/g, '\\$&')}"`
}

function md5(input: string | Buffer): string {
  return createHash('md5').update(input).digest('hex')
}

/** RFC 2831 hashes the credentials as ISO 8859-1 if all their characters fit, even with `charset=utf-8`. */
function encodeForDigest(text: string): Buffer {
  return Buffer.from(text, /^[\0-\xff]*$/.test(text) ? 'latin1' : 'utf8')
}
