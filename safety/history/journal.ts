/** Stores histories on disk, with one file per process and one JSON line per event. */
import { openSync, readdirSync, readFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { Entry, JournalLine } from './events.ts'

const EXTENSION = '.jsonl'

/** The machine's monotonic clock in milliseconds. */
export function now(): number {
  return Number(process.hrtime.bigint() / 1_000n) / 1_000
}

/** Appends a process's events to its file without buffering, so that `kill -9` loses nothing. */
export class Journal {
  readonly #fileDescriptor: number

  constructor(folder: string, process: string) {
    this.#fileDescriptor = openSync(join(folder, process + EXTENSION), 'a')
  }

  write(line: JournalLine): void {
    writeSync(this.#fileDescriptor, JSON.stringify(line) + '\n')
  }
}

/** Reads the events that all processes have recorded so far, sorted by time. */
export function readJournals(folder: string): Entry[] {
  const files = readdirSync(folder).filter((file) => file.endsWith(EXTENSION))
  return files.flatMap((file) => readJournal(folder, file)).sort((a, b) => a.t - b.t)
}

function readJournal(folder: string, file: string): Entry[] {
  const process = file.slice(0, -EXTENSION.length)
  const lines = readFileSync(join(folder, file), 'utf8').split('\n')
  // The last line is empty, or incomplete because its process was killed while writing.
  return lines.slice(0, -1).map((line) => ({ ...(JSON.parse(line) as JournalLine), process }))
}
