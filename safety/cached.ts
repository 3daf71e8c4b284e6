import type { Story } from './story.js'

/** Computes a figure once for each history. The report is rewritten after every deployment, with all earlier ones. */
export function cached<T>(compute: (story: Story) => T): (story: Story) => T {
  const results = new WeakMap<Story, T>()
  return (story) => {
    const result = results.get(story) ?? compute(story)
    results.set(story, result)
    return result
  }
}
