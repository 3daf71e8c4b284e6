// Takes a lock, and says in its first turn after a long pause whether it still has that.
import { Holdfast } from '../../../src/index.js'

const LONG_PAUSE_MS = 2_000

const holdfast = await Holdfast.connect(process.argv[2] ?? '', { lockWatchdogTimeout: 3_000 })
const lease = await holdfast.lock('stopped').acquire()
console.log('in')
let lastMs = Date.now()
setInterval(() => {
  const pausedMs = Date.now() - lastMs
  lastMs = Date.now()
  // On a busy machine it may be lost before.
  if (pausedMs < LONG_PAUSE_MS && lease.held) return
  console.log(lease.held ? 'held' : 'lost')
  process.exit()
}, 20)
