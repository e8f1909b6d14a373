/** Writes a file of variables from which Compose reads exactly these values. */
import type { Definition } from '../../model/variables.ts';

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

const quotedTemplate = (template: string): string =>
  /^[\w./:@,+=?&${}-]*$/.test(template)
    ? template
    : `"${template.replaceAll(/[\\"]|[\p{Cc}&&\p{ASCII}]/gv, escaped)}"`;

export const envText = (variables: readonly Definition[]): string =>
  variables
    .map(
      ({ name, value, template }) =>
        `${name}=${template ? quotedTemplate(template) : quoted(value)}\n`,
    )
    .join('');
