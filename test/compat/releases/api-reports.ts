/** The API reports in this folder. `entry` is the declaration file that the release's compiler emits for `module`. */
export const API_REPORTS = [
  { file: 'c336cac.api.md', commit: 'c336cac', module: 'holdfast', entry: 'index.d.ts' },
  { file: 'c80bc81.api.md', commit: 'c80bc81', module: 'holdfast', entry: 'index.d.ts' },
  { file: 'c80bc81.otel.api.md', commit: 'c80bc81', module: 'holdfast/otel', entry: 'otel/index.d.ts' },
  { file: '6cf754c3.api.md', commit: '6cf754c3', module: 'holdfast', entry: 'index.d.ts' },
  { file: 'e1316e93.api.md', commit: 'e1316e93', module: 'holdfast', entry: 'index.d.ts' },
] as const

/**
 * The interfaces of each release that a program cannot implement as it did then. `HoldfastEvents` only maps
 * channel names to types, and has no values. The events and statistics of c336cac contradict c80bc81, whose
 * programs read more fields from them without a check for undefined.
 */
export const UNIMPLEMENTED = {
  c336cac: /^HoldfastEvents$|^HoldfastStats$|Event$/,
  c80bc81: /^HoldfastEvents$/,
  '6cf754c3': /^HoldfastEvents$/,
  e1316e93: /^HoldfastEvents$/,
} as const
