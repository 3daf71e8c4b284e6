import { Option, type Command } from 'commander'

const LOCAL = 'redis://127.0.0.1:6379'

/** Adds the options that every command accepts. */
export function addGlobalOptions(holdfast: Command): void {
  holdfast
    .addOption(
      new Option('--url <address>', 'the server: redis://, postgres://, mysql://, zookeeper:// …')
        .env('HOLDFAST_URL')
        .default(LOCAL),
    )
    .addOption(new Option('--prefix <text>', 'prefix for lock names').env('HOLDFAST_PREFIX'))
    .option('--json', 'print JSON')
}
