/** What a primary says of its replicas. */
import type { InfoFields } from './facts.js'

/** The replicas that a primary lists. `connected_slaves` tells more: also who only takes a copy of the data. */
export interface ListedReplicas {
  /** How many follow it, or load the copy that they were sent. No others are counted by WAIT. */
  readonly online: number
  /** The addresses of those that are still sent their first copy. */
  readonly syncing: readonly string[]
}

/** Reads them in the fields of INFO. */
export function listedReplicas(info: InfoFields): ListedReplicas {
  const lines = [...info].filter(([name, line]) => /^slave\d+$/.test(name) && line.includes('state='))
  const online = lines.filter(([, line]) => /\bstate=online\b/.test(line))
  const behind = lines.filter((line) => !online.includes(line)).map(([, line]) => addressIn(line))
  // Valkey has two lines for a replica that takes its copy over a connection of its own.
  return { online: online.length, syncing: [...new Set(behind)] }
}

/** The addresses of those that may take over. */
export function replicaAddresses(info: InfoFields): readonly string[] {
  const lines = [...info].filter(([name, line]) => /^slave\d+$/.test(name) && line.includes('state=online'))
  return [...new Set(lines.map(([, line]) => addressIn(line)))]
}

function addressIn(line: string): string {
  return /ip=([^,]*),port=(\d+)/.exec(line)?.slice(1).join(':') ?? line
}
