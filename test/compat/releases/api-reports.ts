/** The API reports in this folder. `entry` is the declaration file that the release's compiler emits for `module`. */
export const API_REPORTS = [
  { file: 'c336cac.api.md', commit: 'c336cac', module: 'holdfast', entry: 'index.d.ts' },
  { file: 'c80bc81.api.md', commit: 'c80bc81', module: 'holdfast', entry: 'index.d.ts' },
  { file: 'c80bc81.otel.api.md', commit: 'c80bc81', module: 'holdfast/otel', entry: 'otel/index.d.ts' },
] as const
