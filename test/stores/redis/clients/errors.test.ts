/**
 * Classifies error messages of client libraries and other server versions. The suites cover errors from a
 * live server.
 */
import '../../../support/require-glide.ts'
import {
  CircuitBreakerError,
  ClosingError,
  ConnectionError,
  RequestError,
  TimeoutError,
} from '@valkey/valkey-glide'
import { describe, expect, it } from 'vitest'
import { AdapterError } from '../../../../src/stores/redis/clients/adapter.ts'
import { translateError } from '../../../../src/stores/redis/errors.ts'
import { lockAcquire } from '../../../../src/stores/redis/scripts.ts'
import { replyCode, toAdapterError, toWaitError } from '../../../../src/stores/redis/clients/errors.ts'
import {
  normalise,
  normaliseGlideReply,
  normaliseStringNumbers,
} from '../../../../src/stores/redis/clients/replies.ts'

const REDIS_6_SCRIPT_PREFIX =
  'ERR Error running script (call to f_6b1bf486c81ceb7edf3c093f4c48582e38c0e791): @user_script:1: '

describe('`toAdapterError`', () => {
  const classify = (message: string, sameConnection = true, cluster = false) =>
    toAdapterError({ error: new Error(message), sameConnection, cluster })

  it("removes the script's location from an error of Valkey 9", () => {
    const message = 'NOREPLICAS Not enough good replicas to write.'
    expect(classify(`${message} script: on @user_script:2.`).message).toBe(message)
  })

  it.each([
    [
      `${REDIS_6_SCRIPT_PREFIX}WRONGTYPE Operation against a key holding the wrong kind of value`,
      'wrong-type',
      'unknown',
    ],
    [
      `${REDIS_6_SCRIPT_PREFIX}OOM command not allowed when used memory > 'maxmemory'.`,
      'unavailable',
      'not-applied',
    ],
    [
      `${REDIS_6_SCRIPT_PREFIX}-READONLY You can't write against a read only replica.`,
      'unavailable',
      'not-applied',
    ],
    [
      `${REDIS_6_SCRIPT_PREFIX}-NOPERM The user executing the script can't run this command or subcommand`,
      'refused',
      'unknown',
    ],
    ['NOAUTH Authentication required.', 'unavailable', 'not-applied'],
    ['WRONGPASS invalid username-password pair or user is disabled.', 'unavailable', 'not-applied'],
    ['CLUSTERDOWN Hash slot not served', 'unavailable', 'not-applied'],
    ['TRYAGAIN Multiple keys request during rehashing of slot', 'unavailable', 'not-applied'],
    ['ERR max number of clients reached', 'unavailable', 'not-applied'],
    ['ERR Connection refused', 'unavailable', 'unknown'],
    ['ERR Connection timed out', 'unavailable', 'unknown'],
    ['upstream failure', 'connection', 'unknown'],
    ["ERR unknown command 'EVALSHA', with args beginning with: ", 'refused', 'not-applied'],
    ["CROSSSLOT Keys in request don't hash to the same slot", 'refused', 'not-applied'],
    ['MOVED 15495 127.0.0.1:7002', 'refused', 'not-applied'],
    ['Connection is closed.', 'connection', 'unknown'],
    ['read ECONNRESET', 'connection', 'unknown'],
    ['write EPIPE', 'connection', 'unknown'],
    ['', 'connection', 'unknown'],
    ['The client is closed', 'closed', 'not-applied'],
    ['The client is offline', 'connection', 'not-applied'],
    ['The queue is full', 'connection', 'not-applied'],
    ["Stream isn't writeable and enableOfflineQueue options is false", 'connection', 'not-applied'],
    [
      'Command cannot be queued during a connection handoff because enableOfflineQueue is false',
      'connection',
      'not-applied',
    ],
    ['Connection in subscriber mode, only subscriber commands may be used', 'refused', 'not-applied'],
  ])('classifies the error reply "%s" as kind %s with outcome %s', (message, kind, outcome) => {
    const error = classify(message)
    expect(error).toMatchObject({ kind, outcome, cause: { message } })
    expect(error.message).not.toBe('')
  })

  it('reports an unknown outcome for an error reply that follows a reconnect', () => {
    expect(classify('READONLY You', false).outcome).toBe('unknown')
    expect(classify('MOVED 1 a:1', false, true)).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
  })

  it('extracts the last reply from the ioredis error "Too many Cluster redirections"', () => {
    const text = 'TRYAGAIN Multiple keys request during rehashing of slot'
    const error = new Error(`Too many Cluster redirections. Last error: ReplyError: ${text}`)
    expect(replyCode(error)).toBe('TRYAGAIN')
    expect(classify(error.message, true, true)).toMatchObject({
      message: text,
      kind: 'unavailable',
      outcome: 'not-applied',
    })
  })

  it.each([
    'Script attempted to access a non local key in a cluster node',
    "Unable to execute command 'pttl' in script because undeclared keys were accessed during rehashing of the slot",
  ])('treats an error from a partly migrated slot as temporary: %s', (text) => {
    const message = `ERR ${text} script: ${'0'.repeat(40)}, on @user_script:7.`
    expect(classify(message, true, true)).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
  })

  it('strips the script location from the message and keeps the full text in `cause`', () => {
    const oom = "OOM command not allowed when used memory > 'maxmemory'."
    for (const text of [
      `${REDIS_6_SCRIPT_PREFIX}${oom}`,
      `${oom} script: 7bdcbe82a54c7929378e6c7c4be72fd3a6a352b0, on @user_script:28.`,
    ])
      expect(classify(text)).toMatchObject({ message: oom, cause: { message: text } })
  })

  it('adds advice to MOVED and subscriber-mode errors', () => {
    expect(classify('MOVED 1 a:1').message).toMatch(/cluster client/)
    const text =
      "ERR Can't execute 'evalsha': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed"
    expect(classify(text).message).toMatch(/subscriber mode/)
  })

  it('recognises error codes only in server replies, not in client errors', () => {
    expect(replyCode(new Error('NOSCRIPT No matching script.'))).toBe('NOSCRIPT')
    expect(replyCode(new Error('Command timed out'))).toBeUndefined()
    expect(replyCode('no error at all')).toBeUndefined()
    expect(replyCode(undefined)).toBeUndefined()
  })
})

