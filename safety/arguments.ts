/** What the safety run is asked to do. */
import { parseArgs } from 'node:util'
import { MUTANTS } from './mutants.js'
import { ACKS, type Acks } from './acks.js'
import { CLIENTS, OWN_CLIENT, SQL_CLIENTS, type ClientName } from './messages.js'
import { SHAPES, type ShapeName } from './shape.js'
import { KINDS, type Kind } from './things.js'

export interface RunOptions {
  readonly short: boolean
  /** Where the locks live, one after the other. */
  readonly shapes: readonly ShapeName[]
  /** How long faults are made in each shape; undefined in the short form: each fault once. */
  readonly seconds: number | undefined
  readonly seed: string
  /** So many shapes are tried side by side. */
  readonly atOnce: number
  /** Undefined: as many as the shape has by itself. */
  readonly workers: number | undefined
  readonly objects: readonly Kind[]
  /** What grants wait for in shapes with replicas, one after the other. */
  readonly acks: readonly Acks[]
  readonly client: ClientName | undefined
  /** Only faults whose names have one of these words in them; none: all. */
  readonly faults: readonly string[]
  readonly mutant: string | undefined
  /** Where to write the page with the results. */
  readonly report: string | undefined
  /** Where to write the figures of each object. */
  readonly figures: string | undefined
  /** A folder in which to keep the history of each deployment. */
  readonly histories: string | undefined
}

const USUAL_SECONDS = 300
const SHORT_SHAPES: readonly ShapeName[] = ['single', 'replicas']
const USUAL_ACKS: readonly Acks[] = ['all', 'any']
const SHORT_ACKS: readonly Acks[] = ['any']
const SHORT_SEED = 'holdfast'
const ALL_CLIENTS = [...CLIENTS, ...SQL_CLIENTS, OWN_CLIENT] as const

export const HELP = `usage: npm run test:safety -- [options]
  --short              each fault of a single server, and of replicas with the default options, once (but for those
                       that take long), and a few locks that are broken on purpose: some three minutes and a half;
                       with --shape postgres, postgres-standby, mariadb or zookeeper that one alone, in a minute or two
  --shape NAME         only this one of ${SHAPES.join(', ')}; may be given more than once
  --seconds N          how long faults are made in each shape, with each of --acks (${String(USUAL_SECONDS)})
  --at-once N          so many of these, or broken locks, side by side, which takes as much less time, and a larger machine (1)
  --seed S             what chance begins with; the same seed draws the same faults and plans (drawn, and printed)
  --workers N          worker processes (5, and 3 on databases and ZooKeeper)
  --object NAME        only this one of ${KINDS.join(', ')}
  --client NAME        only this one of ${ALL_CLIENTS.join(', ')} (all of a shape's in turn;
                       valkey-glide not where servers tell clients addresses: sentinel, cluster;
                       own: that of the library, on zookeeper)
  --acks ${ACKS.join('|')}     how many replicas a grant needs: all that are connected; as by default, one if there is any;
                       or so many, connected or not; may be given more than once (all and any, each shape with both)
  --fault WORDS        only faults with these words in their names; may be given more than once
  --mutant NAME        only this lock that is broken on purpose, which must be found:
                       ${MUTANTS.map(({ name }) => name).join(', ')};
                       none: only the locks as they are
  --report FILE        writes the results as a page in Markdown
  --figures FILE       the same with every overlap, and the figures of every object under every fault: some 3,000 lines
  --histories FOLDER   keeps what every process recorded, in a subfolder for each deployment`

/** Undefined: the help is asked for. @throws TypeError with one line that says what is wrong */
export function parseArguments(args: readonly string[]): RunOptions | undefined {
  const { values } = parseArgs({
    args: [...args],
    options: {
      help: { type: 'boolean', short: 'h' },
      short: { type: 'boolean' },
      shape: { type: 'string', multiple: true },
      seconds: { type: 'string' },
      'at-once': { type: 'string' },
      seed: { type: 'string' },
      workers: { type: 'string' },
      object: { type: 'string' },
      client: { type: 'string' },
      acks: { type: 'string', multiple: true },
      fault: { type: 'string', multiple: true },
      mutant: { type: 'string' },
      report: { type: 'string' },
      figures: { type: 'string' },
      histories: { type: 'string' },
    },
  })
  if (values.help === true) return undefined
  const short = values.short === true
  const object = oneOf('object', values.object, KINDS)
  const shapes = values.shape?.flatMap((shape) => oneOf('shape', shape, SHAPES) ?? [])
  return {
    short,
    shapes: shapes ?? (short ? SHORT_SHAPES : SHAPES),
    seconds: count('seconds', values.seconds, 1) ?? (short ? undefined : USUAL_SECONDS),
    atOnce: count('at-once', values['at-once'], 1) ?? 1,
    seed: values.seed ?? (short ? SHORT_SEED : String(Math.floor(Math.random() * 2 ** 32))),
    workers: count('workers', values.workers, 2),
    objects: object === undefined ? KINDS : [object],
    client: oneOf('client', values.client, ALL_CLIENTS),
    acks: values.acks?.flatMap(acksIn) ?? (short ? SHORT_ACKS : USUAL_ACKS),
    faults: values.fault ?? [],
    report: values.report,
    figures: values.figures,
    histories: values.histories,
    mutant: oneOf('mutant', values.mutant, [...MUTANTS.map(({ name }) => name), 'none']),
  }
}

function acksIn(word: string): readonly Acks[] {
  const name = oneOf('acks', word, ACKS.map(String))
  return ACKS.filter((one) => String(one) === name)
}

function count(option: string, value: string | undefined, least: number): number | undefined {
  if (value === undefined) return undefined
  const number = Number(value)
  if (Number.isInteger(number) && number >= least) return number
  throw new TypeError(`--${option} must be a whole number, at least ${String(least)}, but is '${value}'`)
}

function oneOf<T extends string>(
  option: string,
  value: string | undefined,
  allowed: readonly T[],
): T | undefined {
  if (value === undefined) return undefined
  const found = allowed.find((name) => name === value)
  if (found !== undefined) return found
  throw new TypeError(`--${option} must be one of ${allowed.join(', ')}, but is '${value}'`)
}
