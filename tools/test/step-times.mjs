// Measures each step of a test run and compares it with its time budget.
// The budgets assume a machine with two CPU cores.

/** The time budget of each step, keyed by the first word of the step's title. */
const BUDGET_MINUTES = { quick: 3, full: 12, interop: 3, safety: 4 }

export class StepTimes {
  #steps = []

  /** Runs a step and records its duration. */
  async time(title, work) {
    const startedAt = performance.now()
    try {
      return await work()
    } finally {
      this.#steps.push({ title, minutes: (performance.now() - startedAt) / 60_000 })
    }
  }

  /** Returns one line for each step, and one for the total. */
  summary() {
    const totalMinutes = this.#steps.reduce((sum, { minutes }) => sum + minutes, 0)
    return [...this.#steps, { title: 'total', minutes: totalMinutes }].map(formatStep)
  }
}

function formatStep({ title, minutes }) {
  const budget = BUDGET_MINUTES[title.split(/\W/, 1)[0]]
  const line = `${minutes.toFixed(1).padStart(5)} min  ${title}`
  if (budget === undefined) return line
  return `${line} (${minutes <= budget ? 'budget' : 'OVER ITS BUDGET of'} ${budget} min)`
}
