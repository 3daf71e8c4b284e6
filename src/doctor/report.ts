import type { Finding, FindingSeverity } from './finding.ts'

/**
 * The result of `holdfast.doctor()`. It can be serialised as JSON.
 * @category Inspect and monitor
 */
export interface DoctorReport {
  /** All findings, most severe first. */
  readonly findings: readonly Finding[]
  /** Whether the report has no errors and no warnings. Notes are ignored. */
  readonly ok: boolean
  /** The addresses of the examined servers, as the client knows them. Empty on the memory engine. */
  readonly places: readonly string[]
  /** Formats the report as human-readable text. */
  text(): string
  /** Returns the same string as {@link DoctorReport.text}. */
  toString(): string
}

const SEVERITY_ORDER: Readonly<Record<FindingSeverity, number>> = { error: 0, warning: 1, note: 2 }
const MAX_LINE_LENGTH = 100

/** Builds a report, with the most severe findings first. */
export function createReport(
  serverAddresses: readonly string[],
  unsortedFindings: readonly Finding[],
): DoctorReport {
  const findings = [...unsortedFindings].sort(
    (a, b) => SEVERITY_ORDER[a.severity] - SEVERITY_ORDER[b.severity],
  )
  const text = (): string => formatReport(serverAddresses, findings)
  const ok = findings.every(({ severity }) => severity === 'note')
  return Object.freeze({ findings, ok, places: serverAddresses, text, toString: text })
}

function formatReport(addresses: readonly string[], findings: readonly Finding[]): string {
  const heading = wrap(
    `${formatCounts(findings)}. Checked: ${addresses.length === 0 ? 'no server' : addresses.join(', ')}.`,
    '',
  )
  return [heading, ...mergeBySubject(findings).map(formatFinding)].join('\n\n') + '\n'
}

function formatCounts(findings: readonly Finding[]): string {
  const countTexts = (['error', 'warning', 'note'] as const).flatMap((severity) => {
    const count = findings.filter((finding) => finding.severity === severity).length
    return count === 0 ? [] : [`${String(count)} ${severity}${count === 1 ? '' : 's'}`]
  })
  return countTexts.length === 0 ? 'No findings' : countTexts.join(', ')
}

/**
 * Merges findings that have the same text but different subjects, such as two servers with the same problem.
 */
function mergeBySubject(findings: readonly Finding[]): readonly Finding[] {
  const findingsByDetails = new Map<string, Finding>()
  for (const finding of findings) {
    const { subject, ...details } = finding
    const key = JSON.stringify(details)
    const existingFinding = findingsByDetails.get(key)
    findingsByDetails.set(
      key,
      existingFinding === undefined
        ? finding
        : { ...existingFinding, subject: `${existingFinding.subject}, ${subject}` },
    )
  }
  return [...findingsByDetails.values()]
}

function formatFinding({ severity, code, subject, what, consequence, remedy }: Finding): string {
  return [
    `${severity.toUpperCase()} ${code} (${subject})`,
    wrap(what, '  '),
    wrap(`Impact: ${consequence}`, '  '),
    wrap(`Fix: ${remedy}`, '  '),
  ].join('\n')
}

function wrap(text: string, indent: string): string {
  const lines: string[] = []
  let line = indent
  for (const word of text.split(' ')) {
    if (line.trim() !== '' && line.length + 1 + word.length > MAX_LINE_LENGTH) {
      lines.push(line)
      line = `${indent}${word}`
    } else line = line.trim() === '' ? `${indent}${word}` : `${line} ${word}`
  }
  return [...lines, line].join('\n')
}
