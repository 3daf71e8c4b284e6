// A locker for @tus/server. An upload stalls on one server, whose request keeps the lock. The client resumes on another
// server, which asks the stalled request to let go. The servers would normally be separate processes.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { FileStore } from '@tus/file-store'
import { ERRORS, Server, type Locker } from '@tus/server'
import { connect, type Holdfast, type Lease } from 'holdfast'

function createLocker(holdfast: Holdfast): Locker {
  return {
    newLock(id) {
      let lease: Lease | null = null
      return {
        async lock(signal, cancel) {
          lease = await holdfast
            .lock(`lock:upload:${id}`)
            .tryAcquire({ requestRelease: true, waitTime: 30_000, signal })
          // tus responds with the status and body of the error.
          if (lease === null) throw Object.assign(new Error('The upload is locked'), ERRORS.ERR_LOCK_TIMEOUT)
          // Stop writing when another request asks, and also if the lease is lost.
          for (const stop of [lease.releaseRequested, lease.signal]) {
            if (stop.aborted) await cancel()
            else stop.addEventListener('abort', () => void cancel())
          }
        },
        async unlock() {
          await lease?.release()
        },
      }
    },
  }
}

async function startServer(directory: string): Promise<{ url: string; close(): Promise<void> }> {
  const holdfast = await connect(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
  const tus = new Server({
    path: '/files',
    datastore: new FileStore({ directory }),
    locker: createLocker(holdfast),
  })
  const server = tus.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    url: `http://127.0.0.1:${String((server.address() as AddressInfo).port)}/files`,
    async close() {
      // This example has all its responses by now. A real server must drain first: see
      // docs/recipes/http-server.md.
      server.close().closeAllConnections()
      await holdfast.close()
    },
  }
}

const TUS = { 'tus-resumable': '1.0.0' }
const PATCH = { ...TUS, 'content-type': 'application/offset+octet-stream' }
const directory = await mkdtemp(join(tmpdir(), 'uploads-'))
const one = await startServer(directory)
const other = await startServer(directory)
try {
  const created = await fetch(one.url, { method: 'POST', headers: { ...TUS, 'upload-length': '10' } })
  const id = basename(created.headers.get('location') ?? '')
  const uploaded = (): Promise<string> => readFile(join(directory, id), 'utf8')

  // The client sends half of the file, and its connection goes silent.
  const headers = { ...PATCH, 'upload-offset': '0', 'content-length': '10' }
  request(`${one.url}/${id}`, { method: 'PATCH', headers })
    .on('error', () => undefined)
    .write('01234')
  while ((await uploaded()) !== '01234') await sleep(10)

  const status = await fetch(`${other.url}/${id}`, { method: 'HEAD', headers: TUS })
  const offset = status.headers.get('upload-offset') ?? ''
  await fetch(`${other.url}/${id}`, {
    method: 'PATCH',
    headers: { ...PATCH, 'upload-offset': offset },
    body: '56789',
  })
  assert.equal(await uploaded(), '0123456789')
  console.log(`the upload resumed on the other server at byte ${offset}`)
} finally {
  await Promise.all([one.close(), other.close()])
  await rm(directory, { recursive: true })
}
