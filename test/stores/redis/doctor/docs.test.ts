/** The doctor's pages list exactly the finding codes and options that exist. */
import { expect, test } from 'vitest'
import { FINDING_CODES } from 'holdfast'
import { resolveDoctorOptions } from '../../../../src/doctor/doctor-options.ts'
import { readPage } from '../../../support/manual.ts'

test('docs/design/doctor.md lists exactly the finding codes, each with a severity and a description', () => {
  const findings = readPage('docs/design/doctor.md').rows()
  expect(findings.map(([code]) => code?.slice(1, -1)).sort()).toEqual(FINDING_CODES)
  for (const [, severity, what] of findings) {
    expect(severity).toMatch(/^(error|warning|note)( or warning)?$/)
    expect(what).toMatch(/\w/)
  }
})

test('docs/reference/doctor.md lists exactly the options that doctor() accepts', () => {
  let message = ''
  try {
    resolveDoctorOptions({ nothing: 1 } as object)
  } catch (error) {
    message = String(error)
  }
  const options = readPage('docs/reference/doctor.md').rows()
  expect(options.map(([name]) => name?.slice(1, -1)).join(', ')).toBe(/known are (.*)$/.exec(message)?.[1])
})
