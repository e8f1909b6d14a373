/** Escapes control characters in text on its way to a terminal. */

/** Colours and the like: they change nothing but how the text after them looks. */
// oxlint-disable-next-line no-control-regex -- it is meant
const STYLE = /^\u001B\[[\d;:]*m/;
const STYLE_END = '\u001B[0m';

/**
 * A line as a terminal may show it: what would move its cursor, change its title or speak to it otherwise
 * stands there in letters.
 */
export function harmless(line: string): string {
  let isStyled = false;
  const text = line.replaceAll(
    // oxlint-disable-next-line no-control-regex -- those are meant
    /[\u0000-\u0008\u000B-\u001F\u007F-\u009F]/g,
    (character, at: number) => {
      if (character === '\u001B' && STYLE.test(line.slice(at, at + 40))) {
        isStyled = true;
        return character;
      }
      if (character === '\r' && line[at + 1] === '\n') return '';
      return `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
    },
  );
  return isStyled ? text.replace(/\n?$/, (end) => `${STYLE_END}${end}`) : text;
}
