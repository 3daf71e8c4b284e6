// Apache Curator for the tests that share locks with Java: its jars, and the program that takes the locks. Needs Java 17, which runs a
// single source file without compiling it first, and Maven.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { cached } from './debian.mjs'
import { jarsFromMaven } from './maven.mjs'

const VERSION = '5.7.1'
const JARS = [`org.apache.curator:curator-recipes:${VERSION}`, 'org.slf4j:slf4j-nop:2.0.13']
const PROGRAM = fileURLToPath(new URL('../../interop/curator/CuratorPeer.java', import.meta.url))
/** For a program that runs for seconds. */
const QUICK_START = ['-Xmx192m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-XX:-UsePerfData']

/** What to start Java with. @throws an error of one line if the jars cannot be had */
export function ensureCurator(env = process.env) {
  const folder = cached(`curator-${VERSION}`, env)
  if (!existsSync(join(folder, 'lib', `curator-recipes-${VERSION}.jar`)))
    jarsFromMaven(JARS, folder, `Curator ${VERSION}`)
  return [...QUICK_START, '-cp', join(folder, 'lib', '*'), PROGRAM]
}
