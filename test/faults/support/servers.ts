/** Independent Redis servers for red lock tests. */
import type { Holdfast, HoldfastOptions, RedLock, RedLockOptions } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { openFixture, type RedisFixture } from './fixture.ts'

/** Starts `count` servers. */
export async function openServers(count: number): Promise<Servers> {
  return new Servers(await Promise.all(Array.from({ length: count }, () => openFixture())))
}

/** A group of servers, with one fixture each. */
export class Servers implements AsyncDisposable {
  readonly fixtures: readonly RedisFixture[]

  /** Use {@link openServers}. */
  constructor(fixtures: readonly RedisFixture[]) {
    this.fixtures = fixtures
  }

  /** Returns the fixture of the server at this index. */
  at(index: number): RedisFixture {
    const fixture = this.fixtures[index]
    if (fixture === undefined) throw new Error(`there is no server ${String(index)}`)
    return fixture
  }

  /** Returns one Holdfast per server, as a single process would have. */
  holdfasts(options: HoldfastOptions = {}): readonly Holdfast[] {
    return this.fixtures.map((fixture) => fixture.holdfast(options))
  }

  /** Returns a red lock over all servers, on new connected clients. */
  async redLock(name: string, options: HoldfastOptions = {}, red: RedLockOptions = {}): Promise<RedLock> {
    return redLockOn(name, this.holdfasts(options), red)
  }

  /** Counts the servers that have the key. The caller must list only responsive servers. */
  async count(
    name: string,
    indexes: readonly number[] = this.fixtures.map((_, index) => index),
  ): Promise<number> {
    const replies = await Promise.all(indexes.map((index) => this.at(index).command('EXISTS', name)))
    return replies.filter((one) => one === 1).length
  }

  /** Resolves once none of the listed servers has the key. */
  untilGone(name: string, indexes?: readonly number[]): Promise<void> {
    return eventually(async () => (await this.count(name, indexes)) === 0, `${name} is gone everywhere`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { server } of this.fixtures) if (server.running) server.resume()
    await Promise.all(this.fixtures.map((fixture) => fixture[Symbol.asyncDispose]()))
  }
}

/** Returns a red lock over these members, once all of them are connected. */
export async function redLockOn(
  name: string,
  members: readonly Holdfast[],
  options: RedLockOptions = {},
): Promise<RedLock> {
  await Promise.all(members.map((member) => member.lock(name).isLocked()))
  const [first] = members
  if (first === undefined) throw new Error('there is no server')
  return first.redLock(name, members, options)
}
