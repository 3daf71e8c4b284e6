/**
 * Workload settings for testing mutants, which are deliberately broken copies of the library. Each profile
 * favours the kind of call that triggers certain bugs.
 */
import type { WorkloadProfile } from '../worker/protocol.js'

export const MIXED_PROFILE: WorkloadProfile = {
  longHoldRate: 0.15,
  singleAttemptRate: 0.2,
  fixedLeaseRate: 0.4,
  pauseMs: 60,
}
export const LONG_HOLDS: WorkloadProfile = {
  longHoldRate: 0.5,
  singleAttemptRate: 0,
  fixedLeaseRate: 0.4,
  pauseMs: 60,
}
export const RENEWED_HOLDS: WorkloadProfile = {
  longHoldRate: 1,
  singleAttemptRate: 0,
  fixedLeaseRate: 0,
  pauseMs: 60,
}
export const SHORT_HOLDS: WorkloadProfile = {
  longHoldRate: 0,
  singleAttemptRate: 0,
  fixedLeaseRate: 0.4,
  pauseMs: 20,
}
export const SINGLE_ATTEMPTS: WorkloadProfile = {
  longHoldRate: 0,
  singleAttemptRate: 0.8,
  fixedLeaseRate: 0,
  pauseMs: 250,
}
