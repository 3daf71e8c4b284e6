// A TypeDoc plugin that shows the members of `AddedMethods<T>` like any others. They are declared optional only so
// that mocks written for earlier releases still compile: Holdfast's own objects always have them.
import { Converter, ReflectionFlag, ReflectionKind } from 'typedoc'

const WRAPPER = 'AddedMethods'

/**
 * Returns the names of the members that an interface inherits from the wrapper, directly or through its parents.
 * @param {import('typescript').Type} type
 * @returns {string[]}
 */
function addedNamesOf(type) {
  if (type.aliasSymbol?.name === WRAPPER) return type.getProperties().map(({ name }) => name)
  return (type.target ?? type).getBaseTypes()?.flatMap(addedNamesOf) ?? []
}

/**
 * @param {import('typedoc').Context} context
 * @param {import('typedoc').DeclarationReflection} member
 */
function showAsRequired(context, member) {
  if (!member.flags.isOptional || !member.parent.kindOf(ReflectionKind.Interface)) return
  const owner = context.checker.getDeclaredTypeOfSymbol(context.getSymbolFromReflection(member.parent))
  if (!addedNamesOf(owner).includes(member.name)) return
  member.setFlag(ReflectionFlag.Optional, false)
  // The wrapper turns a property's type T into `T | (T & void)`.
  if (member.type?.type === 'union')
    member.type.types = member.type.types.filter(({ types }) => !types?.some(({ name }) => name === 'void'))
}

/** @param {import('typedoc').Context} context */
function hideWrapper({ project }) {
  for (const reflection of Object.values(project.reflections)) {
    if (reflection.inheritedFrom?.name.startsWith(`${WRAPPER}.`)) reflection.inheritedFrom = undefined
    const parents = reflection.extendedTypes?.filter(({ name }) => name !== WRAPPER)
    if (parents !== undefined) reflection.extendedTypes = parents.length > 0 ? parents : undefined
  }
}

/** @param {import('typedoc').Application} application */
export function load({ converter }) {
  converter.on(Converter.EVENT_CREATE_DECLARATION, showAsRequired)
  converter.on(Converter.EVENT_RESOLVE_BEGIN, hideWrapper)
}