describe('`toWaitError`', () => {
  const classify = (error: Error) => toWaitError({ error, sameConnection: false, cluster: false })
  const GLIDE_PREFIX = 'An error was signalled by the server: - '

  it.each([
    'UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)',
    'ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is …',
    'ERR something of later',
  ])('treats "%s" as temporary', (message) => {
    expect(classify(new Error(message))).toMatchObject({ kind: 'unavailable', message, cause: { message } })
  })

  it.each([
    "NOPERM this user has no permissions to run the 'wait' command",
    "ERR unknown command 'WAIT', with args beginning with: '1' '1000' ",
    "ERR unsupported command 'WAIT'",
    'ERR unknown command `WAIT`, with args beginning with: `1`, `1000`, ',
  ])('treats "%s" as a permanent refusal of WAIT', (message) => {
    expect(classify(new Error(message))).toMatchObject({ kind: 'refused', message, cause: { message } })
  })

  it('classifies WAIT errors correctly when valkey-glide has reworded them', () => {
    const typeOf = (message: string) => classify(new RequestError(message)).kind
    expect(typeOf('UNBLOCKED: force unblock from blocking operation')).toBe('unavailable')
    expect(typeOf(`${GLIDE_PREFIX}ResponseError: WAIT cannot be used with replica instances.`)).toBe(
      'unavailable',
    )
    expect(typeOf(`${GLIDE_PREFIX}ResponseError: unknown command 'WAIT'`)).toBe('refused')
    expect(typeOf(`${GLIDE_PREFIX}PermissionDenied: this user has no permissions`)).toBe('refused')
  })

  it('leaves connection errors classified as `connection` or `closed`', () => {
    expect(classify(new Error('read ECONNRESET')).kind).toBe('connection')
    expect(classify(new Error('The client is closed')).kind).toBe('closed')
  })
})

