/** Workload profiles that expose particular mutants. */
import type { Manners } from './messages.js'

export const USUAL: Manners = { greed: 0.15, haste: 0.2, leased: 0.4, restMs: 60 }
export const GREEDY: Manners = { greed: 0.5, haste: 0, leased: 0.4, restMs: 60 }
export const RENEWING: Manners = { greed: 1, haste: 0, leased: 0, restMs: 60 }
export const BRISK: Manners = { greed: 0, haste: 0, leased: 0.4, restMs: 20 }
export const HASTY: Manners = { greed: 0, haste: 0.8, leased: 0, restMs: 250 }
