// Client libraries are optional, and are loaded by `require` first and `import()` second: Jest has no `import()`,
// and a bundle written as ESM may have no `require`. Each call names its package by a literal and stands in a
// `try`, so that bundlers include the installed packages and accept the absence of the others.
import { isDeepStrictEqual } from 'node:util'
import { isError } from './errors.js'

/** Vite 8 replaces an optional peer dependency that is not installed by a module that throws this. */
const VITE_STUB = /^Could not resolve "[^"]+" imported by "holdfast"/
/** ncc replaces it by `eval('require')(name)`, which throws this in an ESM bundle. */
const NCC_STUB = /ReferenceError: require is not defined.*\n\s+at eval /

/** Whether loading a package failed because it is not installed. Under Jest the error is not an `instanceof Error`. */
export function isMissing(error: unknown): boolean {
  const { code, message, stack } = Object(error) as { code?: unknown; message?: unknown; stack?: unknown }
  return (
    /MODULE_NOT_FOUND/.test(String(code)) || VITE_STUB.test(String(message)) || NCC_STUB.test(String(stack))
  )
}

/** A required package, or undefined for the `{ default: {} }` that Vite 7 puts in the place of a missing one. */
export function undefinedIfStub(library: unknown): unknown {
  const exported = library as { default?: unknown }
  return Object.keys(exported).length === 1 && isDeepStrictEqual(exported.default, {}) ? undefined : library
}

/** For the `catch` around the import of a package: undefined if it is not installed. @throws what else went wrong */
export function undefinedIfMissing(error: unknown): unknown {
  if (isMissing(error)) return undefined
  throw error
}

/**
 * For a package that failed to load. Jest's CommonJS mode has no `import()`, and cannot `require` an ES module
 * such as postgres.js, so Node's own loader imports the package instead, or reports what is wrong with it.
 * @throws the given error, if it has another cause
 */
export async function importOutsideJest(name: string, error: unknown): Promise<unknown> {
  const { code } = Object(error) as { code?: unknown }
  if (!String(code).startsWith('ERR_VM_DYNAMIC_IMPORT_CALLBACK_MISSING')) throw error
  const { constants, runInThisContext } = process.getBuiltinModule('node:vm')
  const importing: unknown = runInThisContext(`import(${JSON.stringify(name)})`, {
    filename: import.meta.filename,
    importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
  })
  return await importing
}

/** What esbuild writes as ESM has no `require`, which CommonJS packages need. */
const ESM_BUNDLE_ADVICE =
  '. Write the bundle as CommonJS, or give it a `require`: see "Bundles" in docs/clients.md of the package holdfast'

/** A package that is there and does not work is nobody's server. */
export function loadFailure(name: string, error: unknown): TypeError {
  const why = isError(error) ? error.message : String(error)
  const advice = why.startsWith('Dynamic require of') ? ESM_BUNDLE_ADVICE : ''
  const what = `Holdfast.connect() finds the package '${name}', but cannot load it`
  return new TypeError(`${what}: ${why}${advice}`, { cause: error })
}

/**
 * Returns a loader that finds packages as the module at `location` would, or undefined without a location.
 * @throws TypeError if the location is not an absolute path or a file URL
 */
export function createPackageLoader(
  location: string | undefined,
): ((name: string) => Promise<unknown>) | undefined {
  if (location === undefined) return undefined
  if (!location.startsWith('file:') && !process.getBuiltinModule('node:path').isAbsolute(location))
    throw new TypeError(
      `resolveFrom must be an absolute path or a file URL, but is ${JSON.stringify(location)}`,
    )
  const load = process.getBuiltinModule('node:module').createRequire(location)
  return (name) => Promise.resolve(name).then<unknown>(load).catch(undefinedIfMissing)
}
