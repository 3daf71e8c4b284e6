/** Parses Prometheus exporter output and PromQL selectors, and matches one against the other. */

/** One line of exporter output. */
export interface Sample {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

/** The label matchers of a PromQL selector. The metric name is the label `__name__`. */
export type Selector = readonly {
  readonly label: string
  readonly operator: string
  readonly value: string
}[]

/** Parses the text exposition format. `added` holds the labels that Prometheus adds when it scrapes. */
export function samplesOf(text: string, added: Readonly<Record<string, string>>): readonly Sample[] {
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  return lines.map((line) => {
    const [, name = '', list = '', value = ''] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? []
    if (name === '') throw new Error(`no sample: ${line}`)
    const own = [...list.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(([, label = '', text = '']) => [
      label,
      text,
    ])
    const labels = { ...added, ...(Object.fromEntries(own) as Record<string, string>) }
    return { name, labels, value: Number(value) }
  })
}

/** Returns the selectors for lock metrics in a PromQL query. */
export function selectorsIn(query: string): readonly Selector[] {
  const found = query.matchAll(/(holdfast_lock_(?:held|waiting|\w+_total))?(?:\{([^{}]*)\})?/g)
  return [...found]
    .filter(([all]) => all !== '')
    .map(([, name, matchers = '']) => [
      ...(name === undefined ? [] : [{ label: '__name__', operator: '=', value: name }]),
      ...[...matchers.matchAll(/(\w+)(=~|!~|!=|=)"((?:[^"\\]|\\.)*)"/g)].map(
        ([, label = '', operator = '', value = '']) => ({ label, operator, value }),
      ),
    ])
}

/** Whether the sample satisfies every matcher of the selector. */
export function matchesSelector(sample: Sample, selector: Selector): boolean {
  return selector.every(({ label, operator, value }) => {
    const actual = label === '__name__' ? sample.name : (sample.labels[label] ?? '')
    const equal = operator.includes('~') ? new RegExp(`^(?:${value})$`).test(actual) : actual === value
    return equal !== operator.startsWith('!')
  })
}
