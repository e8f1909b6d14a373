/**
 * A history of `env import`, `env set` and `env rm` gives the values that Docker Compose reads from an equally edited
 * file, with each definition before its uses. The edits run in a shell that has other values, which they must ignore.
 * A deploy in such a shell, and one from a fresh checkout after a single import, agree with Compose or fail.
 * `SEED=N` begins at another seed.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connect } from '../src/main/api.ts';
import { machine } from '../src/main/cli/machine.ts';
import { readWithVariables } from '../src/main/cli/project-variables.ts';
import { FakeTerminal, openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import { openProject } from '../src/main/commands/testing/stack-project.ts';
import { containerOf } from '../src/shared/spec/edit.ts';
import { readComposeFiles } from '../src/shared/stack/compose/compose-file.ts';
import type { ServiceSpec } from '../src/shared/wire/gen/specs.ts';
import { Dice } from './compose/dice.ts';
import { composeConfig, hasCompose, NO_COMPOSE } from './compose/docker-compose.ts';
import { RUNS_LONG } from './support/long.ts';
import { TEST_SEED } from './support/seed.ts';

const SEEDS = RUNS_LONG ? 500 : 6;
const NAMES = ['A', 'B', 'C', 'db_1', '_E'];
const PROJECT_NAME = 'COMPOSE_PROJECT_NAME';
/** Every generated value has this word, and no message may. */
const WORD = 'hunter';
const TEXTS = ['', '-', ' two words', '=b', ':/', 'é✓', '#q', '?+'].map((end) => WORD + end);
const LITERALS = ['$', '$$', '$A', '${B}', '${', '}', ' #', '"', "'", '\\', '\n.', ...TEXTS];

/** `needs` are looked up in any case, and `mayUse` are all names in the text. */
type Text = {
  readonly text: string;
  readonly needs: readonly string[];
  readonly mayUse: readonly string[];
  /** The names without a default, among `needs` and among `mayUse`. */
  readonly requires: readonly string[];
  readonly mayRequire: readonly string[];
  /** Those that replaced lines require. Compose evaluates such a line even if no value depends on it. */
  readonly onceRequired?: readonly string[];
};

const plain = (text: string): Text => ({
  text,
  needs: [],
  mayUse: [],
  requires: [],
  mayRequire: [],
});

const concatenated = (parts: readonly Text[]): Text => ({
  text: parts.map(({ text }) => text).join(''),
  needs: parts.flatMap(({ needs }) => needs),
  mayUse: parts.flatMap(({ mayUse }) => mayUse),
  requires: parts.flatMap(({ requires }) => requires),
  mayRequire: parts.flatMap(({ mayRequire }) => mayRequire),
});

const optional = (text: Text): Text => ({ ...text, needs: [], requires: [] });

function reference(dice: Dice, names: readonly string[], depth: number): Text {
  const name = dice.chance(0.1) ? dice.pick([PROJECT_NAME, ...NAMES]) : dice.pick(names);
  const use = (text: string): Text => ({ ...plain(text), needs: [name], mayUse: [name] });
  if (dice.chance(0.5)) {
    const text = dice.pick([`$${name}.`, `\${${name}}`, `\${${name}?${WORD}}`]);
    return { ...use(text), requires: [name], mayRequire: [name] };
  }
  const other = depth < 2 ? template(dice, names, depth + 1) : plain(WORD);
  const opening = `\${${name}${dice.pick([':-', '-', ':+', '+'])}`;
  return concatenated([use(opening), optional(other), plain('}')]);
}

const template = (dice: Dice, names: readonly string[], depth = 0): Text =>
  concatenated(
    dice.times(1, 2, () =>
      dice.chance(0.55) ? reference(dice, names, depth) : plain(dice.pick([...TEXTS, '$$', '$$A'])),
    ),
  );

function line(dice: Dice, name: string, names: readonly string[]): Text {
  const escape = (): Text =>
    plain(dice.pick(['', '\\n', '\\"', '\\\\.', '\\$A', ' # ', "'", '\n']));
  const value = dice.oneOf(
    () => template(dice, names),
    () => template(dice, names),
    () => concatenated([plain('"'), escape(), template(dice, names), escape(), plain('"')]),
    () => plain(`'${template(dice, names).text}'`),
    () => plain(dice.pick(['', ...TEXTS])),
  );
  const end = value.text === '' ? '' : dice.pick(['', '', ' # $note']);
  return concatenated([
    plain(`${dice.pick(['', '', 'export '])}${name}=`),
    value,
    plain(`${end}\n`),
  ]);
}

/** By name: its line, after the earlier lines that it builds on. */
type File = ReadonlyMap<string, Text>;

type Edit = { readonly words: readonly string[]; readonly input: string; readonly file: File };

