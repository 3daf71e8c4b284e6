import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { TS_LOADER } from '../../support/ts-loader.ts'

export function promotionTests(libraries: readonly string[], url: () => string): void {
  test.each(libraries)(
    '%s: a free lock promotes at most 400 bytes to the old generation',
    async (library) => {
      const program = join(import.meta.dirname, 'promotion.program.ts')
      const args = ['--expose-gc', '--import', TS_LOADER, program, library, url()]
      const { stdout } = await promisify(execFile)(process.execPath, args)
      expect(JSON.parse(stdout)).toBeLessThanOrEqual(400)
    },
    180_000,
  )
}
