import { Socket } from 'node:net'
import { inspect } from 'node:util'
import { runInNewContext } from 'node:vm'
import { describe, expect, test } from 'vitest'
import { LeaseLostError, QuorumError, UnavailableError, WaitTimeoutError } from '../../../src/index.ts'

const logged = (value: unknown) => JSON.parse(JSON.stringify(value)) as Record<string, unknown>
const causedBy = (cause: unknown) => new UnavailableError('No answer', 'job', { outcome: 'unknown', cause })
const loggedValue = (value: unknown) => logged(Object.assign(causedBy(undefined), { value }))['value']

test("a lost lease's error has the callback's result, but no way of logging it shows that", () => {
  const error = new LeaseLostError('job', 'stolen', { accessToken: 'hunter2' })
  const ownFields = Object.getOwnPropertyNames(error).map((name) => Reflect.get(error, name) as unknown)
  expect(error.value).toEqual({ accessToken: 'hunter2' })
  expect(inspect(error, { showHidden: true }) + JSON.stringify([error, ownFields])).not.toContain('hunter2')
})

describe('a Holdfast error serialised as JSON', () => {
  test('has its name, code, message and own fields, but no stack', () => {
    const error = new WaitTimeoutError('job', 100, {
      problem: "Lock 'job' is still held",
      holder: { holder: 'a:1', ttlMs: 5 },
    })
    expect(logged(error)).toEqual({
      name: 'WaitTimeoutError',
      code: 'HOLDFAST_WAIT_TIMEOUT',
      message: error.message,
      lock: 'job',
      holder: 'a:1',
      holderTtl: 5,
    })
  })

  test('omits stack traces from the JSON text, although the object that toJSON() returns still has them', () => {
    const error = causedBy(new Error('cannot reach redis://:hunter2@127.0.0.1:1'))
    const json = (error as unknown as { toJSON(): Error & { cause: Error } }).toJSON()
    expect(json).toBeInstanceOf(Error)
    expect(json.stack).toBe(error.stack)
    expect(json.cause.stack).toContain('\n    at ')
    expect(json.cause.stack).not.toContain('hunter2')
    expect(JSON.stringify(json)).not.toContain('stack')
  })

  test('has the cause chain, including the errors of an AggregateError', () => {
    const details = { code: 'ECONNREFUSED', syscall: 'connect', address: '127.0.0.1', port: 1 }
    const all = new AggregateError([Object.assign(new Error('refused'), details), 'late'], 'all failed')
    expect(logged(causedBy(new TypeError('outer', { cause: all })))['cause']).toEqual({
      name: 'TypeError',
      message: 'outer',
      cause: {
        name: 'AggregateError',
        message: 'all failed',
        errors: [{ name: 'Error', message: 'refused', ...details }, 'late'],
      },
    })
  })

  test('has the message of a cause from another realm', () => {
    const cause: unknown = runInNewContext('new RangeError("far")')
    expect(logged(causedBy(cause))['cause']).toEqual({ name: 'RangeError', message: 'far' })
  })

  test("includes a red lock member's error in both `members` and `cause`", () => {
    const member = causedBy(new Error('down'))
    const json = logged(new QuorumError('job', 2, [{ member: 0, outcome: 'error', error: member }]))
    expect(json['members']).toEqual([{ member: 0, outcome: 'error', error: logged(member) }])
    expect(json['cause']).toEqual(logged(member))
  })

  const attached = { command: { args: ['hunter2'] }, options: { password: 'hunter2' }, sql: 'hunter2' }
  test.each<[string, unknown]>([
    ['fields of a cause', Object.assign(new Error('no'), attached)],
    ["a cause's own toJSON", Object.assign(new Error('no'), { toJSON: () => attached })],
    ['a plain object', { password: 'hunter2', ...attached }],
    ['a plain object in an AggregateError', new AggregateError([attached])],
    ['a socket', Object.assign(new Socket(), attached)],
    ['a URL object', new URL('redis://user:hunter2@127.0.0.1')],
    ['a URL in a message', new Error('cannot reach redis://:hunter2@127.0.0.1:1 today')],
    ['a URL parameter', 'postgres://127.0.0.1/db?password=hunter2'],
    ['a parameter of any name', 'prisma+postgres://127.0.0.1/?api_key=hunter2'],
    ['quoted arguments', new Error("ERR unknown command 'HELLO', with args beginning with: '3' 'hunter2'")],
  ])('omits a password in %s', (_, cause) => {
    expect(logged(causedBy(cause))).toHaveProperty('cause')
    expect(JSON.stringify(causedBy(cause))).not.toContain('hunter2')
  })

  // At this length, quadratic time exceeds the test's timeout. Vitest cannot interrupt synchronous code, but `vm` can.
  test.for(['://?', '://:', '/', '?'])('redacts a message with a million times %j', (text, { task }) => {
    const error = causedBy(`${text.repeat(1_000_000)}&password=hunter2`)
    const json = String(runInNewContext('JSON.stringify(error)', { error }, { timeout: task.timeout }))
    expect(json.slice(-20)).toContain('&password=…')
  })

  test('does not redact a lock name that looks like a URL or an email address', () => {
    const error = new LeaseLostError('ann@example.com https://example.com/@ann', 'stolen')
    expect(logged(error)['message']).toBe(error.message)
  })

  test('replaces a circular cause with a marker', () => {
    const cause = new Error('inner')
    const error = causedBy(cause)
    cause.cause = error
    expect(logged(error)['cause']).toEqual({ name: 'Error', message: 'inner', cause: '[Circular]' })
  })

  test('serialises a field that contains a BigInt, a socket, a throwing getter or a cycle', () => {
    const broken = {
      get field(): never {
        throw new Error('no')
      },
    }
    const value: Record<string, unknown> = { id: 7n, at: new Date(0), socket: new Socket(), broken }
    value['self'] = value
    expect(loggedValue(value)).toEqual({
      id: '7',
      at: '1970-01-01T00:00:00.000Z',
      socket: '[Socket]',
      broken: '[Unreadable]',
      self: '[Circular]',
    })
  })

  test('writes a field as JSON.stringify does, using its own toJSON()', () => {
    class Order {
      readonly id = 7
    }
    const user = { password: 'hunter2', toJSON: () => ({ name: 'ann' }) }
    const value = { order: new Order(), user, bytes: Buffer.from('a'), page: new URL('https://example.com/') }
    expect(loggedValue(value)).toEqual(logged(value))
  })

  test('truncates very deep and very wide values', () => {
    let deep = new Error('root')
    for (let i = 0; i < 100; i++) deep = new Error('wrapped', { cause: deep })
    expect(JSON.stringify(causedBy(deep))).toContain('[Truncated]')
    let wide: unknown[] = []
    for (let i = 0; i < 6; i++) wide = new Array<unknown>(10).fill(wide)
    expect(JSON.stringify(loggedValue(wide)).length).toBeLessThan(100_000)
  })

  test("includes the fields of a subclass, or uses the subclass's own toJSON()", () => {
    class WithField extends LeaseLostError {
      readonly tenant = 'a'
    }
    // This must compile without `override`, as it did before errors had a `toJSON`.
    class WithMethod extends LeaseLostError {
      toJSON(): string {
        return 'mine'
      }
    }
    expect(logged(new WithField('job', 'stolen'))).toMatchObject({ tenant: 'a', reason: 'stolen' })
    expect(logged(new WithMethod('job', 'stolen'))).toBe('mine')
  })
})
