/** The messages of PostgreSQL's wire protocol, as far as the simulator needs them. */

/** A message's type and content, one character for each byte. The first message of a client has no type. */
export interface Message {
  readonly type: string
  readonly body: string
}

export function encodeMessages(messages: readonly Message[]): Buffer {
  return Buffer.concat(
    messages.flatMap(({ type, body }) => {
      const length = Buffer.alloc(4)
      length.writeInt32BE(4 + body.length)
      return [Buffer.from(type), length, Buffer.from(body, 'latin1')]
    }),
  )
}

/** Returns a function that takes the next bytes of a stream, and returns the messages that they complete. */
export function messageSplitter(): (bytes: Buffer) => Message[] {
  let pending = Buffer.alloc(0)
  return (bytes) => {
    pending = Buffer.concat([pending, bytes])
    const messages: Message[] = []
    while (pending.length >= 5) {
      // A message without a type starts with the high byte of its length.
      const typeLength = pending[0] === 0 ? 0 : 1
      const end = typeLength + pending.readInt32BE(typeLength)
      if (pending.length < end) break
      messages.push({
        type: pending.toString('latin1', 0, typeLength),
        body: pending.toString('latin1', typeLength + 4, end),
      })
      pending = pending.subarray(end)
    }
    return messages
  }
}

export function isReady({ type }: Message): boolean {
  return type === 'Z'
}

export function query(sql: string): Message {
  return { type: 'Q', body: `${sql}\0` }
}

export function errorResponse(severity: 'ERROR' | 'FATAL', code: string, text: string): Message {
  return { type: 'E', body: `S${severity}\0V${severity}\0C${code}\0M${text}\0\0` }
}

/** Returns the statement name and the parameters of a Bind message. */
export function parseBind({ body }: Message): { statement: string; parameters: string[] } {
  const [portal = '', statement = ''] = body.split('\0', 2)
  const bytes = Buffer.from(body.slice(portal.length + statement.length + 2), 'latin1')
  let offset = 2 + 2 * bytes.readInt16BE(0) + 2
  const parameters = Array.from({ length: bytes.readInt16BE(offset - 2) }, () => {
    const start = offset + 4
    offset = start + Math.max(0, bytes.readInt32BE(offset))
    return bytes.toString('utf8', start, offset)
  })
  return { statement, parameters }
}