function imported(dice: Dice, file: File): Edit {
  const names = dice.times(1, 4, () => dice.pick(NAMES));
  const own = new Map<string, Text>();
  const lines = names.map((name) => {
    // Mostly names that sort first, so that few files have a cycle.
    const known = [...file.keys(), ...names].filter(
      (each) => each < name || (each === name && own.has(name)),
    );
    const next = line(dice, name, known.length > 0 ? known : [PROJECT_NAME]);
    const earlier = next.mayUse.includes(name) ? own.get(name) : undefined;
    const others = (all: readonly string[]) => all.filter((each) => each !== name);
    const rest = { ...next, needs: others(next.needs), mayUse: others(next.mayUse) };
    if (earlier === undefined) {
      // The stored value of the name itself does not count.
      const unset = (all: readonly string[]) => all.map((each) => (each === name ? 'UNSET' : each));
      own.set(name, {
        ...rest,
        requires: unset(next.requires),
        mayRequire: unset(next.mayRequire),
      });
    } else {
      const onceRequired = [...earlier.requires, ...(earlier.onceRequired ?? [])];
      own.set(name, { ...concatenated([optional(earlier), rest]), onceRequired });
    }
    return next;
  });
  const input = concatenated(lines).text;
  return { words: ['import', '-'], input, file: new Map([...file, ...own]) };
}