describe('`toAdapterError` with valkey-glide errors', () => {
  const classify = (error: Error) => toAdapterError({ error, sameConnection: true, cluster: false })
  const GLIDE_PREFIX = 'An error was signalled by the server: - '

  it.each([
    [`${GLIDE_PREFIX}NoScriptError: No matching script. Please use EVAL.`, 'NOSCRIPT', 'refused'],
    [`${GLIDE_PREFIX}BusyLoadingError: Redis is loading the dataset in memory`, 'LOADING', 'unavailable'],
    [`${GLIDE_PREFIX}ReadOnly: You can't write against a read only replica.`, 'READONLY', 'unavailable'],
    [`${GLIDE_PREFIX}MasterDown: Link with MASTER is down`, 'MASTERDOWN', 'unavailable'],
    [`${GLIDE_PREFIX}ClusterDown: Hash slot not served`, 'CLUSTERDOWN', 'unavailable'],
    [`${GLIDE_PREFIX}TryAgain: Multiple keys request during rehashing of slot`, 'TRYAGAIN', 'unavailable'],
    [`${GLIDE_PREFIX}CrossSlot: Keys in request don't hash to the same slot`, 'CROSSSLOT', 'refused'],
    [`${GLIDE_PREFIX}Moved: 15495 127.0.0.1:7002`, 'MOVED', 'refused'],
    [
      `${GLIDE_PREFIX}PermissionDenied: this user has no permissions to run the 'eval' command`,
      'NOPERM',
      'refused',
    ],
    [`${GLIDE_PREFIX}ResponseError: max number of clients reached`, 'ERR', 'unavailable'],
    [`${GLIDE_PREFIX}SomethingNew: of later`, 'ERR', 'refused'],
    ["OOM: command not allowed when used memory > 'maxmemory'.", 'OOM', 'unavailable'],
    ['WRONGTYPE: Operation against a key holding the wrong kind of value', 'WRONGTYPE', 'wrong-type'],
  ])('classifies the error reply "%s" as code %s and kind %s', (message, code, kind) => {
    const error = new RequestError(message)
    expect(replyCode(error)).toBe(code)
    expect(classify(error)).toMatchObject({ kind, outcome: 'not-applied', cause: error })
    expect(classify(error).message).toMatch(new RegExp(`^${code} `))
    // This wording is recognised only in valkey-glide's own error class.
    expect(replyCode(new Error(message))).toBeUndefined()
  })

  it.each<readonly [error: Error, kind: string, outcome: string]>([
    [new TimeoutError('timed out'), 'connection', 'unknown'],
    [new ConnectionError('Received connection error `broken pipe`.'), 'connection', 'unknown'],
    [new ClosingError(''), 'connection', 'unknown'],
    [
      new ClosingError('Unable to execute requests; the client is closed. Please create a new client.'),
      'closed',
      'not-applied',
    ],
    [new RequestError('Reached maximum inflight requests- ClientError'), 'connection', 'not-applied'],
    [
      new RequestError('write commands are not allowed in read-only mode- ReadOnly'),
      'refused',
      'not-applied',
    ],
    [
      new CircuitBreakerError('Client circuit breaker is open - core unhealthy- CircuitBreakerOpen'),
      'connection',
      'not-applied',
    ],
  ])('classifies the client error "%s" as kind %s with outcome %s', (error, kind, outcome) => {
    expect(replyCode(error)).toBeUndefined()
    expect(classify(error)).toMatchObject({ kind, outcome, cause: error })
  })
})

describe('reply normalisation', () => {
  it('converts maps, sets, buffers, booleans and bigints to RESP2 form', () => {
    const map = new Map<string, unknown>([
      ['a', 1n],
      ['b', [true, false]],
    ])
    expect(normalise(map)).toEqual(['a', 1, 'b', [1, 0]])
    expect(normalise({ a: Buffer.from('ü'), b: undefined })).toEqual(['a', 'ü', 'b', null])
    expect(normalise(new Set(['m', new String('n')]))).toEqual(['m', 'n'])
    expect(normalise([1, '2', null, [Buffer.from('3'), 4n]])).toEqual([1, '2', null, ['3', 4]])
    expect(() => normalise([new Error('ERR in a list')])).toThrow('ERR in a list')
    expect(() => normalise([Symbol('odd')])).toThrow(TypeError)
  })

  it('with `stringNumbers`, reads strings as integers and buffers as strings', () => {
    expect(normaliseStringNumbers(['1', Buffer.from('1'), null, ['-2', Buffer.from('')]])).toEqual([
      1,
      '1',
      null,
      [-2, ''],
    ])
  })

  it('flattens valkey-glide key/value records at any depth', () => {
    const map = [{ key: Buffer.from('a'), value: [{ key: 'b', value: 1n }] }]
    expect(normaliseGlideReply(map)).toEqual(['a', ['b', 1]])
    expect(normaliseGlideReply([map, [], 'c'])).toEqual([['a', ['b', 1]], [], 'c'])
    expect(normaliseGlideReply(Buffer.from('d'))).toBe('d')
  })
})

it('names the keys for the ACL error of Redis 8 and Valkey', () => {
  const call = { script: lockAcquire.script, keys: ['a', 'b'], args: [] }
  const error = new AdapterError('NOPERM No permissions to access a key', {
    kind: 'refused',
    outcome: 'not-applied',
    call,
  })
  expect(() => translateError(error)).toThrow('ACL rules must allow a, b')
})
