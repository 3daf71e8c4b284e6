import { isPackageMissing } from '../util/client-library.ts'

/**
 * Returns a function that loads a store's chunk on its first call, and returns the same store afterwards. That
 * function throws a `TypeError` if the chunk is missing, and not an `UnavailableError`, because a retry cannot help.
 */
export function loadOnce<Store>(load: () => Store): () => Store {
  let store: Store | undefined
  return () => {
    try {
      return (store ??= load())
    } catch (error) {
      if (!isPackageMissing(error)) throw error
      throw new TypeError(
        'Holdfast cannot find the file with the code for this store. If the package holdfast was replaced or ' +
          'removed after this process started, restart the process. Otherwise reinstall the package',
        { cause: error },
      )
    }
  }
}