function edited(dice: Dice, file: File): Edit {
  if (file.size === 0 || dice.chance(0.4)) return imported(dice, file);
  if (file.size > 1 && dice.chance(0.4)) {
    const name = dice.pick([...file.keys()]);
    const rest = new Map([...file].filter(([each]) => each !== name));
    return { words: ['rm', name], input: '', file: rest };
  }
  const name = dice.pick(NAMES);
  const input = `${dice.times(1, 3, () => dice.pick(LITERALS)).join('')}.`;
  const quoted = input.replaceAll(/[\\"$]/g, '\\$&');
  const text = plain(`${name}="${quoted}"\n`);
  return { words: ['set', name], input, file: new Map([...file, [name, text]]) };
}

/** The lines with each definition first. Undefined if there is a cycle. */
function sorted(file: File, uses: 'needs' | 'mayUse'): string | undefined {
  const rest = new Map(file);
  let text = '';
  while (rest.size > 0) {
    const next = [...rest].find(([, each]) => !each[uses].some((name) => rest.has(name)));
    if (next === undefined) return undefined;
    text += next[1].text;
    rest.delete(next[0]);
  }
  return text;
}

const lacks = (file: File, names: 'requires' | 'mayRequire' | 'onceRequired'): boolean =>
  file
    .values()
    .some((each) => each[names]?.some((name) => name !== PROJECT_NAME && !file.has(name)));

/** Also a name that tests whether its own earlier line is empty counts as a cycle. */
const mayFail = ({ file, input }: Edit, error: string): boolean =>
  lacks(file, 'mayRequire') ||
  (/no earlier line sets/.test(error) &&
    /^(?:export )?(\w+)=(?:.|\n(?!(?:export )?(?!hunter)\w+=))*\$\{?\1\b/m.test(input)) ||
  (/which a later line changes/.test(error) &&
    /^(?:export )?(\w+)=[^]*\$\{?\1\b[^]*^(?:export )?\1=/m.test(input)) ||
  (/before the line that sets it/.test(error) && /\$\{?(\w+)[^]*^(?:export )?\1=/m.test(input)) ||
  (/cannot join/.test(error) &&
    /^(?:export )?(\w+)=[^]*^(?:export )?\1=[^]*\$\{\1:/m.test(input)) ||
  // An earlier line's line break cannot become part of a default.
  (/cannot join/.test(error) &&
    /^(?:export )?(\w+)="[^]*^(?:export )?\1=[^]*\$\{\w+:?[-+].*\$\{?\1\b/m.test(input));

const socket = await openControlSocket();
const cluster = connect(socket.path);
after(async () => {
  cluster[Symbol.dispose]();
  await socket[Symbol.asyncDispose]();
});

function inOtherShell(): Disposable {
  const names = [...NAMES, 'note'];
  for (const name of names) process.env[name] = 'of-the-shell';
  return {
    [Symbol.dispose]: () => names.forEach((name) => Reflect.deleteProperty(process.env, name)),
  };
}

const COMPOSE_FILE =
  'x-skein: { variables: cluster }\nservices: { web: { image: app, env_file: .env } }';

const valuesOf = (spec: ServiceSpec | undefined): unknown =>
  Object.fromEntries(
    containerOf(spec ?? assert.fail()).env.map((entry) => entry.split(/=(.*)/s, 2)),
  );

/** The environment of each service in the specs that a deploy would send. */
async function environments(name: string, path: string, text: string, environment = {}) {
  const sources = [{ path, bytes: Buffer.from(text) }] as const;
  const { result } = await readWithVariables(
    { sources, around: { ...machine, environment }, name, cluster, fetch: 'always' },
    (around) => readComposeFiles(sources, around, { name, profiles: [] }),
  );
  return result.services.map(valuesOf);
}

const planned = async (name: string, path: string): Promise<unknown> =>
  (await environments(name, path, COMPOSE_FILE))[0];

/** The same for Compose, which prints a dollar sign twice. Undefined if it refuses the project. */
async function environmentsOfCompose(directory: string, shell: Record<string, string>) {
  const answer = await composeConfig(directory, [], shell);
  if (!('json' in answer)) return undefined;
  const { services } = JSON.parse(answer.json.replaceAll('$$', '$'));
  return Object.keys(services).map((key): unknown => services[key].environment);
}

/** Imports one file. Then a checkout that lacks it deploys, with one variable in the shell. */
async function compareCheckout(seed: number): Promise<'same' | 'refused' | 'invalid'> {
  const [dice, stack] = [new Dice(seed), `checkout${seed}`];
  await using project = await openProject(socket.path);
  const [used, other] = ['B', 'A'];
  const uses = `${used}=${template(dice, [other]).text}\n`;
  const sets = line(dice, other, [PROJECT_NAME]).text;
  const lines = dice.pick([[uses], [sets, uses], [sets, uses], [uses, sets]]);
  const setting = dice.pick(['', '', '', '', 'COMPOSE_PROFILES=queue\n', 'COMPOSE_PROFILES=\n']);
  const input = setting + lines.join('');
  // Compose reads .env before it knows the project's name.
  const shell = {
    [PROJECT_NAME]: stack,
    ...(dice.chance(0.5) && { [other]: dice.pick(['', 'of-the-shell']) }),
  };
  const web = { image: 'app', environment: { VALUE: `\${${used}}` } };
  const services = { web, worker: { ...web, profiles: ['queue'] } };
  const text = JSON.stringify({ name: stack, 'x-skein': { variables: 'cluster' }, services });
  const path = await project.write('compose.yaml', text);
  const shown = `seed ${seed}: ${JSON.stringify(shell)}\n${input}`;
  const deployed = await project
    .run('env:import', ['-c', path, '-'], new FakeTerminal({ input }))
    .then(() => environments(stack, path, text, shell))
    .catch(String);
  if (typeof deployed === 'string') {
    const isExplained =
      (/your shell/.test(deployed) && other in shell) ||
      (/COMPOSE_PROFILES/.test(deployed) && setting.includes('queue')) ||
      (/before the line that sets it/.test(deployed) && (lines[1] === sets || /\$\{?B/.test(sets)));
    assert.ok(!deployed.includes(WORD), shown);
    if (isExplained) return 'refused';
    assert.match(deployed, /has no value|no earlier line|lead back/, shown);
    return 'invalid';
  }
  await project.write('.env', input);
  assert.deepEqual(deployed, await environmentsOfCompose(project.path, shell), shown);
  return 'same';
}

/** Imports a file that a service reads with `env_file`. The shell, the service or its other env file may have a name too. */
async function compareEnvFile(seed: number): Promise<'same' | 'refused' | 'invalid'> {
  const [dice, stack] = [new Dice(seed), `service${seed}`];
  await using project = await openProject(socket.path);
  const own = dice.pick(['C=${C:-hunter}', 'C=${C-hunter}', 'C=hunter']);
  const input = `B=\${A:-hunter}/${dice.chance(0.5) ? template(dice, ['A']).text : ''}\n${own}\nD=\${B}\n`;
  const name = dice.pick(['A', 'C', 'C', 'UNUSED']);
  const shell = { [PROJECT_NAME]: stack, [name]: 'of-the-shell' };
  await project.write('other.env', 'A=of-the-file');
  const services = {
    alone: { image: 'app', env_file: '.env' },
    beside: { image: 'app', env_file: '.env', environment: { A: dice.pick(['', 'own']) } },
    later: { image: 'app', env_file: ['other.env', '.env'] },
  };
  const text = JSON.stringify({ name: stack, 'x-skein': { variables: 'cluster' }, services });
  const path = await project.write('compose.yaml', text);
  const shown = `seed ${seed}: ${JSON.stringify(shell)}\n${input}`;
  // Other uses of a line's own name, or of a later line, are the subject of the other histories.
  if (/^B=.*\$\{?[BC]/.test(input)) return 'invalid';
  const deployed = await project
    .run('env:import', ['-c', path, '-'], new FakeTerminal({ input }))
    .then(() => environments(stack, path, text, shell))
    .catch(String);
  if (typeof deployed === 'string') {
    const isExplained = /your shell has/.test(deployed) && input.includes(`{${name}`);
    if (!isExplained) assert.match(deployed, /has no value/, shown);
    return isExplained ? 'refused' : 'invalid';
  }
  await project.write('.env', input);
  assert.deepEqual(deployed, await environmentsOfCompose(project.path, shell), shown);
  return 'same';
}

/** @returns the number of edits that were applied, and of those that were refused */
async function compare(seed: number): Promise<readonly [number, number]> {
  const [dice, stack] = [new Dice(seed), `seed${seed}`];
  await using project = await openProject(socket.path);
  const path = await project.write('compose.yaml', COMPOSE_FILE);
  let history = `seed ${seed}`;
  const run = async ({ words: [verb, ...words], input }: Omit<Edit, 'file'>) => {
    using _ = inOtherShell();
    const terminal = new FakeTerminal({ input });
    const name = verb === 'set' ? 'env:set' : verb === 'rm' ? 'env:rm' : 'env:import';
    const error = await project
      .run(name, ['-c', path, '--stack', stack, '--yes', ...words], terminal)
      .then(() => '', String);
    history += `\n$ skein env ${verb} ${words.join(' ')}\n${input}\n${error}`;
    return { error, printed: terminal.stdout + terminal.stderr + error };
  };
  const states: { readonly text: string; readonly values: unknown; readonly history: string }[] =
    [];
  const messages: string[] = [];
  let [file, refused]: [File, number] = [new Map(), 0];
  while (states.length < 6) {
    const edit = edited(dice, file);
    const mustFail = sorted(edit.file, 'needs') === undefined || lacks(edit.file, 'requires');
    // Only the values decide whether a cycle through a default is one.
    if (!mustFail && sorted(edit.file, 'mayUse') === undefined) continue;
    // Compose may refuse this file, and then has no values to compare with.
    if (!mustFail && lacks(edit.file, 'onceRequired')) continue;
    const { error, printed } = await run(edit);
    messages.push(printed);
    assert.ok(error === '' ? !mustFail : mustFail || mayFail(edit, error), history);
    if (error === '') file = edit.file;
    else refused += 1;
    const text = sorted(file, 'mayUse') ?? assert.fail();
    if (file.size > 0) states.push({ text, values: await planned(stack, path), history });
  }

  await project.deploy(COMPOSE_FILE, '--detach', stack);
  const deployed = socket.store.view((view) => view.services.byName(`${stack}_web`));
  assert.deepEqual(valuesOf(deployed?.spec), states.at(-1)?.values, history);
  await socket.store.update((tx) => tx.services.remove(deployed?.id ?? ''));
  const { stdout: exported } = await project.run('env:export', ['--stack', stack]);
  assert.match(
    (await run({ words: ['import', '-'], input: exported })).printed,
    /nothing to change/,
    history,
  );
  states.push({ text: exported, values: await planned(stack, path), history });

  const services: Record<string, unknown> = {};
  for (const [at, { text }] of states.entries())
    services[`step${at}`] = { image: 'app', env_file: await project.write(`${at}.env`, text) };
  await project.write('compose.yaml', JSON.stringify({ name: stack, services }));
  const answer = await composeConfig(project.path, [], {});
  assert.ok('json' in answer, `${history}\n${JSON.stringify(answer)}`);
  // Compose prints a dollar sign twice.
  const read = JSON.parse(answer.json.replaceAll('$$', '$')).services;
  for (const [at, state] of states.entries()) {
    const shown = { history: state.history.split('\n'), file: state.text.split('\n') };
    assert.deepEqual(
      { ...shown, values: state.values },
      { ...shown, values: read[`step${at}`].environment },
    );
  }
  assert.ok(!messages.join().includes(WORD), history);
  return [messages.length - refused, refused];
}

test(
  '[ENV21] a history of edits gives what Compose reads from the edited file',
  { skip: !hasCompose() && NO_COMPOSE },
  async (t) => {
    let [applied, refused] = [0, 0];
    for (let at = 0; at < SEEDS; at += 1) {
      const counts = await compare(Number(TEST_SEED) + at);
      applied += counts[0];
      refused += counts[1];
    }
    t.diagnostic(`from seed ${TEST_SEED}: ${applied} edits were applied, and ${refused} refused`);
    assert.ok(applied > refused);
  },
);

test(
  '[ENV6] [ENV12] [ENV28] after an import, a fresh checkout in any shell deploys what Compose would, or a command fails',
  { skip: !hasCompose() && NO_COMPOSE },
  async (t) => {
    const counts = { same: 0, refused: 0, invalid: 0 };
    for (const history of [compareCheckout, compareEnvFile])
      for (let at = 0; at < SEEDS; at += 1) counts[await history(Number(TEST_SEED) + at)] += 1;
    t.diagnostic(`from seed ${TEST_SEED}: ${JSON.stringify(counts)}`);
    assert.ok(counts.same + counts.refused > counts.invalid);
  },
);
