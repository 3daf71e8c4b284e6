/** The doctor's pages list exactly the finding codes and options that exist. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { FINDING_CODES } from 'holdfast'
import { resolveDoctorOptions } from '../../../../src/doctor/doctor-options.js'

const [options = [], findings = []] = ['doctor.md', 'design/doctor.md'].map((page) =>
  rowsOf(readFileSync(new URL(`../../../../docs/${page}`, import.meta.url), 'utf8')),
)

/** Returns the cells of each table row that starts with a name in backticks. */
function rowsOf(text: string): readonly (readonly string[])[] {
  return [...text.matchAll(/^\| `([\w-]+)` +\| (.*?) +\| (.*?) +\|$/gm)].map(([, ...cells]) => cells)
}

test('docs/design/doctor.md lists exactly the finding codes, each with a severity and a description', () => {
  expect(findings.map(([code]) => code).sort()).toEqual(FINDING_CODES)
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
  expect(options.map(([name]) => name).join(', ')).toBe(/known are (.*)$/.exec(message)?.[1])
})
