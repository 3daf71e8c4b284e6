/** Parsing the replica lines of INFO, as Redis 7.0, Redis 8.6 and Valkey 9 print them. */
import { describe, expect, it } from 'vitest'
import { parseInfoFields } from '../../../src/stores/redis/clients/replies.ts'
import { listedReplicas } from '../../../src/engine/replicas.ts'

const listed = (...lines: readonly string[]) =>
  listedReplicas(
    parseInfoFields(['# Replication', 'role:master', ...lines, 'repl_backlog_size:1048576'].join('\r\n')),
  )

describe('listedReplicas()', () => {
  it('counts replicas with state=online as online', () => {
    const line = 'ip=10.0.0.2,port=6379,state=online,offset=740,lag=0'
    expect(listed('connected_slaves:2', `slave0:${line}`, `slave1:${line},type=replica`)).toEqual({
      online: 2,
      syncing: [],
    })
  })

  it.each(['wait_bgsave', 'send_bulk', 'send_bulk_and_stream', 'bg_transfer'])(
    'lists a replica with state=%s as syncing',
    (state) => {
      expect(listed('connected_slaves:1', `slave0:ip=a,port=1,state=${state},offset=0,lag=0`)).toEqual({
        online: 0,
        syncing: ['a:1'],
      })
    },
  )

  it("counts the two connections of Valkey's dual-channel sync as one replica, and ignores a replica that INFO does not describe", () => {
    const twice = [
      'wait_bgsave,offset=0,lag=0,type=rdb-channel',
      'bg_transfer,offset=0,lag=0,type=main-channel',
    ]
    const lines = twice.map((rest, n) => `slave${String(n)}:ip=a,port=1,state=${rest}`)
    expect(listed('connected_slaves:2', ...lines).syncing).toEqual(['a:1'])
    expect(listed('connected_slaves:1')).toEqual({ online: 0, syncing: [] })
  })
})
