/** Independent Redis servers for red lock tests. */
import type { Holdfast, HoldfastOptions, RedLock, RedLockOptions } from '../../../src/index.js'
import { eventually } from '../../support/eventually.js'
import { openScene, type Scene } from './fixture.js'

/** Starts `count` servers. */
export async function openServers(count: number): Promise<Servers> {
  return new Servers(await Promise.all(Array.from({ length: count }, () => openScene())))
}

/** A group of servers, with one fixture each. */
export class Servers implements AsyncDisposable {
  readonly scenes: readonly Scene[]

  /** Use {@link openServers}. */
  constructor(scenes: readonly Scene[]) {
    this.scenes = scenes
  }

  /** Returns the fixture of the server at this index. */
  at(place: number): Scene {
    const scene = this.scenes[place]
    if (scene === undefined) throw new Error(`there is no server ${String(place)}`)
    return scene
  }

  /** Returns one Holdfast per server, as a single process would have. */
  process(options: HoldfastOptions = {}): readonly Holdfast[] {
    return this.scenes.map((scene) => scene.holdfast(options))
  }

  /** Returns a red lock over all servers, on new connected clients. */
  async red(name: string, options: HoldfastOptions = {}, red: RedLockOptions = {}): Promise<RedLock> {
    return redOn(name, this.process(options), red)
  }

  /** Counts the servers that have the key. The caller must list only responsive servers. */
  async count(
    name: string,
    places: readonly number[] = this.scenes.map((_, place) => place),
  ): Promise<number> {
    const there = await Promise.all(places.map((place) => this.at(place).command('EXISTS', name)))
    return there.filter((one) => one === 1).length
  }

  /** Resolves once none of the listed servers has the key. */
  untilGone(name: string, places?: readonly number[]): Promise<void> {
    return eventually(async () => (await this.count(name, places)) === 0, `${name} is gone everywhere`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { server } of this.scenes) if (server.running) server.resume()
    await Promise.all(this.scenes.map((scene) => scene[Symbol.asyncDispose]()))
  }
}

/** Returns a red lock over these members, once all of them are connected. */
export async function redOn(
  name: string,
  members: readonly Holdfast[],
  options: RedLockOptions = {},
): Promise<RedLock> {
  await Promise.all(members.map((member) => member.lock(name).isLocked()))
  const [first] = members
  if (first === undefined) throw new Error('there is no server')
  return first.redLock(name, members, options)
}
