/** The only module that uses uPlot. It is loaded with the first chart. */
import UPlot from 'uplot';
import { clock, isKnown } from '../lib/format.ts';

export type PlotData = {
  readonly timesMs: readonly number[];
  /** `null` leaves a gap. */
  readonly values: readonly (number | null)[];
  readonly fromMs: number;
  readonly toMs: number;
  /** Dashed horizontal lines, such as a limit. */
  readonly marks: readonly { readonly label: string; readonly value: number }[];
  /** Dashed vertical lines, such as a release. Of two labels that would overlap, the first is shown. */
  readonly events?: readonly { readonly label: string; readonly timeMs: number }[];
};

export type PlotOptions = {
  readonly format: (value: number) => string;
  /** The steps that the vertical axis may use. It spans at least two of the first. */
  readonly steps: readonly number[];
  readonly onCursor: (index: number | undefined) => void;
};

export type Plot = { update(data: PlotData): void; destroy(): void };

const FONT = '11px Inter, system-ui, sans-serif';

function drawMarks(plot: UPlot, { marks, events = [] }: PlotData, color: string): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.strokeStyle = ctx.fillStyle = color;
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([4 * devicePixelRatio, 4 * devicePixelRatio]);
  ctx.font = FONT.replace('11', String(10 * devicePixelRatio));
  ctx.textBaseline = 'bottom';
  ctx.textAlign = 'left';
  for (const [at, { label, value }] of marks.entries()) {
    const y = Math.round(plot.valToPos(value, 'y', true)) + 0.5;
    if (y < bbox.top) continue;
    ctx.beginPath();
    ctx.moveTo(bbox.left, y);
    ctx.lineTo(bbox.left + bbox.width, y);
    ctx.stroke();
    ctx.fillText(label, bbox.left + (4 + at * 56) * devicePixelRatio, y - 2);
  }
  ctx.textBaseline = 'top';
  ctx.textAlign = 'right';
  let labelX = Infinity;
  for (const { label, timeMs } of events) {
    const x = Math.round(plot.valToPos(timeMs, 'x', true)) + 0.5;
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    if (Math.abs(labelX - x) < ctx.measureText(`${label} `).width) continue;
    ctx.fillText(label, x - 3 * devicePixelRatio, bbox.top);
    labelX = x;
  }
  ctx.restore();
}

function timeLabels(times: readonly number[]): string[] {
  const [first = 0, second = first + 60_000] = times;
  return times.map((ms) => clock(ms).slice(0, second - first < 60_000 ? 8 : 5));
}

/** The samples between two gaps, which a line cannot show. */
const isolated = (values: PlotData['values']): number[] =>
  [...values.keys()].filter(
    (at) => isKnown(values[at]) && !isKnown(values[at - 1]) && !isKnown(values[at + 1]),
  );

/** The top of the vertical axis. A mark far above the values is left out, because it would flatten them. */
function topOf(peak: number | null, marks: PlotData['marks'], steps: readonly number[]): number {
  const near = marks.map(({ value }) => value).filter((value) => value <= (peak ?? 0) * 8);
  return Math.max(peak ?? 0, (steps[0] ?? 1) * 2, ...near) * 1.15;
}

const sizeOf = (parent: HTMLElement): { width: number; height: number } => ({
  width: parent.clientWidth,
  height: parent.clientHeight,
});

/** Draws the plot again when its size or the theme changes. Returns the function that stops this. */
function keepFitted(plot: UPlot, parent: HTMLElement): () => void {
  const resizes = new ResizeObserver(() => plot.setSize(sizeOf(parent)));
  resizes.observe(parent);
  const redraw = (): void => plot.redraw(false);
  const themes = new MutationObserver(redraw);
  themes.observe(document.documentElement, { attributeFilter: ['data-theme'] });
  const scheme = matchMedia('(prefers-color-scheme: dark)');
  scheme.addEventListener('change', redraw);
  return () => {
    resizes.disconnect();
    themes.disconnect();
    scheme.removeEventListener('change', redraw);
  };
}

export function createPlot(parent: HTMLElement, first: PlotData, options: PlotOptions): Plot {
  let data = first;
  // The colors are CSS properties of the parent, so they follow the theme.
  const color = (property: string) => (): string =>
    getComputedStyle(parent).getPropertyValue(property);
  const [line, fill, text, grid] = [
    color('stroke'),
    color('fill'),
    color('color'),
    color('outline-color'),
  ];
  const axis = { stroke: text, font: FONT, ticks: { show: false } };
  const plot = new UPlot(
    {
      ...sizeOf(parent),
      ms: 1,
      padding: [8, 16, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false } },
      scales: {
        x: { range: () => [data.fromMs, data.toMs] },
        y: { range: (_plot, _min, max) => [0, topOf(max, data.marks, options.steps)] },
      },
      axes: [
        {
          ...axis,
          size: 24,
          space: 80,
          grid: { show: false },
          values: (_plot, times) => timeLabels(times),
        },
        {
          ...axis,
          size: 64,
          space: 26,
          incrs: [...options.steps],
          grid: { stroke: grid, width: 1 },
          values: (_plot, values) => values.map(options.format),
        },
      ],
      series: [
        {},
        {
          stroke: line,
          fill,
          width: 1.5,
          points: { show: false, size: 4, fill: line, filter: () => isolated(data.values) },
        },
      ],
      hooks: {
        draw: [(self) => drawMarks(self, data, text())],
        setCursor: [(self) => options.onCursor(self.cursor.idx ?? undefined)],
      },
    },
    [[...data.timesMs], [...data.values]],
    parent,
  );
  const stop = keepFitted(plot, parent);
  return {
    update(next) {
      data = next;
      plot.setData([[...data.timesMs], [...data.values]]);
    },
    destroy() {
      stop();
      plot.destroy();
    },
  };
}
