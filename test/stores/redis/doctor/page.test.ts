/** docs/doctor.md is true: it lists exactly the codes, options and objects that there are. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { FINDING_CODES } from 'holdfast'
import { resolveDoctorOptions } from '../../../../src/doctor/doctor-options.js'

const page = readFileSync(new URL('../../../../docs/doctor.md', import.meta.url), 'utf8')
const [options = [], findings = []] = page.split('## Findings').map(rowsOf)

/** The cells of all rows that begin with a name. */
function rowsOf(text: string): readonly (readonly string[])[] {
  return [...text.matchAll(/^\| `([\w-]+)` +\| (.*?) +\| (.*?) +\|$/gm)].map(([, ...cells]) => cells)
}

test('every code has a row that says what was found, and no row is about anything else', () => {
  expect(findings.map(([code]) => code).sort()).toEqual(FINDING_CODES)
  for (const [, severity, what] of findings) {
    expect(severity).toMatch(/^(error|warning|note)( or warning)?$/)
    expect(what).toMatch(/\w/)
  }
})

test('the options are those that there are', () => {
  let message = ''
  try {
    resolveDoctorOptions({ nothing: 1 } as object)
  } catch (error) {
    message = String(error)
  }
  expect(options.map(([name]) => name).join(', ')).toBe(/known are (.*)$/.exec(message)?.[1])
})
