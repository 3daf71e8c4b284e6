/** Global setup: packs the package, and installs it offline into an empty project, once for all test files. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestProject } from 'vitest/node'
import { run } from './run.ts'

declare module 'vitest' {
  interface ProvidedContext {
    /** The tarball, the paths in it, and the node_modules folder of the project that installed it. */
    installation: { readonly tarball: string; readonly files: readonly string[]; readonly modules: string }
  }
}

function npm(args: readonly string[], cwd: string): string {
  const { status, stdout, stderr } = run('npm', args, cwd)
  if (status !== 0) throw new Error(`${stdout}\n${stderr}`)
  return stdout
}

export default function pack(project: TestProject): () => void {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-installed-'))
  const report = npm(
    ['pack', '--ignore-scripts', '--json', '--pack-destination', folder],
    project.config.root,
  )
  // npm 11 prints an array, and npm 12 an object.
  const [{ filename, files }] = Object.values(JSON.parse(report) as object) as [
    { filename: string; files: { path: string }[] },
  ]
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'consumer', private: true }))
  // A link to this repository's ioredis satisfies the dependency without the registry.
  const ioredis = join(project.config.root, 'node_modules/ioredis')
  npm(
    ['install', `./${filename}`, ioredis, '--offline', '--ignore-scripts', '--no-audit', '--no-fund'],
    folder,
  )
  project.provide('installation', {
    tarball: join(folder, filename),
    files: files.map(({ path }) => path),
    modules: join(folder, 'node_modules'),
  })
  return () => {
    rmSync(folder, { recursive: true, force: true })
  }
}
