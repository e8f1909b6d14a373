/**
 * Templates as Go's text/template has them: in services, in the payloads of secrets and configs, and in
 * `--format`. Left out are complex numbers, `call`, and methods.
 */
import { Budget } from './budget.ts';
import { Execution } from './execution.ts';
import { BUILT_IN } from './functions.ts';
import { parse, type Tree } from './parser.ts';
import type { TemplateFunction, TemplateValue } from './values.ts';

export type TemplateOptions = {
  readonly functions?: Readonly<Record<string, TemplateFunction>>;
  /** A key that a map has not, and a record where a text is wanted, are errors. */
  readonly isStrict?: boolean;
  /** Shared by the parsing and all expansions. Without it, each has a budget of its own. */
  readonly budget?: Budget;
};

export class Template {
  readonly #tree: Tree;
  readonly #functions: Readonly<Record<string, TemplateFunction>>;
  readonly #isStrict: boolean;
  readonly #budget: Budget | undefined;

  /** @throws TemplateError for what is wrong anywhere in the text */
  constructor(text: string, { functions = {}, isStrict = false, budget }: TemplateOptions = {}) {
    this.#functions = { ...BUILT_IN, ...functions };
    this.#isStrict = isStrict;
    this.#budget = budget;
    const isFunction = (name: string): boolean => Object.hasOwn(this.#functions, name);
    this.#tree = parse(text, isFunction, budget ?? new Budget());
  }

  /** The text for this value. @throws TemplateError for what the value has not */
  expand(data: TemplateValue): string {
    const budget = this.#budget ?? new Budget();
    const options = { functions: this.#functions, isStrict: this.#isStrict, budget };
    return new Execution(this.#tree, options).run(data);
  }
}
