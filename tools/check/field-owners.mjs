// Checks that a field in src/ is assigned only by its own object, or in the file that declares the field.
// This is not a lint rule, because the linter's plugins have no type information.
import { readdirSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import ts from 'typescript'

const src = resolve('src')
const { config } = ts.readConfigFile('tsconfig.json', (path) => ts.sys.readFile(path))
const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, '.')
const files = readdirSync(src, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.ts'))
  .map((file) => join(src, file))
const program = ts.createProgram(files, options)
const checker = program.getTypeChecker()

/**
 * Returns the expression that `node` assigns, increments or decrements.
 * @param {ts.Node} node
 * @returns {ts.Expression | undefined}
 */
function targetOf(node) {
  const { FirstAssignment, LastAssignment, PlusPlusToken, MinusMinusToken } = ts.SyntaxKind
  if (ts.isBinaryExpression(node)) {
    const { kind } = node.operatorToken
    return kind >= FirstAssignment && kind <= LastAssignment ? node.left : undefined
  }
  if (!ts.isPrefixUnaryExpression(node) && !ts.isPostfixUnaryExpression(node)) return undefined
  return node.operator === PlusPlusToken || node.operator === MinusMinusToken ? node.operand : undefined
}

/** @param {ts.PropertyAccessExpression} field */
function checkWrite(field) {
  if (field.expression.kind === ts.SyntaxKind.ThisKeyword) return
  const writer = field.getSourceFile()
  const owner = checker.getSymbolAtLocation(field.name)?.declarations?.[0]?.getSourceFile() ?? writer
  if (owner === writer || relative(src, owner.fileName).startsWith('..')) return
  const { line } = writer.getLineAndCharacterOfPosition(field.getStart())
  console.error(
    `${relative('.', writer.fileName)}:${line + 1}: ${field.name.text} is declared in ` +
      `${relative('.', owner.fileName)}. Change it through a function or method of that file.`,
  )
  process.exitCode = 1
}

/** @param {ts.Node} node */
function visit(node) {
  const target = targetOf(node)
  if (target !== undefined && ts.isPropertyAccessExpression(target)) checkWrite(target)
  ts.forEachChild(node, visit)
}

for (const file of files) visit(program.getSourceFile(file))
