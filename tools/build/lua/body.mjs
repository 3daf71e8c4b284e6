// Checks that a script's Lua code matches its header comment. Also removes comments and indentation from the
// code before it is embedded in scripts.ts.
import luaparse from 'luaparse'

const ALLOWED_GLOBALS = new Set(
  (
    'KEYS ARGV redis assert error ipairs math next pairs pcall select string table tonumber tostring ' +
    'type unpack xpcall'
  ).split(' '),
)

/** Returns the syntax tree of Lua source, or reports the syntax error and returns undefined. */
export function parse(source, report) {
  try {
    return luaparse.parse(source, { luaVersion: '5.1', scope: true, locations: true, ranges: true })
  } catch (error) {
    report(`does not parse as Lua 5.1: ${error.message}`)
    return undefined
  }
}

function* walkNodes(node, shouldEnter = () => true) {
  yield node
  for (const value of Object.values(node)) {
    for (const child of Array.isArray(value) ? value : [value]) {
      if (child && typeof child.type === 'string' && shouldEnter(child)) yield* walkNodes(child, shouldEnter)
    }
  }
}

function checkGlobals(chunk, report) {
  for (const { name, loc } of chunk.globals) {
    if (!ALLOWED_GLOBALS.has(name)) report(`the global ${name} is not allowed`, loc?.start.line)
  }
  for (const node of walkNodes(chunk)) {
    const targets = node.type === 'AssignmentStatement' ? node.variables : []
    const functionNames = node.type === 'FunctionDeclaration' && node.identifier ? [node.identifier] : []
    for (const target of [...targets, ...functionNames]) {
      if (target.type !== 'Identifier' || target.isLocal) continue
      report(`assigns to the global ${target.name}`, target.loc.start.line)
    }
  }
}

/** Checks that the script uses every declared index of KEYS or ARGV, and no undeclared one. */
function checkIndices(chunk, tableName, fields, report) {
  const fixedFieldCount = fields.filter(({ variadic }) => !variadic).length
  const usedIndices = new Set()
  const nodesIndexedByLiteral = new Set()
  for (const node of walkNodes(chunk)) {
    if (node.type !== 'IndexExpression' || node.base.name !== tableName) continue
    if (node.index.type !== 'NumericLiteral') continue
    nodesIndexedByLiteral.add(node.base)
    usedIndices.add(node.index.value)
    if (node.index.value < 1 || node.index.value > fixedFieldCount) {
      report(`${tableName}[${node.index.raw}] is not declared in the header`, node.loc.start.line)
    }
  }
  const computedAccess = [...walkNodes(chunk)].find(
    (node) => node.name === tableName && !nodesIndexedByLiteral.has(node),
  )
  for (const [index, { name, variadic }] of fields.entries()) {
    if (!variadic && !usedIndices.has(index + 1)) report(`${tableName}[${index + 1}] (${name}) is never used`)
    if (variadic && !computedAccess) report(`the variadic ${name} is never used`)
  }
  if (computedAccess && fields.length === fixedFieldCount) {
    report(
      `${tableName} is used by a computed index, but the header declares nothing variadic`,
      computedAccess.loc.start.line,
    )
  }
}

/**
 * Lists the script replies that a Lua expression can evaluate to, each as `{ status, length }`. Returns
 * undefined if the replies cannot be determined without running the script.
 */
function listPossibleReplies(node, locals) {
  if (node.type === 'NumericLiteral') return [{ status: node.value, line: node.loc.start.line }]
  if (node.type === 'UnaryExpression' && node.operator === '-' && node.argument.type === 'NumericLiteral') {
    return [{ status: -node.argument.value, line: node.loc.start.line }]
  }
  if (node.type === 'LogicalExpression') {
    const leftOperandReplies = node.operator === 'or' ? listPossibleReplies(node.left, locals) : []
    return [...leftOperandReplies, ...listPossibleReplies(node.right, locals)]
  }
  if (node.type === 'Identifier' && locals.has(node.name)) {
    return listPossibleReplies(locals.get(node.name), new Map()).map(
      (reply) => reply && { ...reply, length: undefined },
    )
  }
  if (node.type !== 'TableConstructorExpression' || node.fields[0]?.type !== 'TableValue') return [undefined]
  return listPossibleReplies(node.fields[0].value, locals).map(
    (reply) => reply && { ...reply, length: node.fields.length },
  )
}

function checkReturns(chunk, header, report) {
  const topLevelNodes = [...walkNodes(chunk, ({ type }) => type !== 'FunctionDeclaration')]
  const locals = new Map()
  for (const { type, variables, init } of topLevelNodes) {
    if (type === 'LocalStatement')
      variables.forEach(({ name }, index) => init[index] && locals.set(name, init[index]))
  }
  const returnStatements = topLevelNodes.filter(({ type }) => type === 'ReturnStatement')
  if (chunk.body.at(-1)?.type !== 'ReturnStatement') report('does not end with a return')
  for (const node of returnStatements.filter((node) => node.arguments.length !== 1)) {
    report('a return needs exactly one value', node.loc.start.line)
  }
  if (header.list) return
  const replies = returnStatements.flatMap((node) =>
    node.arguments[0] ? listPossibleReplies(node.arguments[0], locals) : [],
  )
  for (const reply of replies.filter((reply) => reply !== undefined)) checkReply(reply, header, report)
  if (replies.includes(undefined)) return
  for (const { status } of header.outcomes.filter(
    (outcome) => !replies.some((reply) => reply.status === outcome.status),
  )) {
    report(`the status ${status} is declared, but never returned`)
  }
}

function checkReply({ status, length, line }, header, report) {
  const declaredOutcome = header.outcomes.find((outcome) => outcome.status === status)
  if (!declaredOutcome) return report(`the status ${status} is not declared in the header`, line)
  const hasVariadicField = declaredOutcome.fields.some((field) => field.variadic)
  if (length === undefined || hasVariadicField || length === declaredOutcome.fields.length + 1) return
  report(
    `the status ${status} is returned with ${length - 1} fields, not ${declaredOutcome.fields.length}`,
    line,
  )
}

/** Returns the source without comments, blank lines and indentation. */
export function strip(source) {
  const { comments } = luaparse.parse(source, { luaVersion: '5.1', comments: true, ranges: true })
  let text = source
  for (const { range } of comments.toReversed()) text = text.slice(0, range[0]) + text.slice(range[1])
  const lines = text.split('\n').map((line) => line.trim())
  return lines.filter((line) => line !== '').join('\n')
}

/** Checks the globals, indices, return values and string literals of a parsed script with its includes. */
export function checkChunk(chunk, header, report) {
  checkGlobals(chunk, report)
  checkIndices(chunk, 'KEYS', header.keys, report)
  checkIndices(chunk, 'ARGV', header.args, report)
  checkReturns(chunk, header, report)
  for (const { type, raw, loc } of walkNodes(chunk)) {
    if (type === 'StringLiteral' && raw.includes('\n'))
      report('a string literal must not span lines', loc.start.line)
  }
}
