// Parses a script's header comment, which declares its description, keys, arguments, replies and includes.
const IDENTIFIER = /^[a-z][A-Za-z0-9]*$/

/** Parses and validates a header, calling `report` for each error. */
export function readHeader(source, report) {
  const header = { description: [], includes: [], outcomes: [] }
  const lines = source.split('\n')
  const headerEndIndex = lines.findIndex((line) => !line.startsWith('--'))
  for (const [index, line] of lines
    .slice(0, headerEndIndex === -1 ? lines.length : headerEndIndex)
    .entries()) {
    readHeaderLine(header, line.slice(2).trim(), (text) => report(text, index + 1))
  }
  if (header.description.length === 0) report('the header has no description')
  if (!header.keys) report('the header has no KEYS line')
  if (!header.args) report('the header has no ARGV line')
  if (header.outcomes.length === 0 && !header.list) report('the header has no RETURNS line')
  if (header.outcomes.length > 0 && header.list) report('the header declares both statuses and a plain list')
  header.keys ??= []
  header.args ??= []
  if (header.keys.length === 0) report('a script needs at least one key')
  if (header.batch && header.keys.some(({ variadic }) => variadic))
    report('a script with variadic keys cannot use BATCH')
  checkUnique(
    [...header.keys, ...header.args].map(({ name }) => name),
    'the name',
    report,
  )
  checkUnique(
    header.outcomes.map(({ status }) => status),
    'the status',
    report,
  )
  checkUnique(
    header.outcomes.map(({ outcome }) => outcome),
    'the outcome',
    report,
  )
  return header
}

function readHeaderLine(header, line, report) {
  const [, directive, status, rest] = /^(KEYS|ARGV|RETURNS|INCLUDE|BATCH)(?: (-?\d+))?:(.*)$/.exec(line) ?? []
  if (!directive && header.keys) return report(`not a header line: ${line}`)
  if (!directive) return header.description.push(line)
  if (status !== undefined && directive !== 'RETURNS') return report(`${directive} takes no status`)
  const text = rest.trim()
  if (directive === 'KEYS') return (header.keys = readFields(text.split(','), 'string', report))
  if (directive === 'ARGV') return (header.args = readFields(text.split(','), undefined, report))
  if (directive === 'INCLUDE') return header.includes.push(text)
  if (directive === 'BATCH') return (header.batch = readMaxBatchSize(text, report))
  if (status === undefined) return (header.list = readList(text, report))
  const [outcome, ...fields] = text.split(/\s+/)
  if (!IDENTIFIER.test(outcome)) report(`not an outcome: ${text}`)
  return header.outcomes.push({
    status: Number(status),
    outcome,
    fields: readFields(fields, undefined, report),
  })
}

/**
 * Parses field declarations of the form `name:type`. If `impliedType` is given, as it is for a script's keys,
 * each declaration is a bare name and has that type.
 */
function readFields(parts, impliedType, report) {
  const fieldDeclarations = parts.map((part) => part.trim()).filter((part) => part !== '')
  const fields = fieldDeclarations.map((text) => {
    const variadic = text.endsWith('...')
    const [name, type = impliedType, ...extraParts] = (variadic ? text.slice(0, -3) : text).split(':')
    if (!IDENTIFIER.test(name) || name === 'outcome' || extraParts.length > 0) report(`not a field: ${text}`)
    if (impliedType ? type !== impliedType : type !== 'string' && type !== 'integer') {
      report(`${text} must be ${impliedType ? 'a bare name' : 'name:string or name:integer'}`)
    }
    return { name, type, variadic }
  })
  if (fields.slice(0, -1).some(({ variadic }) => variadic)) report('only the last field can be variadic')
  checkUnique(
    fields.map(({ name }) => name),
    'the name',
    report,
  )
  return fields
}

function readList(text, report) {
  const fields = readFields([text], undefined, report)
  if (fields.length !== 1 || !fields[0].variadic) report('a list reply must be declared as name:type...')
  return fields[0]
}

/** Reads the value of BATCH: the maximum number of calls in one batch. */
function readMaxBatchSize(text, report) {
  if (!/^[1-9]\d*$/.test(text)) report(`BATCH must be a positive integer: ${text}`)
  return Number(text)
}

function checkUnique(values, label, report) {
  for (const value of new Set(values.filter((value, index) => values.indexOf(value) !== index))) {
    report(`${label} ${value} is used twice`)
  }
}
