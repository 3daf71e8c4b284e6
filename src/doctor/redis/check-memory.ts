import type { InfoFields } from '../../engine/facts.ts'
import type { FindingFactory, Finding } from '../finding.ts'
import { NO_EVICTION_REMEDY } from '../remedies.ts'

const NEARLY_FULL_RATIO = 0.9

/** Checks whether the server can evict locks or is about to run out of memory. */
export function checkMemory(info: InfoFields, finding: FindingFactory): readonly Finding[] {
  const policy = info.get('maxmemory_policy')
  const mayEvict = policy !== undefined && policy !== 'noeviction'
  // Redis Cloud and Azure Managed Redis have a limit, but omit it.
  if (!info.has('maxmemory')) return mayEvict ? [evictionFinding(finding, policy, 'not reported')] : []
  const maxMemoryBytes = Number(info.get('maxmemory'))
  if (mayEvict)
    return [
      maxMemoryBytes > 0
        ? evictionFinding(finding, policy, formatMegabytes(maxMemoryBytes))
        : inactiveEvictionPolicyFinding(finding, policy),
    ]
  const usedBytes = Number(info.get('used_memory') ?? 0)
  return maxMemoryBytes > 0 && usedBytes > maxMemoryBytes * NEARLY_FULL_RATIO
    ? [memoryFullFinding(finding, usedBytes, maxMemoryBytes)]
    : []
}

function evictionFinding(finding: FindingFactory, policy: string, limit: string): Finding {
  return finding('error', 'eviction', {
    what: `maxmemory is ${limit} and maxmemory-policy is ${policy}.`,
    consequence:
      'when memory is full the server can evict a lock that is still held. Holdfast refuses new locks while it sees young keys being evicted, but a lock that goes before that can get a second holder.',
    remedy: NO_EVICTION_REMEDY,
  })
}

function inactiveEvictionPolicyFinding(finding: FindingFactory, policy: string): Finding {
  return finding('note', 'eviction-latent', {
    what: `maxmemory-policy is ${policy}, but maxmemory is 0, so no keys are evicted yet.`,
    consequence: 'once maxmemory is set, locks can be evicted while they are held.',
    remedy: NO_EVICTION_REMEDY,
  })
}

function memoryFullFinding(finding: FindingFactory, usedBytes: number, maxMemoryBytes: number): Finding {
  return finding('warning', 'memory-full', {
    what: `${formatMegabytes(usedBytes)} of maxmemory (${formatMegabytes(maxMemoryBytes)}) are in use.`,
    consequence:
      'once memory is full and nothing is evicted, no lock can be acquired (OOM); releases and renewals still work.',
    remedy: 'raise maxmemory, or remove data.',
  })
}

function formatMegabytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MB`
}
