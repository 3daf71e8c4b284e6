import { isMissing, unlessMissing, unlessStub } from '../../../util/client-library.js'

/** Loads each client library, or resolves to undefined. `client-library.ts` says why each is written out like this. */
export const PACKAGES = {
  pg: async (): Promise<unknown> => {
    try {
      return unlessStub(require('pg'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('pg')
    } catch (error) {
      return unlessMissing(error)
    }
  },
  mysql2: async (): Promise<unknown> => {
    try {
      return unlessStub(require('mysql2'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('mysql2')
    } catch (error) {
      return unlessMissing(error)
    }
  },
  postgres: async (): Promise<unknown> => {
    try {
      return unlessStub(require('postgres'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('postgres')
    } catch (error) {
      return unlessMissing(error)
    }
  },
  mariadb: async (): Promise<unknown> => {
    try {
      return unlessStub(require('mariadb'))
    } catch (error) {
      if (isMissing(error)) return undefined
    }
    try {
      return await import('mariadb')
    } catch (error) {
      return unlessMissing(error)
    }
  },
} as const
