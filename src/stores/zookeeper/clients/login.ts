import { createHash, randomBytes } from 'node:crypto'
import type { Connection } from './connection.js'
import { ZooKeeperError } from './errors.js'
import { auth, sasl } from './requests.js'

/** Who logs in, and how the server is told. */
export interface Login {
  readonly user: string
  readonly password: string
  readonly by: 'digest' | 'sasl'
}

/** What every server and client of ZooKeeper calls the service. */
const SERVICE = 'zookeeper/zk-sasl-md5'
const FIRST_USE = '00000001'

/** Tells a server who asks. Rejects with {@link ZooKeeperError}: `AuthFailed` if it does not agree. */
export async function logIn(connection: Connection, { user, password, by }: Login): Promise<void> {
  if (by === 'digest') {
    await connection.request(auth('digest', `${user}:${password}`))
    return
  }
  const challenge = await connection.request(sasl(''))
  const { answer, expected } = answerTo(challenge.value, {
    user,
    password,
    nonce: randomBytes(16).toString('hex'),
  })
  const last = await connection.request(sasl(answer))
  if (!last.value.includes(expected))
    throw new ZooKeeperError(
      'AuthFailed',
      'The SASL login failed: the server did not prove that it knows the password',
    )
}

/** Who answers a challenge, with a word that is used once. */
interface Answering {
  readonly user: string
  readonly password: string
  readonly nonce: string
}

/** The answer of DIGEST-MD5 (RFC 2831, section 2.1.2) to a challenge, and what a server that knows the password says to it. */
export function answerTo(
  challenge: string,
  { user, password, nonce: own }: Answering,
): { readonly answer: string; readonly expected: string } {
  const { realm = '', nonce } = partsOf(challenge)
  if (nonce === undefined)
    throw new ZooKeeperError(
      'AuthFailed',
      'The server does not offer SASL with DIGEST-MD5: check its JAAS configuration',
    )
  const secret = createHash('md5')
    .update(latinIfPossible(`${user}:${realm}:${password}`))
    .digest()
  const key = md5(Buffer.concat([secret, Buffer.from(`:${nonce}:${own}`)]))
  const proofOf = (what: string): string =>
    md5(`${key}:${nonce}:${FIRST_USE}:${own}:auth:${md5(`${what}:${SERVICE}`)}`)
  const parts = [
    'charset=utf-8',
    `username=${quoted(user)}`,
    `realm=${quoted(realm)}`,
    `nonce=${quoted(nonce)}`,
    `nc=${FIRST_USE}`,
    `cnonce=${quoted(own)}`,
    `digest-uri=${quoted(SERVICE)}`,
    `response=${proofOf('AUTHENTICATE')}`,
    'qop=auth',
  ]
  return { answer: parts.join(','), expected: `rspauth=${proofOf('')}` }
}

function partsOf(challenge: string): Readonly<Record<string, string | undefined>> {
  const parts = challenge.matchAll(/([\w-]+)=(?:"((?:[^"\\]|\\.)*)"|([^,]*))/g)
  return Object.fromEntries(
    [...parts].map(([, name = '', text, word]) => [name, text?.replace(/\\(.)/g, '$1') ?? word]),
  )
}

function quoted(text: string): string {
  return `"${text.replace(/["\\]/g, '\\$&')}"`
}

function md5(what: string | Buffer): string {
  return createHash('md5').update(what).digest('hex')
}

/** Where all letters allow it the hash is that of the shorter code, whatever the charset of the rest. */
function latinIfPossible(text: string): Buffer {
  return Buffer.from(text, /^[\0-\xff]*$/.test(text) ? 'latin1' : 'utf8')
}
