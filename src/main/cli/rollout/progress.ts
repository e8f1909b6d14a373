/** Shows how services come up: a bar for each on a terminal, a line for each transition elsewhere. */
import { escapeNewlines, printedLines } from '../../../shared/kit/message-lines.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { Judgement } from '../../../shared/client/rollout/convergence.ts';
import { wordFor } from '../../../shared/spec/message-json.ts';
import { briefOf, type BriefTerminal } from '../brief-terminal.ts';
import { wrap } from '../present/table.ts';
import { paint, type Terminal } from '../terminal/terminal.ts';

export type Progress = {
  readonly update: (service: string, judgement: Judgement) => void;
  /** Prints lines that stay, also when progress is not shown. */
  readonly note: (text: string) => void;
  /** Nothing more will be shown; what was shown stays. */
  readonly end: () => void;
  /** Progress goes to a file or a pipe, where nothing can be redrawn. */
  readonly isLog?: boolean;
  /** Where a rollout is summarised instead. */
  readonly brief?: BriefTerminal | undefined;
};

/** Above so many tasks their transitions would drown the counts. */
const TASKS_SHOWN_MAX = 20;
/** Above so many services only those that are not ready have a bar, and no more than this. */
const BARS_MAX = 20;
const BAR_WIDTH = 24;
/** Of a terminal that does not tell how wide it is. */
const WIDTH_DEFAULT = 80;
const NAME_WIDTH_MIN = 8;
/** Around a bar: two gaps, and counts up to `99999/99999`. */
const BESIDE_BAR = 2 * '  '.length + 11;

/** For a terminal, a file, or nobody. */
export function progressOn(terminal: Terminal, isQuiet: boolean): Progress {
  const brief = briefOf(terminal);
  if (isQuiet || brief !== undefined) {
    const note = (text: string): void => terminal.err(text);
    const isLog = !isQuiet && !terminal.live;
    return { update: () => undefined, note, end: () => brief?.endStatus(), brief, isLog };
  }
  return terminal.live ? new Bars(terminal) : new Lines(terminal);
}

class Lines implements Progress {
  readonly isLog = true;
  readonly #terminal: Terminal;
  readonly #counts = new Map<string, string>();

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  update(service: string, { ready, wanted, older, transitions }: Judgement): void {
    if (wanted <= TASKS_SHOWN_MAX) {
      for (const { task, state, error } of transitions) {
        const word = wordFor(TaskState, state);
        this.#terminal.err(printedLines([`${task}: ${word}${error === '' ? '' : `: ${error}`}`]));
      }
    }
    const count = `${ready}/${wanted}`;
    if (this.#counts.get(service) === count) return;
    this.#counts.set(service, count);
    const kept = older > 0 && ready < wanted ? `, ${older} of the previous version running` : '';
    this.#terminal.err(`${service}: ${count} ready${kept}\n`);
  }

  note(text: string): void {
    this.#terminal.err(text);
  }

  end(): void {
    this.#counts.clear();
  }
}

/** As wide as that; a longer name loses its middle: services differ at both ends. */
function fitted(name: string, width: number): string {
  if (name.length <= width) return name.padEnd(width);
  const end = Math.floor((width - 1) / 2);
  return `${name.slice(0, width - 1 - end)}…${name.slice(name.length - end)}`;
}

const isReady = ({ ready, wanted, problem }: Judgement): boolean =>
  ready === wanted && problem === '';

class Bars implements Progress {
  readonly #terminal: Terminal;
  readonly #services = new Map<string, Judgement>();
  #drawn = 0;
  #ready = 0;

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  #shown(): readonly (readonly [string, Judgement])[] {
    if (this.#services.size <= BARS_MAX) return [...this.#services];
    return this.#services
      .entries()
      .filter(([, judgement]) => !isReady(judgement))
      .take(BARS_MAX - 1)
      .toArray();
  }

  update(service: string, judgement: Judgement): void {
    const before = this.#services.get(service);
    this.#ready += Number(isReady(judgement)) - Number(before !== undefined && isReady(before));
    this.#services.set(service, judgement);
    this.#redraw();
  }

  /** The text takes the place of the bars, which are drawn again below it. */
  note(text: string): void {
    this.#terminal.redraw(this.#drawn, '');
    this.#terminal.err(text);
    this.#drawn = 0;
    if (this.#services.size > 0) this.#redraw();
  }

  #redraw(): void {
    const shown = this.#shown();
    // A line that wraps would not be drawn over. The last column is left free: some terminals wrap after it.
    const room = (this.#terminal.progressColumns ?? WIDTH_DEFAULT) - 1 - BESIDE_BAR;
    const longest = Math.max(...shown.map(([name]) => name.length));
    const nameWidth = Math.min(longest, Math.max(NAME_WIDTH_MIN, room - BAR_WIDTH));
    const barWidth = Math.max(0, Math.min(BAR_WIDTH, room - nameWidth));
    const lines = shown.flatMap(([name, each]) =>
      this.#draw(fitted(name, nameWidth), barWidth, each),
    );
    if (shown.length < this.#services.size) {
      lines.push(`${this.#ready} of ${this.#services.size} services are ready`);
    }
    this.#terminal.redraw(this.#drawn, `${lines.join('\n')}\n`);
    this.#drawn = lines.length;
  }

  #draw(
    name: string,
    barWidth: number,
    { ready, wanted, outcome, problem, awaited = '' }: Judgement,
  ): readonly string[] {
    const share = wanted === 0 ? 1 : Math.min(1, ready / wanted);
    const full = Math.round(share * barWidth);
    const bar = '█'.repeat(full) + '░'.repeat(barWidth - full);
    const color = outcome === 'converged' ? 'green' : outcome === 'waiting' ? 'cyan' : 'red';
    const line = `${name}  ${paint(this.#terminal, color, bar)}  ${ready}/${wanted}`;
    const cause = problem || awaited;
    if (cause === '') return [line];
    const width = Math.max(1, (this.#terminal.progressColumns ?? WIDTH_DEFAULT) - 5);
    return [
      line,
      ...wrap(escapeNewlines(cause), width).map(
        (part) => `    ${paint(this.#terminal, problem === '' ? 'cyan' : 'yellow', part)}`,
      ),
    ];
  }

  end(): void {
    this.#drawn = 0;
    this.#ready = 0;
    this.#services.clear();
  }
}
