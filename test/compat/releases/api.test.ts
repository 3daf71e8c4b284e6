/** Checks that the current declarations are backward compatible with the API report of each release. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, test } from 'vitest'
import { compileErrors } from '../../e2e/package/compiler.js'
import { ENTRY_POINTS, writeApiReports } from './api-reports.js'
import { generateApiUses } from './api-uses.js'

const root = join(import.meta.dirname, '../../..')
const OPTIONS = { module: 'nodenext', moduleResolution: 'nodenext' }

let folder: string

beforeAll(() => {
  // Within the project, so that Node's types are found, and `holdfast` resolves through its own `exports`.
  mkdirSync(join(root, '.cache'), { recursive: true })
  folder = mkdtempSync(join(root, '.cache', 'api-'))
})
afterAll(() => {
  rmSync(folder, { recursive: true, force: true })
})

/** Compiles the programs and returns the errors by program name, each with the offending line. */
function errorsByProgram(programs: Readonly<Record<string, string>>): Readonly<Record<string, string[]>> {
  for (const [name, text] of Object.entries(programs)) writeFileSync(join(folder, `${name}.ts`), text)
  const files = Object.keys(programs).map((name) => `${name}.ts`)
  const all = compileErrors(folder, files, OPTIONS).map((error) => {
    const [, file = '', line = ''] = /([^/]+)\.ts:(\d+):/.exec(error) ?? []
    return { file, text: `${error}\n    in ${String(programs[file]?.split('\n')[Number(line) - 1])}` }
  })
  const about = (name: string): string[] => all.filter(({ file }) => file === name).map(({ text }) => text)
  expect(all.filter(({ file }) => !(file in programs))).toEqual([])
  return Object.fromEntries(Object.keys(programs).map((name) => [name, about(name)]))
}

/**
 * The interfaces that a program cannot implement as it did in a release. `HoldfastEvents` only maps channel names to
 * types, and has no values. The events and statistics of c336cac contradict c80bc81, whose programs read more fields
 * from them without a check for undefined.
 */
function unimplementedIn(commit: string): RegExp {
  return commit === 'c336cac' ? /^HoldfastEvents$|^HoldfastStats$|Event$/ : /^HoldfastEvents$/
}

describe('the current declarations', () => {
  let found: Readonly<Record<string, string[]>>
  // One compilation for all reports, because most of its time goes to the declarations that they share.
  beforeAll(() => {
    writeApiReports(folder)
    const programs = ENTRY_POINTS.map(({ name, module, commit }) => {
      const report = readFileSync(join(folder, `${name}.api.md`), 'utf8')
      return [name, generateApiUses(report, module, unimplementedIn(commit))] as const
    })
    found = errorsByProgram(Object.fromEntries(programs))
  }, 300_000)

  test.each(ENTRY_POINTS)('of $module still provide the API of $commit', ({ name }) => {
    expect(found[name]).toEqual([])
  })
})

test('wrappers and mocks of createHoldfast compile, whether or not they know of addresses', () => {
  const wrappers = `import { createHoldfast } from 'holdfast'
    type Create = typeof createHoldfast
    export const wrappers: Create[] = [
      (...args) => createHoldfast(...args),
      (...args: Parameters<Create>) => createHoldfast(...args),
      (client, options) => createHoldfast(client, { ...options }),
      (client: object) => createHoldfast(client),
      (client: object | string) => createHoldfast(client),
    ]
    export const clientOf = (args: Parameters<Create>): object => args[0]
    export const fromAddress: (address: string) => unknown = createHoldfast`
  expect(errorsByProgram({ wrappers })).toEqual({ wrappers: [] })
})

interface Change {
  readonly title: string
  readonly then: string
  readonly now: string
  /** The expected compiler error. Omitted for compatible changes. */
  readonly error?: RegExp
}

const OPTION = 'interface Options { a?: number | undefined; b?: string | undefined }'
const TAKES = 'function take(options?: Options): void'
const STRING_UNION = "readonly why: 'late' | 'lost'"

