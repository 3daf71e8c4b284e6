/** Puts an address in every position of every command. The command line is parsed, but no command runs. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { checkSeparator } from '../../../cli/src/definitions/command-arguments.ts'
import { Exit } from '../../../cli/src/exit.ts'
import { withoutPasswords } from '../../../cli/src/output/text.ts'
import { createProgram } from '../../../cli/src/program.ts'

type Command = ReturnType<typeof createProgram>

const SECRET = 'hunter2'

function setArguments(args: readonly string[]): void {
  const { argv } = process
  process.argv = ['node', 'holdfast', ...args]
  onTestFinished(() => void (process.argv = argv))
}

function* commandLines(command: Command, path: readonly string[], address: string): Generator<string[]> {
  const line = [...path, ...command.registeredArguments.map(() => '1')]
  for (let i = 0; i <= line.length; i++)
    for (const replaced of [0, 1]) yield line.toSpliced(i, replaced, address)
  for (const extra of [
    ['--', address],
    [`--unknown=${address}`],
    [`-n${address}`],
    [`${address}0`, address, `${address}1`],
    [address.slice(0, address.indexOf(SECRET)), address],
  ])
    yield [...line, ...extra]
  for (const { long = '', short } of command.options) {
    yield [...line, long, address]
    yield [...line, `${long}=${address}`]
    if (short !== undefined) yield [...line, `${short}${address}`]
  }
  for (const child of command.commands) yield* commandLines(child, [...path, child.name()], address)
}

async function parse(args: readonly string[]): Promise<void> {
  setArguments(args)
  const program = createProgram().hook('preAction', () => Promise.reject(new Error('valid')))
  checkSeparator(program, args)
  await program.parseAsync()
}

test.for([
  `postgres://app:${SECRET}@db.invalid/shop`,
  `redis://:it's $& ${SECRET}\n@redis.invalid`,
  `mysql://db.invalid/shop?password=${SECRET}`,
  `redis://app:${SECRET}`,
  `app:${SECRET}@db.invalid`,
  `host=db.invalid password=${SECRET}`,
])('no usage error shows the password of %j', async (address) => {
  const messages: string[] = []
  const write = vi
    .spyOn(process.stderr, 'write')
    .mockImplementation((text) => messages.push(String(text)) > 0)
  onTestFinished(() => write.mockRestore())
  for (const args of commandLines(createProgram(), [], address))
    await parse(args).catch((error: unknown) => error instanceof Exit && messages.push(error.message))
  expect(messages.filter((message) => message.includes(SECRET))).toEqual([])
  expect(messages.filter((message) => message.includes('…')).length).toBeGreaterThan(100)
})

test('a usage error keeps an address without a login, and the values of options', () => {
  setArguments(['--url', 'redis://host:6379/0', '--lease=1', '--prefix='])
  const message = '--lease is 1, and redis://host:6379/0 needs ?db=0'
  expect(withoutPasswords(message)).toBe(message)
})
