// npm runs this after `npm ci` in a checkout, and before packing: also when the package is installed by git address.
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
    'holdfast: not built, as the development packages are missing. Install them: npm ci --include=dev',
  )
  // Set when npm is about to pack: the package would have no code.
  if (process.env.npm_package_resolved !== undefined) process.exitCode = 1
}
