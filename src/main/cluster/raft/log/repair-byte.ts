/**
 * Repairs one corrupt byte using only the checksum. A CRC is linear, so the difference of two
 * checksums identifies the byte and its position. The caller must authenticate the result.
 */
import { crc32 } from 'node:zlib';

const POLYNOMIAL = 0xed_b8_83_20;

/** The CRC-32 table. */
const TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let rest = byte;
  for (let bit = 0; bit < 8; bit += 1) rest = (rest >>> 1) ^ ((rest & 1) === 1 ? POLYNOMIAL : 0);
  return rest >>> 0;
});

/** The inverse of `TABLE`, by the top eight bits of each value, which are unique. */
const BYTE_OF = new Uint8Array(256);
for (const [byte, added] of TABLE.entries()) BYTE_OF[added >>> 24] = byte;

/** The bytes with one changed to match `checksum`; undefined if one is not enough. */
export function repairByte(bytes: Uint8Array, checksum: number): Buffer | undefined {
  let difference = (crc32(bytes) ^ checksum) >>> 0;
  const isOneByte = [0xff, 0xff_00, 0xff_00_00, 0xff_00_00_00].some(
    (mask) => (difference & ~mask) === 0,
  );
  if (isOneByte) return Buffer.from(bytes); // the checksum itself is corrupt
  for (let at = bytes.length - 1; at >= 0; at -= 1) {
    const byte = BYTE_OF[difference >>> 24] ?? 0;
    const before = (difference ^ (TABLE[byte] ?? 0)) >>> 0;
    if (before === 0) {
      const repaired = Buffer.from(bytes);
      repaired[at]! ^= byte;
      return repaired;
    }
    difference = ((before << 8) | byte) >>> 0;
  }
  return undefined;
}
