/** Whole numbers of any size as lower-case base-36 text: ids and join tokens. */

/** The bytes, read as one big-endian number. */
export function bigEndian(bytes: Uint8Array): bigint {
  return bytes.length === 0 ? 0n : BigInt(`0x${Buffer.from(bytes).toString('hex')}`);
}

/** Base-36 digits of `value`, with zeros in front up to `width`. */
export function base36(value: bigint, width = 0): string {
  return value.toString(36).padStart(width, '0');
}

/** Of the 27 digits that a number of 17 bytes has when its top bit is set, an id has all but the first and the last. */
const ID_DIGITS = 25;
const DIGITS = Buffer.from('0123456789abcdefghijklmnopqrstuvwxyz');
/** Digits that one division gives: its remainder and three more bytes are exact in a double. */
const STEP = 5;

/** The number, three bytes a limb, the highest first: through a bigint an id is a quarter of what its task costs to make. */
const limbs = new Int32Array(6);
const text = Buffer.alloc(ID_DIGITS);

/** Divides the limbs; returns the remainder. */
function divide(divisor: number): number {
  let rest = 0;
  for (let i = 0; i < limbs.length; i += 1) {
    const value = rest * 2 ** 24 + limbs[i]!;
    const quotient = Math.floor(value / divisor);
    limbs[i] = quotient;
    rest = value - quotient * divisor;
  }
  return rest | 0;
}

/** An object id from the 17 random bytes at `from`, the top bit set. */
export function idFrom(random: Uint8Array, from = 0): string {
  limbs[0] = 0x8000 | (random[from]! << 8) | random[from + 1]!;
  for (let i = 1, at = from + 2; i < limbs.length; i += 1, at += 3) {
    limbs[i] = (random[at]! << 16) | (random[at + 1]! << 8) | random[at + 2]!;
  }
  divide(36);
  for (let end = ID_DIGITS; end > 0; end -= STEP) {
    let rest = divide(36 ** STEP);
    for (let at = end - 1; at >= end - STEP; at -= 1) {
      text[at] = DIGITS[rest % 36]!;
      rest = (rest / 36) | 0;
    }
  }
  return text.toString('latin1');
}
