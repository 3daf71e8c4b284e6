/**
 * OpenTelemetry metrics and spans. Start with {@link observeLocks}.
 * @module holdfast/otel
 */
export { observeLocks, type ObserveOptions } from './observe-locks.ts'
