export const EXAMPLES: readonly string[]
export function examplesIn(folder: string): readonly string[]
export function needsDatabase(file: string, folder?: string): boolean
export function runExample(
  file: string,
  folder?: string,
): Promise<{ readonly code: number | null; readonly output: string }>
