export function apiReport(declarations: string): string
