/** Writes a file of variables from which Compose reads exactly these values. */

const ESCAPES: Readonly<Record<string, string>> = { '\n': 'n', '\r': 'r', '\t': 't' };

function escaped(character: string): string {
  if ('\\"$'.includes(character)) return `\\${character}`;
  return `\\${ESCAPES[character] ?? character.charCodeAt(0).toString(8).padStart(4, '0')}`;
}

/** Each value takes one line. Single quotes have no escape for a control character. */
function quoted(value: string): string {
  if (/^[\w./:@,+=-]*$/.test(value)) return value;
  if (!/['\\\p{Cc}]/u.test(value)) return `'${value}'`;
  return `"${value.replaceAll(/[\\"$]|[\p{Cc}&&\p{ASCII}]/gv, escaped)}"`;
}

export const envText = (values: ReadonlyMap<string, string>): string =>
  Array.from(values, ([name, value]) => `${name}=${quoted(value)}\n`).join('');
