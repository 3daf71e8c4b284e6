/** Makes many calls on free locks, collects garbage as V8 does in an idle process, and prints what is left. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { Session } from 'node:inspector/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/index.js'

const holdfast = await connect(String(process.argv[2]))
const context = new AsyncLocalStorage<object>()
const references: WeakRef<object>[] = []

function serve(done: () => void): void {
  const request = {}
  references.push(new WeakRef(request))
  const route = () => holdfast.lock('a').using(({ signal }) => [request, signal])
  void context.run(request, route).then(() => done())
}

while (references.length < 8_000) await new Promise<void>(serve)
// The library's short timers end.
await sleep(3_000)
const session = new Session()
session.connect()
await session.post('HeapProfiler.collectGarbage')
const requests = references.filter((reference) => reference.deref() !== undefined).length
console.error(JSON.stringify({ requests, ...holdfast.stats() }))
await holdfast.close()
