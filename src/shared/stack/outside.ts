/** What a cluster file refers to outside itself: other files, and variables. */
import { dirname, join, resolve } from 'node:path';
import { SyntaxProblem } from '../spec/syntax/problem.ts';
import type { Pairs } from './schema.ts';
import { textOf } from './source/encoding.ts';
import { rawVariablesOf, variablesOf } from './source/env-file.ts';
import type { Variables } from './source/interpolation.ts';
import { isNames } from './source/shapes.ts';
import type { Problem } from './source/tree.ts';
import { whyOf } from '../kit/why.ts';

/** What reading a file needs of the machine. */
export type Surroundings = {
  readonly readFile: (path: string) => Uint8Array;
  readonly environment: Readonly<Record<string, string | undefined>>;
};

/** One that a service names. */
export type VariableFile = {
  readonly path: string;
  /** Whether it has to be there. */
  readonly isRequired: boolean;
  /** Whether its values are taken as they stand, quotes and all. */
  readonly isRaw: boolean;
};

type Environment = Surroundings['environment'];

/** As the cluster file has variables. */
const BRACES_ONLY: Omit<Variables, 'valueOf'> = {
  missing: (name) => {
    throw new SyntaxProblem(
      `the variable ${name} is not set; set it here or in .env, or write \${${name}:-default}; ` +
        `$\${${name}} is the text itself`,
    );
  },
  hasShortForm: false,
};

export class Outside {
  readonly #path: string;
  readonly #around: Surroundings;
  readonly #problems: Problem[];
  #environment: Environment | undefined;
  readonly variables: Variables;

  /**
   * @param path the file's, from which others count
   * @param problems where it tells what is wrong with files of variables
   * @param manner how variables are written and what stands for those that are not set
   */
  constructor(
    path: string,
    around: Surroundings,
    problems: Problem[],
    manner: Omit<Variables, 'valueOf'> = BRACES_ONLY,
  ) {
    this.#path = path;
    this.#around = around;
    this.#problems = problems;
    this.variables = {
      ...manner,
      valueOf: (name) => this.#around.environment[name] ?? this.environment[name],
    };
  }

  /** @throws SyntaxProblem */
  file(name: string): Uint8Array {
    try {
      return this.#around.readFile(this.pathOf(name));
    } catch (error) {
      const why = whyOf(error);
      throw new SyntaxProblem(`cannot read "${name}": ${why}`);
    }
  }

  /** A path as the file has it: from its own folder, or with `~` from the home folder. */
  pathOf(name: string): string {
    const [, user, rest = ''] = /^~([^/]*)(?:\/(.*))?$/s.exec(name) ?? [];
    if (user === undefined) return resolve(dirname(this.#path), name);
    const home = this.#around.environment['HOME'];
    if (user !== '' || home === undefined) {
      throw new SyntaxProblem(`"${name}": the home folder is not known; write the whole path`);
    }
    return join(home, rest);
  }

  /**
   * The variables of a file that a service names.
   *
   * @throws SyntaxProblem when it cannot be read; what is wrong inside is told with its own lines
   */
  variablesIn({ path: name, isRequired, isRaw }: VariableFile): ReadonlyMap<string, string> {
    const file = /^[~/]/.test(name) ? this.pathOf(name) : join(dirname(this.#path), name);
    const bytes = isRequired ? this.file(name) : this.#fileIfThere(file);
    if (bytes === undefined) return new Map();
    return isRaw
      ? rawVariablesOf(textOf(bytes, file))
      : this.#variablesOf(bytes, file, this.variables);
  }

  /**
   * Those that a file in another folder sees: what there is above it, and then its own.
   *
   * @param files instead of `.env` in that folder, which may be missing
   * @throws SyntaxProblem when one of them cannot be read
   */
  variablesBelow(above: Variables, folder: string, files?: readonly string[]): Variables {
    const own = new Map<string, string>();
    const variables: Variables = {
      ...above,
      valueOf: (name) => above.valueOf(name) ?? own.get(name),
    };
    const found =
      files === undefined
        ? [this.#dotEnv(folder, above)]
        : files.map((file) => this.#variablesOf(this.file(file), file, variables));
    for (const each of found) for (const [name, value] of each) own.set(name, value);
    return variables;
  }

  #variablesOf(bytes: Uint8Array, file: string, outside: Variables): ReadonlyMap<string, string> {
    return variablesOf(textOf(bytes, file), outside, { file, problems: this.#problems });
  }

  /** Those of this process, and of `.env` beside the cluster file; that is read only when it is asked for. */
  get environment(): Environment {
    if (this.#environment === undefined) {
      const { environment } = this.#around;
      const own = { ...this.variables, valueOf: (name: string) => environment[name] };
      this.#environment = { ...Object.fromEntries(this.#dotEnv('', own)), ...environment };
    }
    return this.#environment;
  }

  /** @param folder as seen from the file */
  #dotEnv(folder: string, outside: Variables): ReadonlyMap<string, string> {
    const file = join(/^[~/]/.test(folder) ? '' : dirname(this.#path), folder, '.env');
    const bytes = this.#fileIfThere(file);
    return bytes === undefined ? new Map() : this.#variablesOf(bytes, file, outside);
  }

  /** @throws SyntaxProblem when it is there and cannot be read */
  #fileIfThere(path: string): Uint8Array | undefined {
    try {
      return this.#around.readFile(resolve(path));
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? error.code : undefined;
      if (code === 'ENOENT' || code === 'EISDIR') return undefined;
      throw new SyntaxProblem(`cannot read "${path}": ${whyOf(error)}`);
    }
  }

  /** The pairs with the values that names alone have here. */
  withValues(pairs: Pairs): Pairs {
    const { valueOf } = this.variables;
    if (isNames<string | null>(pairs)) {
      return new Map([...pairs].map(([name, value]) => [name, value ?? valueOf(name) ?? value]));
    }
    return pairs.map((text) => {
      const value = text === undefined || text.includes('=') ? undefined : valueOf(text);
      return value === undefined ? text : `${text}=${value}`;
    });
  }

  /** Whether this process has the variable. */
  readonly isSetHere = (name: string): boolean => this.#around.environment[name] !== undefined;
}
