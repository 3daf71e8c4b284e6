import { InvalidArgumentError, type Command } from 'commander'

/** What can stand behind some words of the command line. */
interface Place {
  /** The words so far, such as `latch set`. */
  readonly behind: string
  readonly next: readonly { readonly word: string; readonly what: string }[]
}

const WRITERS: Readonly<Record<string, (places: readonly Place[]) => string>> = { bash, zsh, fish }

/** The shells that can be helped. */
export const SHELLS: readonly string[] = Object.keys(WRITERS)

/** A script by which a shell completes commands and options; file names stay its own affair. @throws InvalidArgumentError */
export function completionFor(shell: string, program: Command): string {
  const write = WRITERS[shell]
  if (write === undefined) throw new InvalidArgumentError(`Completion is available for ${SHELLS.join(', ')}.`)
  return write(placesIn(program, '', optionsOf(program)))
}

function placesIn(command: Command, behind: string, common: Place['next']): readonly Place[] {
  const below = command
    .createHelp()
    .visibleCommands(command)
    .filter((child) => child.name() !== 'help')
  const commands = below.map((child) => ({ word: child.name(), what: child.description() }))
  const own = behind === '' ? [] : optionsOf(command)
  const deeper = below.flatMap((child) => placesIn(child, `${behind} ${child.name()}`.trim(), common))
  return [{ behind, next: [...commands, ...own, ...common] }, ...deeper]
}

function optionsOf(command: Command): Place['next'] {
  const options = command.createHelp().visibleOptions(command)
  return options.flatMap(({ long, description }) =>
    typeof long === 'string' && long !== '--help' ? [{ word: long, what: description }] : [],
  )
}

/** The words of a place for a `case`: the longest first, since each may be followed by others. */
function cases(places: readonly Place[], line: (place: Place) => string): string {
  const longest = [...places].sort((one, other) => other.behind.length - one.behind.length)
  return longest.map((place) => `    "${place.behind}"*) ${line(place)} ;;`).join('\n')
}

function bash(places: readonly Place[]): string {
  return `_holdfast() {
  local words='' next='' i
  for ((i = 1; i < COMP_CWORD; i++)); do
    [[ \${COMP_WORDS[i]} == -- ]] && return
    [[ \${COMP_WORDS[i]} == -* ]] || words="$words\${words:+ }\${COMP_WORDS[i]}"
  done
  case "$words" in
${cases(places, ({ next }) => `next='${next.map(({ word }) => word).join(' ')}'`)}
  esac
  COMPREPLY=($(compgen -W "$next" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _holdfast holdfast`
}

function zsh(places: readonly Place[]): string {
  const described = ({ next }: Place): string =>
    `next=(${next.map(({ word, what }) => quoted(`${word}:${what}`)).join(' ')})`
  return `#compdef holdfast
_holdfast() {
  local -a next plain
  if (( \${words[(i)--]} < CURRENT )); then
    _files
    return
  fi
  plain=(\${words[2,CURRENT-1]:#-*})
  case "$plain" in
${cases(places, described)}
  esac
  _describe holdfast next || _files
}
compdef _holdfast holdfast`
}

function fish(places: readonly Place[]): string {
  const lines = places.flatMap(({ behind, next }) => {
    const words = behind === '' ? [] : behind.split(' ')
    const inside =
      words.length === 0
        ? '__fish_use_subcommand'
        : words.map((word) => `__fish_seen_subcommand_from ${word}`).join('; and ')
    return next.map(({ word, what }) => {
      const kind = word.startsWith('--') ? `-l ${word.slice(2)}` : `-f -a ${word}`
      return `complete -c holdfast -n ${quoted(inside)} ${kind} -d ${quoted(what)}`
    })
  })
  return lines.join('\n')
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`
}
