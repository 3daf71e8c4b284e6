// Downloads Java libraries and their dependencies with Maven.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

const MAVEN_TIMEOUT_MS = 300_000

/**
 * Downloads `jars` (`group:artifact:version`) and their dependencies into `target`/lib. Throws a one-line
 * error.
 */
export function jarsFromMaven(jars, target, displayName) {
  mkdirSync(dirname(target), { recursive: true })
  const workFolder = mkdtempSync(join(dirname(target), '.maven-'))
  try {
    writeFileSync(join(workFolder, 'pom.xml'), pomFor(jars))
    const mavenGoalArgs = [
      'dependency:copy-dependencies',
      `-DoutputDirectory=${join(workFolder, 'ready', 'lib')}`,
    ]
    const args = ['-B', '-q', '-Dstyle.color=never', '-f', join(workFolder, 'pom.xml'), ...mavenGoalArgs]
    const { status, stdout, error } = spawnSync('mvn', args, { encoding: 'utf8', timeout: MAVEN_TIMEOUT_MS })
    const cause = error?.message ?? stdout.split('\n').find((line) => line.includes('ERROR'))
    if (status !== 0) throw new Error(`no ${displayName} found, and Maven failed (${cause})`)
    rmSync(target, { recursive: true, force: true })
    renameSync(join(workFolder, 'ready'), target)
  } finally {
    rmSync(workFolder, { recursive: true, force: true })
  }
}

function pomFor(jars) {
  const dependencies = jars.map((jar) => {
    const [group, artifact, version] = jar.split(':')
    return `<dependency><groupId>${group}</groupId><artifactId>${artifact}</artifactId><version>${version}</version></dependency>`
  })
  return [
    '<project xmlns="http://maven.apache.org/POM/4.0.0">',
    '<modelVersion>4.0.0</modelVersion>',
    '<groupId>holdfast</groupId><artifactId>jars</artifactId><version>1</version>',
    `<dependencies>${dependencies.join('')}</dependencies>`,
    '</project>',
  ].join('\n')
}
