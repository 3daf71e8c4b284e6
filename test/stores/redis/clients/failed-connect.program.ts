/** Connects to two servers that never reply, as each topology. Usage: LIBRARY PORT PORT */
import { connectTo } from '../../../../src/stores/redis/clients/connect.js'

const [library = '', first = '', second = ''] = process.argv.slice(2)
const loaded: unknown = await import(library)
const load = async (name: string) => (name === library.replace(/\d$/, '') ? loaded : undefined)
const hosts = `127.0.0.1:${first},127.0.0.1:${second}`
const urls = [`redis://127.0.0.1:${first}`, `redis+cluster://${hosts}`, `redis+sentinel://${hosts}/main`]
const outcomes = await Promise.allSettled(urls.map((url) => connectTo(url, 150, load)))
console.error(outcomes.map(({ status }) => status).join())
