/** The figures that `--compare` prints, and when one of them is clearly worse. */

/** Small counts and short waits vary by chance, so their rules have a margin as well as a factor. */
const IS_WORSE = {
  grants: (before, now) => now < 0.8 * before - 3,
  'served, %': (before, now) => now < before - 15,
  'timeouts, %': (before, now) => now > 1.5 * before + 2,
  'p99 wait, ms': (before, now) => now > 1.5 * before + 50,
  'longest wait, ms': (before, now) => now > 1.5 * before + 250,
  'commands a grant': (before, now) => now > 1.2 * before,
  violations: (before, now) => now > before,
} satisfies Record<string, (before: number, now: number) => boolean>

export type Figures = Readonly<Partial<Record<keyof typeof IS_WORSE, number>>>

export const HEADER = formatRow('', Object.keys(IS_WORSE))

/** Formats the figures of both versions side by side, and marks those that have become worse. */
export function compareRow(
  label: string,
  before: Readonly<Partial<Record<string, number>>>,
  now: typeof before,
): { text: string; worseCount: number } {
  const cells = Object.entries(IS_WORSE).map(([name, isWorse]) => {
    const [old, current] = [before[name], now[name]]
    if (old === undefined || current === undefined) return ''
    return `${round(old)} → ${round(current)}${isWorse(old, current) ? ' WORSE' : ''}`
  })
  return { text: formatRow(label, cells), worseCount: cells.filter((cell) => cell.endsWith('WORSE')).length }
}

function round(value: number): number {
  return Number(value.toFixed(value < 20 ? 1 : 0))
}

function formatRow(label: string, cells: readonly string[]): string {
  return `  ${label.padEnd(10)}${cells.map((cell) => cell.padEnd(21)).join('')}`.trimEnd()
}
