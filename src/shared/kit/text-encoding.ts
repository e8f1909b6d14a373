/** Text files are UTF-8. No other encoding is guessed, because a wrong guess could change a password. */

export const NOT_UTF8 = 'it is not UTF-8 text; save it as UTF-8';

/** The text without a byte order mark, or undefined for any other encoding. */
export function textIfUtf8(bytes: Uint8Array): string | undefined {
  // UTF-16 without a byte order mark can be valid UTF-8, but has NUL bytes.
  if (bytes.includes(0)) return undefined;
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** @throws Error for any other encoding; the caller names the file */
export function utf8Text(bytes: Uint8Array): string {
  const text = textIfUtf8(bytes);
  if (text === undefined) throw new Error(NOT_UTF8);
  return text;
}
