/**
 * Generates a program that reads every property, makes every call, passes every option and implements every
 * interface in an API report. Compiling it against later declarations reveals removed or narrowed API, and
 * members that were added as required.
 */
import ts from 'typescript'

/** The declarations of a report, by name. A function with overloads has several. */
type Declarations = ReadonlyMap<string, readonly Declaration[]>
type Declaration =
  | ts.ClassDeclaration
  | ts.FunctionDeclaration
  | ts.InterfaceDeclaration
  | ts.TypeAliasDeclaration
  | ts.VariableDeclaration
/** Which way values of a type flow: `given` to users by Holdfast, or `taken` by Holdfast from users. */
type Direction = 'given' | 'taken'
type Generics = ts.NodeArray<ts.TypeParameterDeclaration> | undefined
type Parameters = readonly ts.ParameterDeclaration[]

/** Types of which Holdfast accepts only its own instances, so it never calls a user's implementation. */
const LIBRARY_MADE_TYPES: ReadonlySet<string> = new Set(['ExclusiveLock'])

/** The only member of each built-in interface that the API extends. */
const SYMBOLS_OF_BUILT_INS: Readonly<Record<string, string>> = {
  AsyncDisposable: 'Symbol.asyncDispose',
  AsyncIterable: 'Symbol.asyncIterator',
}

/**
 * Returns the source of a program that uses everything in `report`, imported from `module`.
 * @param unimplemented - Matches the names of interfaces that the program only uses.
 */
export function generateApiUses(report: string, module: string, unimplemented?: RegExp): string {
  const statements = parse(report)
  const declarations = declarationsIn(statements)
  const directions = directionsOf(declarations)
  const uses = [...declarations].flatMap(([name, all]) =>
    all.flatMap((declaration) => [
      ...usesOfDeclaration(declarations, declaration, directions.get(name) ?? new Set(['given'])),
      ...(ts.isInterfaceDeclaration(declaration) && unimplemented?.test(name) !== true
        ? implementationsOf(declarations, declaration)
        : []),
    ]),
  )
  const functions = uses.map((use, i) => `export function use${i}${use}`)
  const imports = [...declarations].map(([name, [first]]) =>
    first === undefined || isExported(first) ? `import { ${name} } from '${module}'` : first.getText(),
  )
  const otherPackages = statements.filter(ts.isImportDeclaration).map((statement) => statement.getText())
  return [...otherPackages, ...imports, ...functions].join('\n')
}

/** A type that is not exported cannot be imported, so the program declares its own copy. */
function isExported(declaration: Declaration): boolean {
  return (ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.Export) !== 0
}

function parse(report: string): readonly ts.Statement[] {
  const text = /```ts\n(.*)```/s.exec(report)?.[1]
  if (text === undefined) throw new Error('the report has no declarations')
  return ts.createSourceFile('report.d.ts', text, ts.ScriptTarget.ES2022, true).statements
}

function declarationsIn(statements: readonly ts.Statement[]): Declarations {
  const declarations = new Map<string, Declaration[]>()
  for (const declaration of statements.flatMap(declared)) {
    const name = declaration.name?.getText() ?? ''
    declarations.set(name, [...(declarations.get(name) ?? []), declaration])
  }
  return declarations
}

function declared(statement: ts.Statement): readonly Declaration[] {
  if (ts.isImportDeclaration(statement)) return []
  if (ts.isVariableStatement(statement)) return [...statement.declarationList.declarations]
  if (
    ts.isClassDeclaration(statement) ||
    ts.isFunctionDeclaration(statement) ||
    ts.isInterfaceDeclaration(statement) ||
    ts.isTypeAliasDeclaration(statement)
  )
    return [statement]
  throw new Error(`unsupported declaration in the report: ${statement.getText()}`)
}

/** Finds the directions of every type that is reachable from the exported classes, functions and constants. */
function directionsOf(declarations: Declarations): ReadonlyMap<string, ReadonlySet<Direction>> {
  const directions = new Map<string, Set<Direction>>()
  const visit = (node: ts.Node, direction: Direction): void => {
    // Skip type parameters: their direction depends on how the generic type uses them.
    if (ts.isTypeParameterDeclaration(node)) return
    const name = referencedName(node)
    if (name !== undefined && declarations.has(name)) {
      record(name, direction)
      return
    }
    const inner = ts.isParameter(node) ? opposite(direction) : direction
    ts.forEachChild(node, (child) => {
      visit(child, inner)
    })
  }
  const record = (name: string, direction: Direction): void => {
    const known = directions.get(name) ?? new Set()
    const all = declarations.get(name) ?? []
    const isLibraryMade = LIBRARY_MADE_TYPES.has(name) || all.some(ts.isClassDeclaration)
    if (known.has(direction) || (direction === 'taken' && isLibraryMade)) return
    directions.set(name, known.add(direction))
    for (const declaration of all)
      ts.forEachChild(declaration, (child) => {
        visit(child, direction)
      })
  }
  for (const [name, [first]] of declarations) if (first !== undefined && isValue(first)) record(name, 'given')
  return directions
}

