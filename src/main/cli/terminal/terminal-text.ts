/** Makes text from users, tasks and nodes safe to show on a terminal. */

const STYLE_END = '\u001B[0m';

/** A color or other style (SGR), a CRLF, a control character other than tab, or a bidirectional control. */
const SPECIAL =
  // oxlint-disable-next-line no-control-regex -- control characters are the subject
  /\u001B\[[\d;:]{0,37}m|\r\n|[\u0000-\u0008\u000A-\u001F\u007F-\u009F\u2028\u2029\p{Bidi_Control}]/gu;

/** JSON holds raw characters from U+007F up, so those get JSON's escape: it stays valid, with the same value. */
function escaped(character: string): string {
  const code = character.charCodeAt(0);
  const [mark, digits] = code < 0x7f ? ['x', 2] : ['u', 4];
  return `\\${mark}${code.toString(16).padStart(digits, '0')}`;
}

/**
 * Escapes every character that could move the cursor, send a command to the terminal or reorder text.
 * Styles are kept, and end with their line.
 */
export function harmless(text: string): string {
  let isStyled = false;
  const endStyle = (): string => {
    const end = isStyled ? STYLE_END : '';
    isStyled = false;
    return end;
  };
  const shown = text.replaceAll(SPECIAL, (found) => {
    if (found.endsWith('\n')) return `${endStyle()}\n`;
    if (found.length === 1) return escaped(found);
    isStyled = found !== STYLE_END;
    return found;
  });
  return shown + endStyle();
}

export { singleLine } from '../../../shared/kit/message-lines.ts';
