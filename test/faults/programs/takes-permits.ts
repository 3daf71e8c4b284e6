/** Acquires two semaphore permits and never releases them. Arguments: port, semaphore name. */
import { Redis } from 'ioredis'
import { Holdfast } from '../../../src/index.js'

const [port, name = ''] = process.argv.slice(2)
const holdfast = new Holdfast(new Redis({ port: Number(port) }))
await holdfast.semaphore(name, { permits: 2 }).acquire(2)
console.log('taken')