function referencedName(node: ts.Node): string | undefined {
  if (ts.isTypeReferenceNode(node)) return node.typeName.getText()
  return ts.isExpressionWithTypeArguments(node) ? node.expression.getText() : undefined
}

function isValue(declaration: Declaration): boolean {
  return !ts.isInterfaceDeclaration(declaration) && !ts.isTypeAliasDeclaration(declaration)
}

function opposite(direction: Direction): Direction {
  return direction === 'given' ? 'taken' : 'given'
}

function usesOfDeclaration(
  declarations: Declarations,
  declaration: Declaration,
  directions: ReadonlySet<Direction>,
): readonly string[] {
  if (ts.isVariableDeclaration(declaration)) return usesOfConstant(declaration)
  if (ts.isFunctionDeclaration(declaration)) return calls(declaration, declaration.name?.text ?? '')
  if (ts.isTypeAliasDeclaration(declaration)) return usesOfAlias(declaration, directions)
  // Only Holdfast creates instances of its classes, so only interfaces can be implemented by users.
  const isTaken = directions.has('taken') && ts.isInterfaceDeclaration(declaration)
  return [
    ...(directions.has('given') ? usesOfGiven(declarations, declaration) : []),
    ...(isTaken ? usesOfTaken(declaration) : []),
  ]
}

/** Generates checks for a constant. A tuple of strings may gain elements but must not lose any. */
function usesOfConstant({ name, type }: ts.VariableDeclaration): readonly string[] {
  const [constant, text] = [name.getText(), type?.getText() ?? 'unknown']
  const isList = type !== undefined && ts.isTypeOperatorNode(type) && ts.isTupleTypeNode(type.type)
  if (!isList) return [`(): ${text} { return ${constant} }`]
  return [
    `(): readonly string[] { return ${constant} }`,
    `(word: (${text})[number]): (typeof ${constant})[number] { return word }`,
  ]
}

function usesOfAlias(alias: ts.TypeAliasDeclaration, directions: ReadonlySet<Direction>): readonly string[] {
  const [name, text] = [
    `${alias.name.text}${formatTypeArguments(alias.typeParameters)}`,
    alias.type.getText(),
  ]
  const generics = formatTypeParameters(alias.typeParameters)
  const taken = `${generics}(it: ${text}): ${name} { return it }`
  // A string union may gain members but must not lose any.
  if (isStringUnion(alias.type)) return [taken, `(it: ${name}): string { return it }`]
  const given = `${generics}(it: ${name}): ${text} { return it }`
  return [...(directions.has('given') ? [given] : []), ...(directions.has('taken') ? [taken] : [])]
}

/** Generates property reads and method calls for an object that Holdfast creates. */
function usesOfGiven(
  declarations: Declarations,
  declaration: ts.ClassDeclaration | ts.InterfaceDeclaration,
): readonly string[] {
  const { typeParameters, members } = declaration
  const type = `${declaration.name?.text ?? ''}${formatTypeArguments(typeParameters)}`
  const container = { type, typeParameters, isAbstract: isAbstract(declaration) }
  return [
    ...parentsOf(declaration).flatMap(
      (parent) =>
        addedMembers(declarations, parent)?.flatMap((member) => usesOfMember(member, container)) ??
        `${formatTypeParameters(typeParameters)}(it: ${type}): ${parent.getText()} { return it }`,
    ),
    ...[...members].flatMap((member) => usesOfMember(member, container)),
  ]
}

interface ContainingType {
  readonly type: string
  readonly typeParameters: Generics
  readonly isAbstract: boolean
}

