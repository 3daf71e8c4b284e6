// npm runs this script after `npm ci` in a checkout, before packing, and when installing from a git URL.
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'

function hasCompiler() {
  try {
    const { resolve } = createRequire(import.meta.url)
    return ['typescript/bin/tsc', 'rolldown', '@microsoft/api-extractor'].map(resolve).every(existsSync)
  } catch {
    return false
  }
}

if (hasCompiler()) {
  process.argv.push('--if-stale')
  await import('./build.mjs')
} else if (!existsSync(fileURLToPath(new URL('../../dist', import.meta.url)))) {
  console.error(
    'holdfast: not built, because the development dependencies are missing. Install them: npm ci --include=dev',
  )
  // npm sets `npm_package_resolved` when it is about to pack a tarball. Exit with an error in that case,
  // because the tarball would contain no built code.
  if (process.env.npm_package_resolved !== undefined) process.exitCode = 1
}
