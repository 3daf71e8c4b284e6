import { InvalidArgumentError, type Command } from 'commander'

/** The subcommands and options that can follow a given command. */
interface CompletionContext {
  /** The subcommands typed so far, such as `latch set`. Empty at the top level. */
  readonly commandPath: string
  readonly candidates: readonly { readonly word: string; readonly description: string }[]
}

const SCRIPT_GENERATORS: Readonly<Record<string, (contexts: readonly CompletionContext[]) => string>> = {
  bash: bashScript,
  zsh: zshScript,
  fish: fishScript,
}

/** The shells for which a completion script can be generated. */
export const SHELLS: readonly string[] = Object.keys(SCRIPT_GENERATORS)

/** Generates a script that completes commands and options. The shell completes file names. @throws InvalidArgumentError */
export function completionFor(shell: string, program: Command): string {
  const generate = SCRIPT_GENERATORS[shell]
  if (generate === undefined)
    throw new InvalidArgumentError(`Completion is available for ${SHELLS.join(', ')}.`)
  return generate(collectContexts(program, '', listOptionCandidates(program)))
}

function collectContexts(
  command: Command,
  commandPath: string,
  globalOptions: CompletionContext['candidates'],
): readonly CompletionContext[] {
  const subcommands = command
    .createHelp()
    .visibleCommands(command)
    .filter((child) => child.name() !== 'help')
  const commands = subcommands.map((child) => ({ word: child.name(), description: child.description() }))
  const commandOptions = commandPath === '' ? [] : listOptionCandidates(command)
  const nestedContexts = subcommands.flatMap((child) =>
    collectContexts(child, `${commandPath} ${child.name()}`.trim(), globalOptions),
  )
  return [{ commandPath, candidates: [...commands, ...commandOptions, ...globalOptions] }, ...nestedContexts]
}

function listOptionCandidates(command: Command): CompletionContext['candidates'] {
  const options = command.createHelp().visibleOptions(command)
  return options.flatMap(({ long, description }) =>
    typeof long === 'string' && long !== '--help' ? [{ word: long, description }] : [],
  )
}

/** Builds the branches of a shell `case`. The patterns match by prefix, so the longest command path comes first. */
function caseBranches(
  contexts: readonly CompletionContext[],
  formatBranch: (context: CompletionContext) => string,
): string {
  const longestFirst = [...contexts].sort((a, b) => b.commandPath.length - a.commandPath.length)
  return longestFirst
    .map((context) => `    "${context.commandPath}"*) ${formatBranch(context)} ;;`)
    .join('\n')
}

function bashScript(contexts: readonly CompletionContext[]): string {
  return `_holdfast() {
  local words='' next='' i
  for ((i = 1; i < COMP_CWORD; i++)); do
    [[ \${COMP_WORDS[i]} == -- ]] && return
    [[ \${COMP_WORDS[i]} == -* ]] || words="$words\${words:+ }\${COMP_WORDS[i]}"
  done
  case "$words" in
${caseBranches(contexts, ({ candidates }) => `next='${candidates.map(({ word }) => word).join(' ')}'`)}
  esac
  COMPREPLY=($(compgen -W "$next" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _holdfast holdfast`
}

function zshScript(contexts: readonly CompletionContext[]): string {
  const formatCandidates = ({ candidates }: CompletionContext): string =>
    `next=(${candidates.map(({ word, description }) => shellQuote(`${word}:${description}`)).join(' ')})`
  return `#compdef holdfast
_holdfast() {
  local -a next plain
  if (( \${words[(i)--]} < CURRENT )); then
    _files
    return
  fi
  plain=(\${words[2,CURRENT-1]:#-*})
  case "$plain" in
${caseBranches(contexts, formatCandidates)}
  esac
  _describe holdfast next || _files
}
compdef _holdfast holdfast`
}

function fishScript(contexts: readonly CompletionContext[]): string {
  const lines = contexts.flatMap(({ commandPath, candidates }) => {
    const subcommands = commandPath === '' ? [] : commandPath.split(' ')
    const condition =
      subcommands.length === 0
        ? '__fish_use_subcommand'
        : subcommands.map((word) => `__fish_seen_subcommand_from ${word}`).join('; and ')
    return candidates.map(({ word, description }) => {
      const fishFlags = word.startsWith('--') ? `-l ${word.slice(2)}` : `-f -a ${word}`
      return `complete -c holdfast -n ${shellQuote(condition)} ${fishFlags} -d ${shellQuote(description)}`
    })
  })
  return lines.join('\n')
}

function shellQuote(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`
}
