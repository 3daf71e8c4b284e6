import { expect, test } from 'vitest'
import { Holdfast } from '../../../../src/index.ts'
import { freePort } from '../../../support/ports.ts'

test('Holdfast.doctor() connects to an address and returns its report', async () => {
  expect(await Holdfast.doctor('memory:')).toMatchObject({ ok: true, findings: [{ code: 'memory-engine' }] })
})

test.each(['redis', 'postgres', 'zookeeper'])(
  'Holdfast.doctor() reports a %s server that is down, and omits the password from the report',
  async (scheme) => {
    const url = `${scheme}://app:hunter2@127.0.0.1:${await freePort()}`
    const report = await Holdfast.doctor(url, {}, { commandTimeout: 500, unavailableAfter: 500 })
    expect(report).toMatchObject({ ok: false, findings: [{ code: 'unreachable', severity: 'error' }] })
    expect(report.text()).not.toContain('hunter2')
  },
)

test('Holdfast.doctor() rejects a bad address or option', async () => {
  await expect(Holdfast.doctor('zookeeper://127.0.0.1:0')).rejects.toThrow(TypeError)
  await expect(Holdfast.doctor('memory:', { objects: [] })).rejects.toThrow(RangeError)
})
