import { parseAddressOf } from '../../address/address.js'
import type { RedisAddress } from '../../address/redis.js'
import { checkCertificates } from '../../address/tls-options.js'
import {
  importOutsideJest,
  isMissing,
  undefinedIfMissing,
  undefinedIfStub,
  loadFailure,
} from '../../../util/client-library.js'
import { pause, systemClock } from '../../../util/clock.js'
import { isError } from '../../../util/errors.js'
import { advised } from './shared/advice.js'
import { isRefusal, UnknownToLibrary, type Handshake, type Troubles } from './shared/connect-errors.js'
import { openGlide } from './glide/connect.js'
import { openIoredis } from './ioredis/connect.js'
import { openNodeRedis } from './node-redis/connect.js'
import { withTimeout } from '../../../util/timeouts.js'
import { whyNot } from './diagnose.js'

/** A client that we made ourselves, and how to close it. */
export interface OwnClient {
  readonly client: object
  /** Never rejects. */
  close(): Promise<void>
}

/** A client on its way: it is there when it has answered a PING. */
export interface Opening {
  readonly client: Promise<object>
  /** Undefined: the library's own end says it all. */
  readonly troubles?: Troubles | undefined
  /** Whether it is there or not. Never rejects. */
  close(): Promise<void>
}

const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 1_000

/** Finds a package; undefined: it is not installed. */
export type Find = (name: string) => Promise<unknown>

/** In the order of preference. New ones go last, so that an upgrade does not change which client is used. */
const LIBRARIES: readonly {
  readonly name: keyof typeof PACKAGES
  readonly open: (library: never, to: RedisAddress, handshake: Handshake) => Opening
}[] = [
  { name: 'ioredis', open: openIoredis },
  { name: 'redis', open: openNodeRedis },
  { name: '@valkey/valkey-glide', open: openGlide },
  { name: 'iovalkey', open: openIoredis },
  { name: '@redis/client', open: openNodeRedis },
]

/** Loads each client library, or resolves to undefined. `client-library.ts` says why each is written out like this. */
const PACKAGES = {
  ioredis: async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('ioredis'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('ioredis')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
  redis: async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('redis'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('redis')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
  '@valkey/valkey-glide': async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('@valkey/valkey-glide'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('@valkey/valkey-glide')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
  iovalkey: async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('iovalkey'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('iovalkey')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
  '@redis/client': async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('@redis/client'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('@redis/client')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
} as const

/**
 * Connects with the first client library that is installed and knows such addresses. Resolves after PING. Tries again, if need
 * be, until `limitMs` are over, unless the server refuses who comes.
 * @throws TypeError for an address that is none, and if no library is installed
 */
export async function connectTo(url: string, limitMs: number, find: Find = installed): Promise<OwnClient> {
  const address = parseAddressOf(url, 'redis')
  checkCertificates(address.tls)
  let unable: UnknownToLibrary | undefined
  for (const { name, open } of LIBRARIES) {
    const library = await find(name).catch((error: unknown) => {
      throw loadFailure(name, error)
    })
    if (library === undefined) continue
    try {
      return await whenReady((handshake) => open(library as never, address, handshake), limitMs)
    } catch (error) {
      if (!(error instanceof UnknownToLibrary)) throw await explained(error, address)
      unable ??= error
    }
  }
  if (unable !== undefined) throw unable
  const names = LIBRARIES.map(({ name }) => `'${name}'`).join(', ')
  throw new TypeError(
    `Holdfast.connect() needs one of the packages ${names}, and finds none: install one of them. ` +
      'If this is a bundle, build it where the package is installed, or make the client yourself: new Holdfast(client)',
  )
}

/** What a library says about a connection that it does not get, and why that is. */
async function explained(error: unknown, address: RedisAddress): Promise<Error> {
  const why =
    (await whyNot(address).catch(() => undefined)) ?? advised(isError(error) ? error.message : String(error))
  const code: unknown = isError(error) ? Reflect.get(error, 'code') : undefined
  return Object.assign(new Error(why, { cause: error }), code === undefined ? {} : { code })
}

type Open = (handshake: Handshake) => Opening

/** A failed attempt to connect. */
interface Failure {
  /** The client's last `error` event, which says more than `error`. */
  readonly reported: unknown
  readonly error: unknown
  readonly blamesHandshake: boolean
}

async function whenReady(open: Open, limitMs: number): Promise<OwnClient> {
  const endMs = systemClock.now() + limitMs
  let reason: unknown
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
    const result = await negotiate(open, endMs)
    if ('client' in result) return result
    // If time runs out during an attempt, the previous attempt has the better reason.
    reason = result.reported ?? reason ?? result.error
    if (reason instanceof UnknownToLibrary || isRefusal(reason) || systemClock.now() + pauseMs >= endMs)
      throw reason
    await pause(systemClock, pauseMs, true)
  }
}

/** Connects with the full handshake, or with the minimal one if only that works. */
async function negotiate(open: Open, endMs: number): Promise<OwnClient | Failure> {
  const first = await attempt(open('full'), endMs)
  if ('client' in first || !first.blamesHandshake) return first
  const minimal = await attempt(open('minimal'), endMs)
  if (!('client' in minimal)) return minimal
  // A load balancer also hangs up until its server has started, so the first failure may have been a coincidence.
  const second = await attempt(open('full'), endMs)
  if (!('client' in second)) return minimal
  await minimal.close()
  return second
}

async function attempt(opening: Opening, endMs: number): Promise<OwnClient | Failure> {
  const { client, troubles } = opening
  try {
    const remainingMs = Math.max(Math.ceil(endMs - systemClock.now()), 1)
    const answering = troubles === undefined ? client : Promise.race([client, troubles.refused])
    return { client: await withTimeout(remainingMs, answering, true), close: () => opening.close() }
  } catch (error) {
    const reported = troubles?.last()
    await opening.close()
    return { reported, error, blamesHandshake: troubles?.blamesHandshake(reported ?? error) === true }
  }
}

async function installed(name: string): Promise<unknown> {
  return PACKAGES[name as keyof typeof PACKAGES]().catch((error: unknown) => importOutsideJest(name, error))
}
