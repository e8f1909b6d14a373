/** Generates a Compose project from a seed: files with overrides, includes, `extends`, profiles and variables. */
import { join, relative } from 'node:path';
import { stringify } from 'yaml';
import { Dice, type Mapping } from './dice.ts';
import { objects, PROFILES, type Scope, serviceKeys } from './services.ts';
import {
  INCLUDED_NAMES,
  NAMES,
  QUOTED_BREAK,
  rawVariableFile,
  variableFile,
  word,
} from './variables.ts';

export type GeneratedProject = {
  /** By path, relative to the project's directory. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** The files to name on the command line, in order. */
  readonly paths: readonly [string, ...string[]];
  readonly profiles: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
};

/** In dependency order. Some are named like keys, which a merge must not mistake them for. */
const SERVICES = ['db', 'command', 'web', 'logging', 'my-app', 'environment', 'test'];
const FOLDERS = ['.', 'sub', 'sub/deep', 'other'];

export const generatedProject = (seed: number): GeneratedProject => new Generator(seed).project();

class Generator {
  readonly #dice: Dice;
  readonly #files = new Map<string, Uint8Array>();
  /** Services that are defined and have no profile, so that others may depend on them. */
  readonly #dependable = new Set<string>();
  readonly #defined = new Set<string>();
  #count = 0;

  constructor(seed: number) {
    this.#dice = new Dice(seed);
  }

