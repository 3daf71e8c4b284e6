// Benchmarks measure the built package, as users get it, rather than the sources.
export * from '../dist/index.cjs'
