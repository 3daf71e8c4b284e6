/** Gives odd names to each kind of object, and prints the warnings. Their limit applies to the whole process. */
import { checkResource } from '../../../src/guards/fence.ts'
import { connect } from '../../../src/index.ts'

process.on('warning', ({ message, code }: NodeJS.ErrnoException) => console.log(`${code} ${message}`))
await using holdfast = await connect('memory:')

const CORRECT_NAMES = [
  ...[
    'plain name',
    'Zürich 東京',
    '👩\u200d🚀',
    'tenant\0user',
    '12\u00a0kg',
    '🏴\u{e0067}\u{e0062}\u{e007f}',
  ],
  ...['می\u200cخواهم', 'PDF\u200cها', 'សួស្តី\u200bពិភពលោក', 'ᠬᠠᠷ\u180eᠠ', '١\u200f/١', '\u200f5\u00a0\u200f₪'],
]
for (const name of CORRECT_NAMES) holdfast.lock(name)
await holdfast.lock('lock\r').acquire({ leaseTime: 60_000 })
console.log(await holdfast.lock('lock\r').isLocked(), await holdfast.lock('lock').isLocked())
holdfast.readWriteLock('\ufeffreadWriteLock')
holdfast.leader('leader\u00a0')
holdfast.semaphore('semaphore\u200b')
holdfast.permitSemaphore('permitSemaphore\u200d')
holdfast.countDownLatch('countDownLatch\u2028')
await holdfast.once('once\x1b', { every: 1_000 }, () => undefined)
holdfast.watch('watch\t')
checkResource('guärd\u202e')
for (let i = 0; i < 100; i++) holdfast.mutex(`mutex ${i}\0`)
await holdfast.close({ drain: 0 })
