/** Makes untrusted text safe to read: no character may hide, reorder or overwrite the text around it. */

// oxlint-disable-next-line no-control-regex -- these are the characters to replace
const HIDDEN = /[\0-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** Shows control characters and bidirectional overrides as escapes. Tabs and line ends stay. */
export const visible = (text: string): string =>
  text.replace(HIDDEN, (character) => {
    const code = character.charCodeAt(0);
    return code < 0x100
      ? `\\x${code.toString(16).padStart(2, '0')}`
      : `\\u${code.toString(16).padStart(4, '0')}`;
  });

/** A run of text in one style. `color` is 1 (red) to 6 (cyan); other colors use the default. */
export type Span = {
  readonly text: string;
  readonly color?: number | undefined;
  readonly bold?: boolean;
  readonly match?: boolean;
};

type Style = Pick<Span, 'color' | 'bold'>;

/** Control sequences, terminated operating system commands, and short sequences such as `ESC =` and `ESC ( B`. */
const SEQUENCE =
  // oxlint-disable-next-line no-control-regex -- escape sequences start with ESC
  /\x1b(?:\[([0-?]*)[ -/]*([@-~])|\][^\x07\x1b]*(?:\x07|\x1b\\)|[ -/]*[0-OQ-WYZ`-~])/g;

/** A line cannot create more elements than this; the rest of it keeps the last style. */
const SPANS_MAX = 64;

function styleAfter(before: Style, parameters: string): Style {
  let style = before;
  const codes = parameters.split(';').map((code) => Number(code.split(':')[0]));
  for (let at = 0; at < codes.length; at++) {
    const code = codes[at] ?? 0;
    if (code === 0) style = {};
    else if (code === 1 || code === 22) style = { ...style, bold: code === 1 };
    else if ((code >= 30 && code <= 39) || (code >= 90 && code <= 97)) {
      style = { ...style, color: code % 10 >= 1 && code % 10 <= 6 ? code % 10 : undefined };
    }
    // The arguments of a 256-color or RGB selection are not codes.
    if ((code === 38 || code === 48) && !parameters.includes(':')) {
      at += codes[at + 1] === 5 ? 2 : 4;
    }
  }
  return style;
}

/** Splits a log line at its color changes, and drops all other escape sequences. */
export function spansOf(line: string): Span[] {
  const source = line.replace(/\r?\n?$/, '');
  const spans: Span[] = [];
  let style: Style = {};
  let from = 0;
  const add = (raw: string): void => {
    if (raw === '') return;
    const last = spans.length === SPANS_MAX ? spans.pop() : undefined;
    const text = visible(raw);
    spans.push(last === undefined ? { ...style, text } : { ...last, text: last.text + text });
  };
  for (const { 0: sequence, 1: parameters = '', 2: command, index } of source.matchAll(SEQUENCE)) {
    add(source.slice(from, index));
    if (command === 'm') style = styleAfter(style, parameters);
    from = index + sequence.length;
  }
  add(source.slice(from));
  return spans;
}

export const plainText = (line: string): string =>
  spansOf(line)
    .map(({ text }) => text)
    .join('');

/** Marks the first occurrences of `needle`, also those that a change of color splits. */
export function withMatches(spans: readonly Span[], needle: string): readonly Span[] {
  if (needle === '') return spans;
  const whole = spans.map(({ text }) => text).join('');
  /** Where the matches start and end. */
  const edges: number[] = [];
  for (let at; edges.length < 2 * SPANS_MAX && (at = whole.indexOf(needle, edges.at(-1))) >= 0;)
    edges.push(at, at + needle.length);
  let [from, passed] = [0, 0];
  return spans.flatMap((span) => {
    const parts: Span[] = [];
    for (const end = from + span.text.length; from < end;) {
      while ((edges[passed] ?? Infinity) <= from) passed += 1;
      const to = Math.min(end, edges[passed] ?? end);
      parts.push({
        ...span,
        text: whole.slice(from, to),
        ...(passed % 2 === 1 && { match: true }),
      });
      from = to;
    }
    return parts;
  });
}
