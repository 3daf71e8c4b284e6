/** Installs each package with npm, as the manual says. Needs the npm registry for their dependencies. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, inject, onTestFinished, test } from 'vitest'
import { root } from './consumer.ts'
import { run } from './run.ts'

const LOCKING_PROGRAM = `const holdfast = await (await import('holdfast')).connect('memory:')
  console.log(await holdfast.lock('a').using((lease) => lease.held))`

function createFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-install-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

function succeed(command: string, args: readonly string[], cwd: string): string {
  const { status, stdout, stderr } = run(command, args, cwd)
  expect(status, stderr).toBe(0)
  return stdout
}

/** Installs a package into an empty project, and checks that npm has no warning and no other package of ours. */
function install(name: string, ...args: readonly string[]): string {
  const project = createFolder()
  writeFileSync(join(project, 'package.json'), '{ "private": true }')
  const flags = ['--prefer-offline', '--no-audit', '--no-update-notifier', '--loglevel=warn']
  expect(run('npm', ['install', ...args, ...flags], project)).toMatchObject({ status: 0, stderr: '' })
  const lockFile = readFileSync(join(project, 'package-lock.json'), 'utf8')
  expect(lockFile.match(/(?<=node_modules\/)holdfast[\w-]*(?=")/g)).toEqual([name])
  return project
}

test('the library installs from its tarball without a warning', () => {
  const project = install('holdfast', inject('installation').tarball)
  expect(succeed(process.execPath, ['-e', LOCKING_PROGRAM], project)).toBe('true\n')
})

test('the CLI installs from its tarball alone, without a warning', () => {
  const folder = createFolder()
  succeed('npm', ['pack', '-w', 'cli', '--ignore-scripts', '--pack-destination', folder], root)
  const tarballs = readdirSync(folder).map((name) => join(folder, name))
  // A CLI that depended on the library would get it from the registry, so check that first.
  const manifest = succeed('tar', ['-xOf', ...tarballs, 'package/package.json'], folder)
  expect(JSON.parse(manifest)).not.toHaveProperty('dependencies.holdfast')

  const project = install('holdfast-cli', ...tarballs)

  const args = ['run', 'a', '--url', 'sqlite:locks.db', '--', 'echo', 'ran']
  expect(succeed(join(project, 'node_modules/.bin/holdfast'), args, project)).toBe('ran\n')
})

test('the library is built when it installs from a git URL', { timeout: 600_000 }, () => {
  // A repository of its own has the uncommitted changes too.
  const repository = createFolder()
  const git = (...args: readonly string[]) => succeed('git', args, repository)
  git('init')
  git('--work-tree', root, 'add', '--all')
  const settings = ['user.name=test', 'user.email=test@example.com', 'commit.gpgSign=false']
  git(...settings.flatMap((setting) => ['-c', setting]), 'commit', '--quiet', '--message=Test')

  const project = install('holdfast', `git+${pathToFileURL(repository).href}`, '--allow-git=root')

  expect(succeed(process.execPath, ['-e', LOCKING_PROGRAM], project)).toBe('true\n')
})