const NARROWER: readonly Change[] = [
  {
    title: 'an export is removed',
    then: 'function a(): void',
    now: 'function b(): void',
    error: /member 'a'/,
  },
  {
    title: 'a type is removed',
    then: 'interface Given { a: 1 }; function give(): Given',
    now: 'function give(): { a: 1 }',
    error: /member.*'Given'/,
  },
  {
    title: 'a method is removed',
    then: 'class Given { a(): void; b(): void }',
    now: 'class Given { a(): void }',
    error: /'b' does not exist/,
  },
  {
    title: 'a parameter type is narrowed',
    then: 'class Given { a(b: string | number): void }',
    now: 'class Given { a(b: string): void }',
    error: /'string \| number'/,
  },
  {
    title: 'an optional parameter becomes required',
    then: 'function a(b?: number): void',
    now: 'function a(b: number | undefined): void',
    error: /Expected 1 arguments/,
  },
  {
    title: 'a return type becomes nullable',
    then: 'function a(): Promise<string>',
    now: 'function a(): Promise<string | null>',
    error: /'null'/,
  },
  {
    title: 'an overload is removed',
    then: 'class Given { a(b: string): void; a(b: number): void }',
    now: 'class Given { a(b: string): void }',
    error: /'number'/,
  },
  {
    title: 'the return type of one overload gains undefined',
    then: 'class Given { a<T>(b: () => T): T; a<T>(c: number, b: () => T): T }',
    now: 'class Given { a<T>(b: () => T): T; a<T>(c: number, b: () => T): T | undefined }',
    error: /'T \| undefined'/,
  },
  {
    title: 'a property becomes optional',
    then: 'class Given { readonly a: string }',
    now: 'class Given { readonly a?: string }',
    error: /undefined/,
  },
  {
    title: 'a property becomes read-only',
    then: 'class Given { a: number }',
    now: 'class Given { readonly a: number }',
    error: /read-only/,
  },
  {
    title: 'a member of a string union is removed',
    then: `class Given { ${STRING_UNION} }`,
    now: "class Given { readonly why: 'late' | 'gone' }",
    error: /"lost"/,
  },
  {
    title: 'the discriminant of a class changes',
    then: 'class Given { readonly code = "A" }',
    now: 'class Given { readonly code = "B" }',
    error: /"A"/,
  },
  {
    title: 'a class loses its base class',
    then: 'class Given extends Error { a: 1 }',
    now: 'class Given { a: 1 }',
    error: /'Error'/,
  },
  {
    title: 'an option is removed',
    then: `${OPTION}; ${TAKES}`,
    now: `interface Options { a?: number | undefined }; ${TAKES}`,
    error: /'b' does not exist/,
  },
  {
    title: "an option's type is narrowed",
    then: `${OPTION}; ${TAKES}`,
    now: `interface Options { a?: 1 | undefined; b?: string | undefined }; ${TAKES}`,
    error: /'number \| undefined'/,
  },
  {
    title: 'a required option is added',
    then: `${OPTION}; ${TAKES}`,
    now: `interface Options { a?: number | undefined; b?: string | undefined; c: number }; ${TAKES}`,
    error: /'c' is missing/,
  },
  {
    title: 'an interface that Holdfast returns gains a required method',
    then: 'interface Given { a(): void }; function give(): Given',
    now: 'interface Given { a(): void; b(): void }; function give(): Given',
    error: /'b' is missing/,
  },
  {
    title: 'a method of AddedMethods is removed',
    then: 'interface Given extends AddedMethods<{ b(): void }> { a: 1 }',
    now: 'interface Given { a: 1 }',
    error: /Property 'b' does not exist/,
  },
  {
    title: 'a method of AddedMethods becomes required',
    then: 'interface Given extends AddedMethods<{ b(): void }> { a: 1 }',
    now: 'interface Given { a: 1; b(): void }',
    error: /'b' is missing/,
  },
  {
    title: 'an interface inherits a new required field',
    then: 'interface Base { a: 1 }; interface Given extends Base { b: 1 }',
    now: 'interface Base { a: 1 }; interface More { c: 1 }; interface Given extends Base, More { b: 1 }',
    error: /'c' is missing/,
  },
  {
    title: 'a user-implemented method receives a wider argument type',
    then: 'interface Clock { wait(ms: number): void }; function take(clock: Clock): void',
    now: 'interface Clock { wait(ms: number | string): void }; function take(clock: Clock): void',
    error: /'string'/,
  },
]

const WIDER: readonly Change[] = [
  { title: 'an export', then: 'function a(): void', now: 'function a(): void; function b(): void' },
  {
    title: 'a member of a class that Holdfast both returns and accepts',
    then: 'class Given { a(): void; b(other: Given): void }',
    now: 'class Given { a(): void; b(other: Given): void; c(): void }',
  },
  {
    title: 'an optional field of a result',
    then: 'interface Given { a: 1 }; function give(): Given',
    now: 'interface Given { a: 1; b?: 1 }; function give(): Given',
  },
  {
    title: 'an option, or a value of an option',
    then: `${OPTION}; ${TAKES}`,
    now: `interface Options { a?: number | string | undefined; b?: string | undefined; c?: 1 }; ${TAKES}`,
  },
  {
    title: 'an optional parameter or an overload',
    then: 'class Given { a(b: string): void }',
    now: 'class Given { a(b: string, c?: number): void; a(d: () => void): void }',
  },
  {
    title: 'a member of a string union or tuple',
    then: `class Given { ${STRING_UNION} }; const CODES: readonly ["a", "b"]`,
    now: 'class Given { readonly why: "late" | "lost" | "gone" }; const CODES: readonly ["a", "c", "b"]',
  },
  {
    title: 'an argument to a user-implemented method',
    then: 'interface Clock { wait(ms: number): void }; function take(clock: Clock): void',
    now: 'interface Clock { wait(ms: number, why: string): void }; function take(clock: Clock): void',
  },
]

/** Prefixes each statement with `export declare`, as in a declaration file. */
function declarationsOf(text: string): string {
  return text.replace(/(^|; )(?=(?:class|const|function|interface) )/g, '\nexport declare ')
}

describe('the program generated from an API report', () => {
  let found: Readonly<Record<string, string[]>>
  beforeAll(() => {
    const programs = [...NARROWER, ...WIDER].map(({ title, then, now }, i) => {
      writeFileSync(join(folder, `now${i}.d.ts`), declarationsOf(now))
      const report = `\`\`\`ts\n${declarationsOf(then)}\n\`\`\``
      return [title.replace(/\W/g, '-'), generateApiUses(report, `./now${i}.js`)]
    })
    found = errorsByProgram(Object.fromEntries(programs) as Record<string, string>)
  })
  const of = (title: string): string => (found[title.replace(/\W/g, '-')] ?? ['not compiled']).join('\n')

  it.each(NARROWER)('does not compile when $title', ({ title, error }) => {
    expect(of(title)).toMatch(error ?? /./)
  })

  it.each(WIDER)('still compiles after adding $title', ({ title }) => {
    expect(of(title)).toBe('')
  })
})
