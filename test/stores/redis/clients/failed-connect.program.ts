/** Connects to two servers that never reply, as each topology. Usage: PORT PORT */
import { connectTo } from '../../../../src/stores/redis/clients/connect.ts'

const [first = '', second = ''] = process.argv.slice(2)
const hosts = `127.0.0.1:${first},127.0.0.1:${second}`
const urls = [`redis://127.0.0.1:${first}`, `redis+cluster://${hosts}`, `redis+sentinel://${hosts}/main`]
const outcomes = await Promise.allSettled(urls.map((url) => connectTo(url, 150)))
console.error(outcomes.map(({ status }) => status).join())
