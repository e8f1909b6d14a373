/**
 * Draws a line chart with logarithmic axes as SVG. It is transparent, and its colours suit both
 * light and dark backgrounds.
 */

export type Line = {
  readonly label: string;
  readonly points: readonly { readonly x: number; readonly y: number }[];
};

export type LinePlot = {
  readonly title: string;
  readonly xLabel: string;
  readonly yText: (value: number) => string;
  readonly lines: readonly Line[];
};

const AREA = { left: 64, right: 680, top: 84, bottom: 370 } as const;
const SIZE = { width: 760, height: 420 } as const;
const INK = '#7b838c';
const COLOURS = ['#d9730d', '#2f81f7'] as const;
const DASHES = ['none', 'none', '6 4', '6 4'] as const;

const text = (x: number, y: number, anchor: string, words: string): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${words}</text>`;

/** Maps the range of `values` to pixels. */
function scale(values: readonly number[], from: number, to: number): (value: number) => number {
  const [least, most] = [Math.min(...values), Math.max(...values)];
  return (value) =>
    Math.round(from + ((to - from) * Math.log(value / least)) / (Math.log(most / least) || 1));
}

/** Returns axis ticks from the series 1, 2, 5, 10 and so on that enclose all the values. */
function ticksAround(values: readonly number[]): readonly number[] {
  const all = Array.from({ length: 30 }, (_, i) => [1, 2, 5][i % 3]! * 10 ** Math.floor(i / 3));
  const first = all.findLastIndex((tick) => tick <= Math.min(...values));
  return all.slice(Math.max(0, first), all.findIndex((tick) => tick >= Math.max(...values)) + 1);
}

/** Moves labels down until none covers another. */
function apart(heights: readonly number[]): readonly number[] {
  const moved = [...heights];
  let free = 0;
  for (const [i, height] of [...heights.entries()].toSorted(([, a], [, b]) => a - b)) {
    moved[i] = Math.max(height, free);
    free = moved[i] + 14;
  }
  return moved;
}

export function linePlot({ title, xLabel, yText, lines }: LinePlot): string {
  const { left, right, top, bottom } = AREA;
  const all = lines.flatMap(({ points }) => points);
  const xs = [...new Set(all.map((point) => point.x))];
  const ys = ticksAround(all.map((point) => point.y));
  const [x, y] = [scale(xs, left + 12, right), scale(ys, bottom, top)];
  const axes = [
    ...ys.flatMap((tick) => [
      `<path d="M${left} ${y(tick)}H${right}" stroke="${INK}" stroke-opacity="0.3"/>`,
      text(left - 8, y(tick) + 4, 'end', yText(tick)),
    ]),
    ...xs.map((tick) => text(x(tick), bottom + 20, 'middle', tick.toLocaleString('en'))),
    text((left + right) / 2, bottom + 42, 'middle', xLabel),
  ];
  const ends = apart(lines.map(({ points }) => y(points.at(-1)?.y ?? 0) + 4));
  const drawn = lines.flatMap(({ label, points }, i) => {
    const colour = COLOURS[i % COLOURS.length];
    const stroke = `fill="none" stroke="${colour}" stroke-width="2.5" stroke-dasharray="${DASHES[i % DASHES.length]}"`;
    const [legendX, legendY] = [left + 280 * Math.floor(i / 2), 40 + 20 * (i % 2)];
    const last = points.at(-1) ?? { x: 0, y: 0 };
    return [
      `<path d="M${legendX} ${legendY}h24" ${stroke}/>`,
      text(legendX + 30, legendY + 4, 'start', label),
      `<path d="M${points.map((point) => `${x(point.x)} ${y(point.y)}`).join('L')}" ${stroke}/>`,
      ...points.map((p) => `<circle cx="${x(p.x)}" cy="${y(p.y)}" r="3.5" fill="${colour}"/>`),
      `<g fill="${colour}">${text(x(last.x) + 10, ends[i]!, 'start', yText(last.y))}</g>`,
    ];
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${SIZE.width} ${SIZE.height}" font-family="sans-serif" font-size="13" fill="${INK}">`,
    `<title>${title}</title>`,
    `<g font-size="15" font-weight="bold">${text(8, 18, 'start', title)}</g>`,
    ...axes,
    ...drawn,
    '</svg>\n',
  ].join('\n');
}
