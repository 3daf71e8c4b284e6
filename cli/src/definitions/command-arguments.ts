/** Splits the command line of `run` and `elect` into holdfast's arguments and the command to start. */
import type { Command, Option } from 'commander'
import type { CommandArgv } from '../commands/wrapped-command.ts'
import { EXIT_CODES, Exit } from '../exit.ts'
import { withoutPassword } from '../output/text.ts'

const USAGE_EXAMPLE = 'as in: holdfast run nightly -- ./report.sh'

/**
 * Rejects a command line in which the wrapped command does not follow `--`. Call this before Commander
 * parses, because Commander would treat the wrapped command's `-h` or `-V` as its own and exit with 0.
 * @throws Exit
 */
export function checkSeparator(holdfast: Command, argv: readonly string[]): void {
  const [subcommand] = extractOperands(argv, holdfast.options)
  const command = holdfast.commands.find((candidate) => candidate.name() === subcommand?.text)
  if (command === undefined || !['run', 'elect'].includes(command.name())) return
  const options = [...holdfast.options, ...command.options]
  const [, , extraOperand] = extractOperands(argv, options)
  if (extraOperand === undefined) return
  const beforeSeparator = argv[argv.indexOf('--') - 1] ?? ''
  const { flags, takesNext } = parseOption(beforeSeparator, options)
  if (beforeSeparator.startsWith('-') && takesNext)
    throw new Exit(
      EXIT_CODES.usage,
      `Option '${String(flags.at(-1))}' needs a value (see holdfast help ${command.name()})`,
    )
  // The value of an unknown option looks like an operand.
  const unknownFlag = extraOperand.flagsBefore.find((flag) => !isKnown(flag, options))
  throw new Exit(
    EXIT_CODES.usage,
    unknownFlag === undefined
      ? `Unexpected argument '${withoutPassword(extraOperand.text)}'. Put the command after --, ${USAGE_EXAMPLE}`
      : `Unknown option '${withoutPassword(unknownFlag)}' (see holdfast help ${command.name()})`,
  )
}

/** Returns the command after `--`, or `/bin/sh -c LINE` if `-c` was given. @throws Exit */
export function commandOf(
  argv: readonly string[],
  operands: readonly string[],
  shellLine: string | undefined,
): CommandArgv {
  const [file, ...args] = operands
  if (shellLine !== undefined && file === undefined) return ['/bin/sh', '-c', shellLine]
  if (shellLine !== undefined)
    throw new Exit(EXIT_CODES.usage, 'Use either -c LINE or a command after --, not both')
  const countAfterSeparator = argv.includes('--') ? argv.length - argv.indexOf('--') - 1 : 0
  if (countAfterSeparator > operands.length)
    throw new Exit(EXIT_CODES.usage, `Put the name of the lock before --, ${USAGE_EXAMPLE}`)
  if (file === undefined || countAfterSeparator !== operands.length)
    throw new Exit(EXIT_CODES.usage, `Put the command after --, ${USAGE_EXAMPLE}`)
  return [file, ...args]
}

interface Operand {
  readonly text: string
  readonly flagsBefore: readonly string[]
}

/** The arguments before `--` that are neither options nor their values. */
function extractOperands(argv: readonly string[], options: readonly Option[]): readonly Operand[] {
  const operands: Operand[] = []
  const flags: string[] = []
  let isOptionValue = false
  for (const arg of argv) {
    if (isOptionValue) isOptionValue = false
    else if (arg === '--') break
    // This pattern matches options but not negative numbers, which Commander treats as operands.
    else if (/^-[^\d.]/.test(arg)) {
      const parsed = parseOption(arg, options)
      flags.push(...parsed.flags)
      isOptionValue = parsed.takesNext
    } else operands.push({ text: arg, flagsBefore: [...flags] })
  }
  return operands
}

/** Returns the flags in an argument such as `--wait=5` or `-nw`, and whether the next argument is their value. */
function parseOption(arg: string, options: readonly Option[]): { flags: string[]; takesNext: boolean } {
  const needsValue = (flag: string): boolean =>
    options.some(({ short, long, required }) => required && (flag === short || flag === long))
  if (arg.startsWith('--')) return { flags: arg.split('=', 1), takesNext: needsValue(arg) }
  // Combined short options take the next argument only if the first option that needs a value comes last.
  // `-nw 5` takes the next argument, whereas `-nw5` already contains the value.
  const flags = Array.from(arg.slice(1), (letter) => `-${letter}`)
  const index = flags.findIndex(needsValue)
  return { flags: index < 0 ? flags : flags.slice(0, index + 1), takesNext: index === flags.length - 1 }
}

function isKnown(flag: string, options: readonly Option[]): boolean {
  // Commander does not list its help option.
  return ['-h', '--help'].includes(flag) || options.some(({ short, long }) => flag === short || flag === long)
}
