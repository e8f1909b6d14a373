/** Text measured in terminal columns: East Asian characters and emoji take two, combining marks none. */
import { createRequire } from 'node:module';
import type stringWidth from 'string-width';

const isAscii = (text: string): boolean => !/[^ -~]/.test(text);

/** The library's Unicode patterns are slow to load, and most commands print only ASCII. */
function loadLibrary(): { readonly default: typeof stringWidth } {
  const require = createRequire(import.meta.url);
  return require('string-width');
}

let library: ReturnType<typeof loadLibrary> | undefined;

export const widthOf = (text: string): number =>
  isAscii(text) ? text.length : (library ??= loadLibrary()).default(text);

export const padded = (text: string, width: number): string =>
  text + ' '.repeat(Math.max(0, width - widthOf(text)));

/** A character with its modifiers and combining marks, and whatever is joined to it. */
const CHARACTER = /\p{RI}{2}|.(?:[\p{M}\p{Emoji_Modifier}]|\u200D.)*/gsu;

/** Cuts a word into pieces of at most `width` columns, never inside a character. */
export function piecesOf(word: string, width: number): readonly string[] {
  if (widthOf(word) <= width) return [word];
  const pieces: string[] = [];
  let piece = '';
  let used = 0;
  for (const [character] of word.matchAll(CHARACTER)) {
    const columns = widthOf(character);
    if (piece !== '' && used + columns > width) {
      pieces.push(piece);
      [piece, used] = ['', 0];
    }
    piece += character;
    used += columns;
  }
  return [...pieces, piece];
}
