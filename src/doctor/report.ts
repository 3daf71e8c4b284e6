import type { Finding, FindingSeverity } from './finding.js'

/** What `holdfast.doctor()` found. It can be written as JSON. */
export interface DoctorReport {
  /** The worst first. */
  readonly findings: readonly Finding[]
  /** No error and no warning. Notes do not count. */
  readonly ok: boolean
  /** The addresses of the examined servers, as the client knows them. Empty on the memory engine. */
  readonly places: readonly string[]
  /** The report as readable text. */
  text(): string
  /** `text()`. */
  toString(): string
}

const RANKS: Readonly<Record<FindingSeverity, number>> = { error: 0, warning: 1, note: 2 }
const LINE_LENGTH = 100

/** Builds the report, worst findings first. */
export function reportOf(places: readonly string[], found: readonly Finding[]): DoctorReport {
  const findings = [...found].sort((one, other) => RANKS[one.severity] - RANKS[other.severity])
  const text = (): string => textOf(places, findings)
  const ok = findings.every(({ severity }) => severity === 'note')
  return Object.freeze({ findings, ok, places, text, toString: text })
}

function textOf(places: readonly string[], findings: readonly Finding[]): string {
  const [first, ...more] = alike(findings).map(paragraph)
  const head = wrapped(
    `${summary(findings)}. Asked: ${places.length === 0 ? 'no server' : places.join(', ')}.`,
    '',
  )
  return first === undefined ? `${head}\n` : [head, first, ...more].join('\n\n') + '\n'
}

function summary(findings: readonly Finding[]): string {
  const counts = (['error', 'warning', 'note'] as const).flatMap((severity) => {
    const count = findings.filter((finding) => finding.severity === severity).length
    return count === 0 ? [] : [`${String(count)} ${severity}${count === 1 ? '' : 's'}`]
  })
  return counts.length === 0 ? 'Nothing was found' : counts.join(', ')
}

/** Merges findings that differ only in their subject. */
function alike(findings: readonly Finding[]): readonly Finding[] {
  const told = new Map<string, Finding>()
  for (const finding of findings) {
    const { subject, ...words } = finding
    const key = JSON.stringify(words)
    const before = told.get(key)
    told.set(key, before === undefined ? finding : { ...before, subject: `${before.subject}, ${subject}` })
  }
  return [...told.values()]
}

function paragraph({ severity, code, subject, what, consequence, remedy }: Finding): string {
  return [
    `${severity.toUpperCase()} ${code} (${subject})`,
    wrapped(what, '  '),
    wrapped(`So: ${consequence}`, '  '),
    wrapped(`Do: ${remedy}`, '  '),
  ].join('\n')
}

function wrapped(text: string, indent: string): string {
  const lines: string[] = []
  let line = indent
  for (const word of text.split(' ')) {
    if (line.trim() !== '' && line.length + 1 + word.length > LINE_LENGTH) {
      lines.push(line)
      line = `${indent}${word}`
    } else line = line.trim() === '' ? `${indent}${word}` : `${line} ${word}`
  }
  return [...lines, line].join('\n')
}
