import { inspect, type InspectOptions } from 'node:util'

/** Makes `console.log` print an object, or every instance of a prototype, as one line: `label { …fields }`. */
export function printAs<T extends object>(target: T, label: string, fieldsOf: (self: T) => object): void {
  Object.defineProperty(target, inspect.custom, {
    value(this: T, _depth: number, { colors = false }: InspectOptions = {}): unknown {
      try {
        return `${label} ${inspect(fieldsOf(this), { colors, breakLength: Infinity })}`
      } catch {
        // A proxy or a stub has no private fields, and logging it must not throw.
        return `[${label}]`
      }
    },
    configurable: true,
    writable: true,
  })
}
