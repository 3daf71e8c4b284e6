export function layerOf(file: string): string | undefined
export function mayImport(from: string, to: string, typeOnly: boolean): boolean
