/** A temporary folder that is removed on disposal or when the process exits. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export class TempFolder implements Disposable {
  readonly path: string
  readonly #remove = (): void => {
    rmSync(this.path, { recursive: true, force: true })
  }

  constructor(prefix: string) {
    this.path = mkdtempSync(join(tmpdir(), prefix))
    process.on('exit', this.#remove)
  }

  /** Prevents removal at exit, so that the folder can be inspected. */
  keep(): void {
    process.off('exit', this.#remove)
  }

  [Symbol.dispose](): void {
    this.keep()
    this.#remove()
  }
}
