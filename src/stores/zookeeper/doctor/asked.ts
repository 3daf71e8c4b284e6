import { isError } from '../../../util/errors.js'
import type { Asked } from '../../../engine/examination.js'

/** Resolves to the result, or to the reason why there is none. Never rejects. */
export async function asked<T>(work: Promise<T>): Promise<Asked<T>> {
  try {
    return { value: await work }
  } catch (error) {
    return { why: messageOf(error) }
  }
}

/** The message of a thrown value. */
export function messageOf(error: unknown): string {
  return isError(error) ? error.message : String(error)
}