function usesOfMember(
  member: ts.ClassElement | ts.TypeElement,
  container: ContainingType,
): readonly string[] {
  const { type, typeParameters, isAbstract: cannotBeMade } = container
  if (ts.isConstructorDeclaration(member))
    return cannotBeMade ? [] : calls(member, `new ${type}`, { result: type })
  const name = member.name?.getText() ?? ''
  const path = name.startsWith('[') ? name : /^['"]/.test(name) ? `[${name}]` : `.${name}`
  if (ts.isMethodSignature(member) || ts.isMethodDeclaration(member)) {
    if (isStatic(member)) return calls(member, `${type}${path}`)
    return calls(member, `it${path}`, { typeParameters, it: type })
  }
  if (ts.isPropertySignature(member) || ts.isPropertyDeclaration(member) || ts.isGetAccessor(member))
    return reads(member, path, container)
  throw new Error(`unsupported member in the report: ${member.getText()}`)
}

/**
 * Generates a read of a property, and a write if it is mutable. A string union may gain members but must not lose
 * any.
 */
function reads(
  member: ts.PropertySignature | ts.PropertyDeclaration | ts.GetAccessorDeclaration,
  path: string,
  { type, typeParameters }: ContainingType,
): readonly string[] {
  const [generics, node] = [formatTypeParameters(typeParameters), member.type]
  const constant = ts.isPropertyDeclaration(member) ? member.initializer?.getText() : undefined
  const optional = member.questionToken === undefined ? '' : ' | undefined'
  const text = `${node?.getText() ?? constant ?? 'unknown'}${optional}`
  const giving = `${generics}(it: ${type}, value: ${text}): void { it${path} = value }`
  const writing = ts.isGetAccessor(member) || isReadonly(member) ? [] : [giving]
  if (node === undefined || !isStringUnion(node))
    return [`${generics}(it: ${type}): ${text} { return it${path} }`, ...writing]
  const key = path.startsWith('.') ? `['${path.slice(1)}']` : path
  return [
    `${generics}(it: ${type}): string${optional} { return it${path} }`,
    `${generics}(word: ${text}): ${type}${key} { return word }`,
    ...writing,
  ]
}

interface Callee {
  readonly typeParameters?: Generics
  /** The type of the object that is called. */
  readonly it?: string
  readonly result?: string
}

/** Generates one call with all parameters and one with only the required ones. */
function calls(
  { parameters, typeParameters, type }: ts.SignatureDeclaration,
  callee: string,
  { typeParameters: outer, it, result = type?.getText() ?? 'void' }: Callee = {},
): readonly string[] {
  const generics = formatTypeParameters(outer, typeParameters)
  const required = parameters.filter(({ questionToken }) => questionToken === undefined)
  const call = (given: Parameters): string => {
    const entries = given.map(
      (parameter) => `${parameter.name.getText()}: ${parameter.type?.getText() ?? ''}`,
    )
    const all = it === undefined ? entries : [`it: ${it}`, ...entries]
    const values = given.map(({ name }) => name.getText()).join(', ')
    // A return type of `this` stands for the receiver's type.
    return `${generics}(${all.join(', ')}): ${result === 'this' ? String(it) : result} { return ${callee}(${values}) }`
  }
  return required.length === parameters.length ? [call(required)] : [call(parameters), call(required)]
}

/** Generates options, mocks and other literals: one with all members and one with only the required ones. */
function implementationsOf(
  declarations: Declarations,
  declaration: ts.InterfaceDeclaration,
): readonly string[] {
  const type = `${declaration.name.text}${formatTypeArguments(declaration.typeParameters)}`
  const members = membersOf(declarations, declaration)
  const required = members.filter(({ isOptional }) => !isOptional)
  const literal = (given: readonly Member[]): string => {
    const values = given.map((member, i) => `value${i}: ${member.type}`).join(', ')
    const fields = given.map(({ name }, i) => `${name}: value${i}`).join(', ')
    return `${formatTypeParameters(declaration.typeParameters)}(${values}): ${type} { return { ${fields} } }`
  }
  return required.length === members.length ? [literal(required)] : [literal(members), literal(required)]
}

function usesOfTaken({ name, typeParameters, members }: ts.InterfaceDeclaration): readonly string[] {
  const type = `${name.text}${formatTypeArguments(typeParameters)}`
  return members.filter(ts.isMethodSignature).map((method) => callbackArgumentCheck(method, type))
}

/** Checks that a user-implemented method still receives its released argument types. Extra arguments are allowed. */
function callbackArgumentCheck(method: ts.MethodSignature, type: string): string {
  const given = `Parameters<${type}['${method.name.getText()}']>`
  return `(given: ${given}): [...Parameters<${typeOf(method)}>, ...unknown[]] { return given }`
}

function typeOf(member: ts.TypeElement): string {
  if (ts.isPropertySignature(member)) return member.type?.getText() ?? 'unknown'
  if (!ts.isMethodSignature(member)) throw new Error(`unsupported member in the report: ${member.getText()}`)
  const parameters = member.parameters.map((parameter) => parameter.getText()).join(', ')
  return `(${formatTypeParameters(member.typeParameters)}(${parameters}) => ${member.type?.getText() ?? 'void'})`
}

interface Member {
  readonly name: string
  readonly type: string
  readonly isOptional: boolean
}

/** Returns the members of an interface, including inherited ones. The overloads of a method make one member. */
function membersOf(declarations: Declarations, declaration: ts.InterfaceDeclaration): readonly Member[] {
  const inherited = parentsOf(declaration).flatMap((parent) => inheritedMembers(declarations, parent))
  const own = declaration.members.map((member) => {
    const name = member.name?.getText() ?? ''
    const overloads = declaration.members.filter((other) => other.name?.getText() === name)
    const type = overloads.map(typeOf).join(' & ')
    // The type `this` exists only inside the interface.
    return {
      name,
      type: type.replaceAll('=> this)', `=> ${declaration.name.text})`),
      isOptional: member.questionToken !== undefined,
    }
  })
  return [...new Map([...inherited, ...own].map((member) => [member.name, member])).values()]
}

function inheritedMembers(
  declarations: Declarations,
  parent: ts.ExpressionWithTypeArguments,
): readonly Member[] {
  const added = addedMembers(declarations, parent)
  if (added !== undefined)
    return added.map((member) => ({
      name: member.name?.getText() ?? '',
      type: typeOf(member),
      isOptional: true,
    }))
  const parentName = parent.expression.getText()
  const symbol = SYMBOLS_OF_BUILT_INS[parentName]
  if (symbol !== undefined)
    return [{ name: `[${symbol}]`, type: `${parent.getText()}[typeof ${symbol}]`, isOptional: false }]
  const declaration = declarations.get(parentName)?.[0]
  if (declaration === undefined || !ts.isInterfaceDeclaration(declaration))
    throw new Error(`unsupported parent in the report: ${parent.getText()}`)
  // In the reports, a generic interface has one type parameter.
  const [parameter, argument] = [
    declaration.typeParameters?.[0]?.name.text,
    parent.typeArguments?.[0]?.getText(),
  ]
  return membersOf(declarations, declaration).map((member) =>
    parameter === undefined || argument === undefined
      ? member
      : { ...member, type: member.type.replace(new RegExp(`\\b${parameter}\\b`, 'g'), argument) },
  )
}

/** Returns the members of a parent `AddedMethods<T>`, which callers use without a check and implementations may omit. */
function addedMembers(
  declarations: Declarations,
  parent: ts.ExpressionWithTypeArguments,
): readonly ts.TypeElement[] | undefined {
  const [argument] = parent.typeArguments ?? []
  if (parent.expression.getText() !== 'AddedMethods' || argument === undefined) return undefined
  const type = declarations.get(argument.getText())?.[0] ?? argument
  return ts.isInterfaceDeclaration(type) || ts.isTypeLiteralNode(type) ? [...type.members] : undefined
}

function parentsOf({
  heritageClauses,
}: ts.ClassDeclaration | ts.InterfaceDeclaration): readonly ts.ExpressionWithTypeArguments[] {
  return (heritageClauses ?? []).flatMap(({ types }) => [...types])
}

/** Whether the type is a union of string literals. A single literal is a discriminant, which must not change. */
function isStringUnion(type: ts.TypeNode): boolean {
  return (
    ts.isUnionTypeNode(type) &&
    type.types.every((part) => ts.isLiteralTypeNode(part) && ts.isStringLiteral(part.literal))
  )
}

/** Omits defaults, because merging two lists could put a required type parameter after an optional one. */
function formatTypeParameters(...lists: readonly Generics[]): string {
  const all = lists.flatMap((list) => [...(list ?? [])])
  const entries = all.map(({ name, constraint }) =>
    constraint === undefined ? name.text : `${name.text} extends ${constraint.getText()}`,
  )
  return entries.length === 0 ? '' : `<${entries.join(', ')}>`
}

function formatTypeArguments(list: Generics): string {
  return list === undefined ? '' : `<${list.map(({ name }) => name.text).join(', ')}>`
}

function isReadonly(member: ts.PropertySignature | ts.PropertyDeclaration): boolean {
  return member.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.ReadonlyKeyword) ?? false
}

function isStatic(member: ts.MethodSignature | ts.MethodDeclaration): boolean {
  return member.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.StaticKeyword) ?? false
}

function isAbstract(declaration: ts.ClassDeclaration | ts.InterfaceDeclaration): boolean {
  return declaration.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.AbstractKeyword) ?? false
}
