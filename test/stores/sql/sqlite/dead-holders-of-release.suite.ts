/** One version frees the holds of another's ended processes, by the key `x` of a row. */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ensureRelease } from '../../../../tools/test/release.mjs'
import { libraryOf } from '../../../compat/releases/libraries.ts'
import { lockFileForTest } from './lock-file.ts'
import * as today from './programs.ts'

/** `writer` and `reader` are released commits, and default to the current version. */
export async function deadHoldersSuite({
  writer,
  reader,
}: {
  readonly writer?: string
  readonly reader?: string
}): Promise<void> {
  const { bundlePrograms } =
    writer === undefined
      ? today
      : ((await import(join(ensureRelease(writer), 'test/stores/sql/sqlite/programs.ts'))) as typeof today)
  const programOf = bundlePrograms('holder')
  const { connect } = await libraryOf(reader)

  test('keeps its holds while it lives, and the other version frees all but fixed leases when it ends', async () => {
    const { path, url } = lockFileForTest()
    const kinds = ['lock', 'mutex', 'reader', 'writer', 'permits', 'once', 'leaseTime']
    const holder = await today.startProgram([programOf('holder'), path, ...kinds])
    await using other = await connect(url)
    const objects = {
      lock: other.lock('lock'),
      mutex: other.mutex('mutex'),
      reader: other.readWriteLock('reader').write,
      writer: other.readWriteLock('writer').read,
      permits: other.permitSemaphore('permits'),
      leaseTime: other.lock('leaseTime'),
    }
    const findFree = async (): Promise<readonly string[]> => {
      const free: string[] = []
      for (const [kind, object] of Object.entries(objects)) {
        await using lease = await object.tryAcquire()
        if (lease !== null) free.push(kind)
      }
      return free
    }
    // This rewrites the row, which must keep the holder's key.
    await other.readWriteLock('reader').read.using(() => undefined)
    expect([await findFree(), await other.jobs()]).toMatchObject([[], [{ outcome: 'running' }]])
    await today.kill(holder)
    expect(await findFree()).toEqual(['lock', 'mutex', 'reader', 'writer', 'permits'])
    expect(await other.jobs()).toMatchObject([{ outcome: 'crashed' }])
  })
}
