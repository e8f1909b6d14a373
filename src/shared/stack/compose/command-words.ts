/** Splits a `command` or `entrypoint` string as Docker Compose does, which is not quite as a shell does (MNG97). */

const PART = new RegExp(
  [
    /(?<space>[ \t\r\n]+)/,
    /(?<operator>[;&|<>])/,
    /'(?<single>[^']*)'/,
    /"(?<double>(?:[^"\\]|\\.)*)"/,
    // A substitution is not run, and stays as it is written.
    /(?<verbatim>`(?:[^`\\]|\\.)*`|\$\((?:[^()\\]|\\.)*\))/,
    /(?<plain>\\.|[^'"`()\\])/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gsy',
);

const CONTROLS: Readonly<Record<string, string>> = { n: '\n', t: '\t' };

const unescaped = (text: string): string =>
  text.replaceAll(/\\(.)/gs, (_, char: string) => CONTROLS[char] ?? char);

/** Undefined for a string that Compose refuses, such as one with an unquoted parenthesis. */
export function composeWords(text: string): readonly string[] | undefined {
  const words: string[] = [];
  let word: string | undefined;
  let rest = text.length;
  for (const { 0: part, groups = {} } of text.matchAll(PART)) {
    const { space, operator, single, double, verbatim, plain = '' } = groups;
    rest -= part.length;
    if (operator !== undefined) {
      const isDescriptor = operator === '>' && /^\d+$/.test(word ?? '');
      return word === undefined || isDescriptor ? words : [...words, word];
    }
    if (space === undefined)
      word = (word ?? '') + (single ?? verbatim ?? unescaped(double ?? plain));
    else if (word !== undefined) {
      words.push(word);
      word = undefined;
    }
  }
  if (rest > 0) return undefined;
  return word === undefined ? words : [...words, word];
}
