/** Splits the command line of `run` and `elect` into holdfast's arguments and the command to start. */
import type { Command, Option } from 'commander'
import type { CommandArgv } from '../commands/wrapped-command.js'
import { EXIT_CODES, Exit } from '../exit.js'

const USAGE_EXAMPLE = 'as in: holdfast run nightly -- ./report.sh'

/**
 * Rejects a command line in which the wrapped command does not follow `--`. Call this before Commander
 * parses, because Commander would treat the wrapped command's `-h` or `-V` as its own and exit with 0.
 * @throws Exit
 */
export function checkSeparator(holdfast: Command, argv: readonly string[]): void {
  const [subcommand] = extractOperands(argv, holdfast.options)
  const command = holdfast.commands.find((candidate) => candidate.name() === subcommand)
  if (command === undefined || !['run', 'elect'].includes(command.name())) return
  const [, , extraOperand] = extractOperands(argv, [...holdfast.options, ...command.options])
  if (extraOperand !== undefined)
    throw new Exit(
      EXIT_CODES.usage,
      `Unexpected argument '${extraOperand}'. Put the command after --, ${USAGE_EXAMPLE}`,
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

/** The arguments before `--` that are neither options nor their values. */
function extractOperands(argv: readonly string[], options: readonly Option[]): readonly string[] {
  const operands: string[] = []
  let isOptionValue = false
  for (const arg of argv) {
    if (isOptionValue) isOptionValue = false
    else if (arg === '--') break
    // This pattern matches options but not negative numbers, which Commander treats as operands.
    else if (/^-[^\d.]/.test(arg)) isOptionValue = takesNextArgument(arg, options)
    else operands.push(arg)
  }
  return operands
}

function takesNextArgument(arg: string, options: readonly Option[]): boolean {
  const needsValue = (flag: string): boolean =>
    options.some(({ short, long, required }) => required && (flag === short || flag === long))
  if (arg.startsWith('--')) return needsValue(arg)
  // Combined short options take the next argument only if the first option that needs a value comes last.
  // `-nw 5` takes the next argument, whereas `-nw5` already contains the value.
  const letters = arg.slice(1).split('')
  return letters.findIndex((letter) => needsValue(`-${letter}`)) === letters.length - 1
}
