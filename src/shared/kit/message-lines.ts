/** Keeps a newline inside a value from starting a line of its own, which could pass for another message. */

/** One line, or several. A newline inside a line comes from a value, and is escaped. */
export type Message = string | readonly string[];

export const escapeNewlines = (text: string): string => text.replaceAll('\n', String.raw`\n`);

export const messageText = (message: Message): string =>
  typeof message === 'string' ? escapeNewlines(message) : message.map(escapeNewlines).join('\n');

/** The text on one line: each run of control characters becomes a space. */
export const singleLine = (text: string): string =>
  text.replaceAll(/[\p{Cc}\u2028\u2029\p{Bidi_Control}]+/gu, ' ');

/** Each line with its newline, for printing. */
export const printedLines = (lines: readonly string[]): string =>
  lines.map((line) => `${escapeNewlines(line)}\n`).join('');
