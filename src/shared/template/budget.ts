/** Bounds the time and memory that templates may use. Several templates can share one budget. */
import { fault } from './error.ts';
import { isList, isMap, type TemplateFunction, type TemplateValue } from './values.ts';

export type TemplateLimits = {
  /** Nodes and commands that are evaluated; a loop's body counts in each iteration. */
  readonly steps: number;
  /** Characters that functions read and produce, whether or not they are printed. */
  readonly work: number;
};

/** docs/reference/limits.md lists these. */
export const TEMPLATE_LIMITS = {
  /** One secret, config or `--format` record. */
  single: { steps: 50_000, work: 16_000_000 },
  /** All templates of a new service spec. A manager expands them on the thread that runs raft. */
  newSpec: { steps: 50_000, work: 1_000_000 },
  /** All templates of a task on its node. Wider, because an earlier version or a Docker Engine may have accepted the spec. */
  task: { steps: 500_000, work: 16_000_000 },
  /** The name of a volume, which the leader expands for every task. */
  volumeName: { steps: 1000, work: 20_000 },
} as const satisfies Readonly<Record<string, TemplateLimits>>;

const OUTPUT_MAX = 4 * 2 ** 20;

/** The work of one token, operand or element of a list or map, in characters. */
export const ITEM_WORK = 16;

export class Budget {
  readonly #limits: TemplateLimits;
  #steps = 0;
  #work = 0;
  #output = 0;

  constructor(limits: TemplateLimits = TEMPLATE_LIMITS.single) {
    this.#limits = limits;
  }

  step(): void {
    this.#steps += 1;
    if (this.#steps > this.#limits.steps) {
      throw fault(`it takes more than ${this.#limits.steps} steps`);
    }
  }

  work(characters: number): void {
    this.#work += characters;
    if (this.#work > this.#limits.work) {
      throw fault(`it processes more than ${this.#limits.work} characters, which is the limit`);
    }
  }

  /** Counts a value with everything in it. */
  workOn(value: TemplateValue): void {
    if (typeof value === 'string') this.work(value.length);
    if (typeof value !== 'object' || value === null) return;
    const items = isMap(value) ? [...value].flat() : isList(value) ? value : Object.values(value);
    this.work(items.length * ITEM_WORK);
    for (const item of items) this.workOn(item);
  }

  output(characters: number): void {
    this.#output += characters;
    if (this.#output > OUTPUT_MAX) throw fault('it expands to more than 4 MiB');
  }
}

/**
 * For a function whose result can be far longer than its arguments. `growth` is an upper bound of the
 * difference, and is taken from the budget before the function runs.
 */
export const growing = (
  call: TemplateFunction,
  growth: NonNullable<TemplateFunction['growth']>,
): TemplateFunction =>
  Object.assign((...values: readonly TemplateValue[]) => call(...values), { growth });

/** The growth of joining so many texts. */
export const separators = (count: number, separator: TemplateValue): number =>
  typeof separator === 'string' ? count * separator.length : 0;
