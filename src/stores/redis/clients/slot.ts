/** CRC-16/XMODEM, the checksum of the Redis Cluster specification. */
function crcOf(byte: number): number {
  let crc = byte << 8
  for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ 0x1021
  return crc & 0xffff
}

/** Built on first use, because most programs have no cluster. */
let crcTable: Uint16Array | undefined

/** Returns the cluster hash slot of a key. If the key has a hash tag, only the tag is hashed. */
export function slotOf(key: string): number {
  const openBraceIndex = key.indexOf('{')
  const closeBraceIndex = openBraceIndex === -1 ? -1 : key.indexOf('}', openBraceIndex + 1)
  const tag = closeBraceIndex > openBraceIndex + 1 ? key.slice(openBraceIndex + 1, closeBraceIndex) : key
  const table = (crcTable ??= Uint16Array.from({ length: 256 }, (_, byte) => crcOf(byte)))
  let crc = 0
  for (const byte of Buffer.from(tag)) crc = ((crc << 8) & 0xffff) ^ (table[((crc >> 8) ^ byte) & 0xff] ?? 0)
  return crc % 16_384
}
