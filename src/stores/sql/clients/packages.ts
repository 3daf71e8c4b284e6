import { isPackageMissing, undefinedIfMissing, undefinedIfStub } from '../../../util/client-library.js'

/**
 * A loader for each client library, which resolves to undefined if the library is not installed. See
 * `client-library.ts` for why the loaders share no code.
 */
export const PACKAGES = {
  pg: async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('pg'))
    } catch (error) {
      if (isPackageMissing(error)) return undefined
    }
    try {
      return await import('pg')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
  mysql2: async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('mysql2'))
    } catch (error) {
      if (isPackageMissing(error)) return undefined
    }
    try {
      return await import('mysql2')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
  postgres: async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('postgres'))
    } catch (error) {
      if (isPackageMissing(error)) return undefined
    }
    try {
      return await import('postgres')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
  mariadb: async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('mariadb'))
    } catch (error) {
      if (isPackageMissing(error)) return undefined
    }
    try {
      return await import('mariadb')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
} as const
