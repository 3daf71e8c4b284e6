export const RELEASES: readonly string[]
export const RELEASE: string
export const RELEASE_FOLDER: string
export function ensureRelease(commit?: string): string