  project(): GeneratedProject {
    const dice = this.#dice;
    for (const folder of FOLDERS) this.#supportFiles(folder);
    const profiles = dice.some(PROFILES).join(dice.pick([',', ', ']));
    if (dice.chance(0.8)) {
      const extra = dice.pick([
        '',
        '',
        '',
        `COMPOSE_PROFILES=${profiles}\n`,
        'COMPOSE_PROJECT_NAME=dotenv\n',
      ]);
      this.#save('.env', extra + variableFile(dice, NAMES, NAMES));
    }
    const name = (): Mapping =>
      dice.keys(0.2, { name: () => dice.pick(['wiki', '${NEVER:-blog}']) });
    this.#yaml('compose.yaml', {
      ...name(),
      ...this.#file('.', NAMES, 0),
      ...objects(this.#scope(NAMES, '', false), true),
    });
    const overrides = dice.times(0, 2, () => {
      const path = this.#newPath(dice.pick(['.', '.', 'sub']));
      this.#yaml(path, { ...name(), ...this.#override('.', NAMES) });
      return path;
    });
    const environment = Object.fromEntries([
      ['TOKEN', 'sesame'],
      ...NAMES.filter(() => dice.chance(0.3)).map((each) => [
        each,
        dice.pick(['', '$B', word(dice), 'shell']),
      ]),
      ...(dice.chance(0.15) ? [['COMPOSE_PROFILES', dice.pick([profiles, '*', ''])]] : []),
      ...(dice.chance(0.1) ? [['COMPOSE_PROJECT_NAME', 'shell']] : []),
    ]);
    const flags = dice.chance(0.25) ? dice.some([...PROFILES, '*'], 2) : [];
    return {
      files: this.#files,
      paths: ['compose.yaml', ...overrides],
      profiles: flags,
      environment,
    };
  }

  #supportFiles(folder: string): void {
    const dice = this.#dice;
    const save = (name: string, text: string): void => this.#save(join(folder, name), text);
    const all = [...NAMES, ...INCLUDED_NAMES];
    save('include.env', variableFile(dice, INCLUDED_NAMES, all));
    if (folder !== '.' && dice.chance(0.7)) save('.env', variableFile(dice, INCLUDED_NAMES, all));
    this.#files.set(join(folder, 'payload.txt'), Buffer.from(`payload of ${folder}`));
  }

  #scope(variables: readonly string[], service: string, overrides: boolean, isTop = false): Scope {
    const others = SERVICES.slice(0, Math.max(0, SERVICES.indexOf(service))).filter((name) =>
      this.#dependable.has(name),
    );
    const file: Scope['file'] = (kind) => this.#variableFile(kind, isTop);
    return { dice: this.#dice, variables, others, overrides, file };
  }

  /**
   * Every directory gets a file of the name, so a path that is resolved wrongly gives other values. Only the files
   * of the command line name one twice: elsewhere, whether Compose reads it again depends on how the path is spelled.
   */
  #variableFile(kind: Parameters<Scope['file']>[0], isTop: boolean): string {
    const dice = this.#dice;
    this.#count += 1;
    const name = `${isTop && dice.chance(0.5) ? 'common' : this.#count}.${kind}`;
    for (const path of FOLDERS.map((folder) => join(folder, name))) {
      if (kind === 'raw') this.#files.set(path, Buffer.from(rawVariableFile(dice)));
      else if (kind === 'labels')
        this.#save(path, variableFile(dice, ['team', 'tier'], ['team', 'tier']));
      else
        this.#save(
          path,
          variableFile(dice, [...NAMES, 'a.b-c'], [...NAMES, 'COMPOSE_PROJECT_NAME']),
        );
    }
    return name;
  }

  #newPath(folder: string): string {
    this.#count += 1;
    return join(folder, `file-${this.#count}.yaml`);
  }

  /** @param folder where the file's relative paths start */
  #file(folder: string, variables: readonly string[], depth: number): Mapping {
    const dice = this.#dice;
    const before = new Set(this.#defined);
    const include =
      depth < 2 && dice.chance(0.35)
        ? dice.times(1, 2, () => this.#inclusion(folder, depth + 1))
        : [];
    if (include.length > 0 && dice.chance(0.15)) include.push(include.at(-1));
    const included = this.#defined.difference(before);
    const services: Mapping = {};
    const anchored = serviceKeys(this.#scope(variables, '', false));
    for (const name of dice
      .some(SERVICES)
      .toSorted((a, b) => SERVICES.indexOf(a) - SERVICES.indexOf(b))) {
      const earlier = [...included, ...Object.keys(services)].filter(
        (each) => this.#dependable.has(each) && SERVICES.indexOf(each) < SERVICES.indexOf(name),
      );
      const base = dice.chance(0.3) ? { extends: this.#base(folder, variables, earlier, 0) } : {};
      const isNew = !this.#defined.has(name);
      const profiles = isNew ? dice.keys(0.2, { profiles: () => dice.some(PROFILES, 2) }) : {};
      const overrides = 'extends' in base || !isNew;
      services[name] = {
        // In Compose, a merge key brings back a value that `!reset` has removed.
        ...(!overrides && dice.chance(0.3) && { '<<': anchored }),
        image: dice.pick(['app', 'app:1.2', 'registry.example/app:${NEVER:-1}', 'app:v${A:+2}']),
        ...base,
        ...profiles,
        ...serviceKeys(this.#scope(variables, name, overrides, depth === 0)),
      };
      this.#defined.add(name);
      if (isNew && !('profiles' in profiles)) this.#dependable.add(name);
    }
    return { 'x-common': anchored, ...(include.length > 0 && { include }), services };
  }

  /** The value of `extends`. */
  #base(
    folder: string,
    variables: readonly string[],
    siblings: readonly string[],
    depth: number,
  ): unknown {
    const dice = this.#dice;
    if (siblings.length > 0 && dice.chance(0.5)) {
      const service = dice.pick(siblings);
      return dice.pick([service, { service }]);
    }
    const there = dice.pick(FOLDERS);
    const path = this.#newPath(there);
    const further = depth < 2 && dice.chance(0.4);
    const keys = (overrides: boolean): Mapping =>
      serviceKeys(this.#scope(variables, '', overrides));
    const base = {
      ...(further && { extends: this.#base(there, variables, ['root'], depth + 1) }),
      ...keys(further),
    };
    this.#yaml(path, { services: { root: { image: 'root', ...keys(false) }, base } });
    return { file: from(folder, path), service: 'base' };
  }

  /** An item of `include`. */
  #inclusion(folder: string, depth: number): unknown {
    const dice = this.#dice;
    const variables = [...NAMES, ...INCLUDED_NAMES];
    const there = dice.pick(FOLDERS);
    const path = this.#newPath(there);
    const isLong = dice.chance(0.4);
    const directory = isLong && dice.chance(0.4) ? dice.pick(FOLDERS) : there;
    const before = new Set(this.#defined);
    const file = this.#file(directory, variables, depth);
    this.#yaml(path, {
      name: 'included',
      ...file,
      ...objects(this.#scope(variables, '', false), false),
    });
    const here = (target: string): string => from(folder, target) || '.';
    if (!isLong) return here(path);
    const paths = [path];
    if (dice.chance(0.5)) {
      const second = this.#newPath(there);
      this.#yaml(second, this.#override(directory, variables, this.#defined.difference(before)));
      paths.push(second);
    }
    return {
      path: paths.length === 1 && dice.chance(0.5) ? here(path) : paths.map(here),
      ...(directory !== there && { project_directory: here(directory) }),
      ...dice.keys(0.4, {
        env_file: () =>
          dice.pick(['include.env', ['sub/include.env', 'other/include.env'].map(here)]),
      }),
    };
  }

  #override(
    folder: string,
    variables: readonly string[],
    names: ReadonlySet<string> = this.#defined,
  ): Mapping {
    const dice = this.#dice;
    const services = (names.size === 0 ? [] : dice.some([...names])).map((name) => [
      name,
      {
        ...dice.keys(0.15, {
          image: () => dice.pick(['other:2', null]),
          extends: () => this.#base(folder, variables, [], 1),
        }),
        ...serviceKeys(this.#scope(variables, name, true, variables === NAMES)),
      },
    ]);
    return {
      services: Object.fromEntries(services),
      ...objects(this.#scope(variables, '', true), false),
    };
  }

  #yaml(path: string, content: Mapping): void {
    const dice = this.#dice;
    const text = stringify(content, {
      compat: 'yaml-1.1',
      merge: true,
      indent: dice.pick([2, 2, 4]),
      indentSeq: dice.chance(0.5),
      lineWidth: dice.pick([0, 80]),
      nullStr: dice.pick(['null', '~']),
      defaultKeyType: 'PLAIN',
      defaultStringType: dice.pick(['PLAIN', 'PLAIN', 'QUOTE_DOUBLE', 'QUOTE_SINGLE']),
    }).replaceAll('"<<":', '<<:');
    if (dice.chance(0.05)) this.#files.set(path, Buffer.from(`\ufeff${text}`));
    else this.#save(path, `${dice.pick(['', '', '---\n', '# a comment\n'])}${text}`);
  }

  /** Saves a text as one of the editors would. */
  #save(path: string, text: string): void {
    const dice = this.#dice;
    // Compose keeps a carriage return inside a quoted value of a file of variables, and Skein does not.
    const isCrlf = dice.chance(0.15) && !text.includes(QUOTED_BREAK);
    const lines = isCrlf ? text.replaceAll('\n', '\r\n') : text;
    // Without a final newline, Compose loses the one of a block scalar and misreads a variable's name alone.
    const isCut =
      dice.chance(0.15) && (path.endsWith('.yaml') ? !text.includes(' |') : /=.*\n$/.test(text));
    const ended = isCut ? lines.replace(/\r?\n$/, '') : lines;
    this.#files.set(path, Buffer.from(dice.chance(0.1) ? `\ufeff${ended}` : ended));
  }
}

/** A path of the project as a file in `folder` writes it. */
const from = (folder: string, path: string): string => relative(`/${folder}`, `/${path}`);
