/**
 * Draws a series of screens as a looping SVG. GitHub shows it as an image, which may run no script and load no font.
 * Each line is therefore one text element, which SMIL makes visible for as long as it stays the same.
 */

const COLORS = {
  plain: '#e6edf3',
  dim: '#9198a1',
  command: '#79c0ff',
  good: '#56d364',
  bad: '#ff7b72',
} as const;

export type Line = { readonly text: string; readonly color: keyof typeof COLORS };

export type Screen = {
  readonly title: Line;
  readonly clock: Line;
  /** The terminal. Long lines wrap, and only the last rows are drawn. */
  readonly body: readonly Line[];
  readonly status: Line;
};

export type Frame = { readonly atMs: number; readonly screen: Screen };

const COLUMNS = 116;
const ROWS = 12;
const FONT_SIZE = 13;
const ROW_HEIGHT = 18;
const BAR_HEIGHT = 32;
const MARGIN = 14;
/** The characters of the usual monospace fonts are at most 0.61 em wide. */
const WIDTH = Math.ceil(COLUMNS * FONT_SIZE * 0.61) + 2 * MARGIN;
const BODY_HEIGHT = ROWS * ROW_HEIGHT + MARGIN;
const HEIGHT = BODY_HEIGHT + 2 * BAR_HEIGHT;

const escape = (text: string): string => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');

function wrap(line: Line): Line[] {
  const parts = line.text.match(new RegExp(`.{1,${COLUMNS}}`, 'g')) ?? [''];
  return parts.map((text) => ({ ...line, text }));
}

/** The screen's text elements, without their end tags. */
function elementsOf({ title, clock, body, status }: Screen): string[] {
  const element = ({ text, color }: Line, y: number, x = `x="${MARGIN}"`): string =>
    `<text ${x} y="${y}" fill="${COLORS[color]}">${escape(text)}`;
  const rows = body.flatMap(wrap).slice(-ROWS);
  return [
    element(title, 21),
    element(clock, 21, `x="${WIDTH - MARGIN}" text-anchor="end"`),
    ...rows.map((line, row) => element(line, BAR_HEIGHT + 2 + (row + 1) * ROW_HEIGHT)),
    element(status, HEIGHT - 11),
  ];
}

/** The frames' times are those of the playback. The first must be 0. */
export function drawSvg(frames: readonly Frame[], lengthMs: number): string {
  const changes = new Map<string, { readonly atMs: number; readonly isShown: boolean }[]>();
  const screens = frames.map(({ atMs, screen }) => ({ atMs, shown: new Set(elementsOf(screen)) }));
  for (const element of new Set(screens.flatMap(({ shown }) => [...shown]))) {
    const states = screens.map(({ atMs, shown }) => ({ atMs, isShown: shown.has(element) }));
    changes.set(
      element,
      states.filter(({ isShown }, at) => isShown !== states[at - 1]?.isShown),
    );
  }
  const texts = [...changes].map(([element, states]) => {
    const values = states.map(({ isShown }) => (isShown ? 'visible' : 'hidden'));
    const times = states.map(({ atMs }) => (atMs / lengthMs).toFixed(4));
    const timing = `calcMode="discrete" dur="${Math.round(lengthMs)}ms" repeatCount="indefinite"`;
    const animation = `<animate attributeName="visibility" values="${values.join(';')}" keyTimes="${times.join(';')}" ${timing}/>`;
    // A viewer without animation shows the last frame.
    return `<g visibility="${values.at(-1)}">${animation}${element}</text></g>`;
  });
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${HEIGHT}" viewBox="0 0 ${WIDTH} ${HEIGHT}" xml:space="preserve">
<style>text { font: ${FONT_SIZE}px ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace; white-space: pre }</style>
<rect width="${WIDTH}" height="${HEIGHT}" rx="8" fill="#262c36"/>
<rect y="${BAR_HEIGHT}" width="${WIDTH}" height="${BODY_HEIGHT}" fill="#0d1117"/>
${texts.join('\n')}
</svg>
`;
}
