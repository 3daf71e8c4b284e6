/** How long each part of a test run took, beside the time that it may take on two cores. */

/** Minutes, by the first word of a part's title. */
const MINUTES = { quick: 5, full: 20, interop: 3, safety: 4 }

export class PartTimes {
  #parts = []

  /** Runs a part and notes how long it took. */
  async time(title, work) {
    const startedAt = performance.now()
    try {
      return await work()
    } finally {
      this.#parts.push({ title, minutes: (performance.now() - startedAt) / 60_000 })
    }
  }

  /** A line a part. */
  told() {
    const whole = this.#parts.reduce((sum, { minutes }) => sum + minutes, 0)
    return [...this.#parts.map(lineOf), `${whole.toFixed(1).padStart(5)} min  in all`]
  }
}

function lineOf({ title, minutes }) {
  const budget = MINUTES[title.split(/\W/, 1)[0]]
  const told = `${minutes.toFixed(1).padStart(5)} min  ${title}`
  if (budget === undefined) return told
  return `${told}, which ${minutes <= budget ? 'may' : 'MAY ONLY'} take ${budget}`
}
