/** Eviction and a full memory. */
import type { InfoFields } from '../../engine/facts.js'
import type { Find, Finding } from '../finding.js'

const NEARLY_FULL = 0.9

/** Judges `maxmemory` and its policy. */
export function judgeMemory(info: InfoFields, find: Find): readonly Finding[] {
  const policy = info.get('maxmemory_policy') ?? 'noeviction'
  const limit = Number(info.get('maxmemory') ?? 0)
  if (policy !== 'noeviction') return [limit > 0 ? eviction(find, policy, limit) : latent(find, policy)]
  const used = Number(info.get('used_memory') ?? 0)
  return limit > 0 && used > limit * NEARLY_FULL ? [full(find, used, limit)] : []
}

function eviction(find: Find, policy: string, limit: number): Finding {
  return find('error', 'eviction', {
    what: `maxmemory is ${megabytes(limit)} and maxmemory-policy is ${policy}.`,
    consequence:
      'when memory is full the server removes keys, locks among them: a second holder enters while the first still works. All lock keys have a TTL, so the volatile policies evict them first.',
    remedy: 'CONFIG SET maxmemory-policy noeviction, or keep locks on a server that is not a cache.',
  })
}

function latent(find: Find, policy: string): Finding {
  return find('note', 'eviction-latent', {
    what: `maxmemory-policy is ${policy}; maxmemory is 0, so that nothing is removed now.`,
    consequence: 'once maxmemory is set, locks can be evicted while they are held.',
    remedy: 'CONFIG SET maxmemory-policy noeviction.',
  })
}

function full(find: Find, used: number, limit: number): Finding {
  return find('warning', 'memory-full', {
    what: `${megabytes(used)} of maxmemory (${megabytes(limit)}) are in use, and nothing is evicted.`,
    consequence: 'when it is full nobody can acquire any more (OOM); releases and renewals still work.',
    remedy: 'raise maxmemory, or remove data.',
  })
}

function megabytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MB`
}
