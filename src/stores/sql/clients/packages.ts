import { isMissing, undefinedIfMissing, undefinedIfStub } from '../../../util/client-library.js'

/** Loads each client library, or resolves to undefined. `client-library.ts` says why each is written out like this. */
export const PACKAGES = {
  pg: async (): Promise<unknown> => {
    try {
      return undefinedIfStub(require('pg'))
    } catch (error) {
      if (isMissing(error)) return undefined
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
      if (isMissing(error)) return undefined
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
      if (isMissing(error)) return undefined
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
      if (isMissing(error)) return undefined
    }
    try {
      return await import('mariadb')
    } catch (error) {
      return undefinedIfMissing(error)
    }
  },
} as const
