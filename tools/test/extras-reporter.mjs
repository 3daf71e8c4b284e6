// Installs the servers and the packages of tools/extras that the selected tests need. It is a vitest reporter, because
// a reporter learns which files the arguments select before any of them is loaded.
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { ensureExtras } from '../dependencies.mjs'
import { ensureDatabase } from '../servers/databases.mjs'
import { ensureZookeeper, ZOOKEEPER_VERSIONS } from '../servers/zookeeper.mjs'
import { SQL_SERVERS } from './provide.mjs'

const WITHOUT_EXTRAS = /^test[\\/](unit|contract)[\\/]/

export default class ExtrasReporter {
  /** @param {readonly import('vitest/node').TestSpecification[]} files */
  async onTestRunStart(files) {
    if (files.every(({ moduleId }) => WITHOUT_EXTRAS.test(relative('.', moduleId)))) return
    if (!ensureExtras()) throw new Error('the selected tests need the packages of tools/extras')
    await ensureServers(files)
  }
}

/** @param {readonly import('vitest/node').TestSpecification[]} files */
async function ensureServers(files) {
  const filesOf = (name) => files.filter(({ project }) => project.name === name)
  // If a download fails, only the tests on that server fail.
  const report = (error) => console.error(`holdfast: ${error.message}`)
  for (const { project, needs } of [...SQL_SERVERS, { project: 'pgpool', needs: ['postgres', 'pgpool'] }])
    if (filesOf(project).length > 0) for (const name of needs) await ensureDatabase(name).catch(report)
  if (filesOf('zookeeper').length > 0) await ensureZookeeper().catch(report)
  if (
    filesOf('zookeeper').some(({ moduleId }) =>
      /3\.9|3\.10|ZOOKEEPER_VERSIONS/.test(readFileSync(moduleId, 'utf8')),
    )
  )
    for (const version of ZOOKEEPER_VERSIONS) await ensureZookeeper(version).catch(report)
}
