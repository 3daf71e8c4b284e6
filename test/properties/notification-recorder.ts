import pg from 'pg'
import { channelOf } from '../../src/stores/sql/dialects/names.ts'
import type { StateView } from './redis-harness.ts'

const STEP_END_CHANNEL = 'step_end'

/** Records what PostgreSQL sends on the channels of a view's topics. */
export class NotificationRecorder {
  readonly #client: pg.Client
  readonly #formats = new Map<string, ReturnType<StateView['topics']>[number][1]>()
  readonly #messages: string[] = []

  private constructor(client: pg.Client) {
    this.#client = client
    client.on('notification', ({ channel, payload }) => {
      const format = this.#formats.get(channel)
      this.#messages.push(...[format?.(payload === '0' ? 'one' : 'all') ?? []].flat())
    })
  }

  static async open(url: string): Promise<NotificationRecorder> {
    const client = new pg.Client(url)
    await client.connect()
    await client.query(`LISTEN ${STEP_END_CHANNEL}`)
    return new NotificationRecorder(client)
  }

  async listen({ names, topics }: StateView, prefix: string): Promise<void> {
    this.#formats.clear()
    for (const [topic, format] of names.flatMap((name) => topics(name)))
      this.#formats.set(channelOf({ ...topic, name: prefix + topic.name }), format)
    await this.#client.query(Array.from(this.#formats.keys(), (channel) => `LISTEN ${channel};`).join(''))
  }

  /** Returns the messages since the last call. A session receives its own notification after all earlier ones. */
  async take(): Promise<readonly string[]> {
    await this.#client.query(`NOTIFY ${STEP_END_CHANNEL}`)
    return this.#messages.splice(0)
  }

  close(): Promise<void> {
    return this.#client.end()
  }
}
