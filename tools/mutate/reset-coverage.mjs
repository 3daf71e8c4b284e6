// Test files share a worker, so each would otherwise report the coverage of all earlier files again.
const coverage = globalThis.__stryker__?.mutantCoverage
if (coverage !== undefined) coverage.perTest = {}
