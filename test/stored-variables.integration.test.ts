/** Generated projects and values are the same from a file and from the cluster. */
import assert from 'node:assert/strict';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { connect } from '../src/main/api.ts';
import { machine } from '../src/main/cli/machine.ts';
import { readWithVariables } from '../src/main/cli/project-variables.ts';
import { FakeTerminal, openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import { openProject } from '../src/main/commands/testing/stack-project.ts';
import { readVariables } from '../src/shared/client/variables.ts';
import { LITERAL_BRACES } from '../src/shared/model/tasks/templates.ts';
import { containerOf } from '../src/shared/spec/edit.ts';
import type { DesiredCluster } from '../src/shared/stack/cluster-file.ts';
import { readComposeFiles } from '../src/shared/stack/compose/compose-file.ts';
import { ConfigError } from '../src/shared/stack/problems.ts';
import { envText } from '../src/shared/stack/source/env-text.ts';
import { Dice } from './compose/dice.ts';
import { composeConfig, hasCompose, NO_COMPOSE } from './compose/docker-compose.ts';
import { generatedProject } from './compose/project.ts';
import { NAMES } from './compose/variables.ts';
import { longTest, RUNS_LONG } from './support/long.ts';

const SEEDS = RUNS_LONG ? 500 : 20;
const KEY = 'x-skein: { variables: cluster }';

const socket = await openControlSocket();
const cluster = connect(socket.path);
after(async () => {
  cluster[Symbol.dispose]();
  await socket[Symbol.asyncDispose]();
});

const deployed = ({ services, networks, secrets, configs, volumes }: DesiredCluster) => ({
  services,
  networks,
  secrets,
  configs,
  volumes,
});

const isUnset = ({ text }: { readonly text: string }) => /is not set|neither stored/.test(text);

/** False if the project is invalid with its file, or uses an unset variable, which the key makes an error. */
async function isCompared(seed: number): Promise<boolean> {
  const { files, paths, profiles, environment: shell } = generatedProject(seed);
  await using project = await openProject(socket.path);
  for (const [path, bytes] of files) {
    await mkdir(dirname(join(project.path, path)), { recursive: true });
    await writeFile(join(project.path, path), bytes);
  }
  // Each name gets a value, from the shell only if `.env` does not mention it.
  const inFile = new TextDecoder().decode(files.get('.env'));
  const environment = Object.fromEntries(
    Object.entries(shell).filter(([each]) => !inFile.includes(each)),
  );
  const defaults = [...NAMES, 'STORED'].filter((each) => environment[each] === undefined);
  const text = defaults.map((each) => `${each}=x\n`).join('') + inFile;
  const dotEnv = await project.write('.env', text);
  // An import refuses this setting, which the checkout keeps below.
  const stored = await project.write('stored.env', text.replace(/^COMPOSE_PROFILES=.*/gm, ''));
  const name = `seed${seed}`;
  const imported = project.run('env:import', ['--stack', name, stored]);
  const isImported = await imported.then(Boolean, (error: unknown) => {
    const refusal = /.env is invalid|refers to a variable that has no value/;
    assert.match(String(error), refusal, `seed ${seed}`);
    return false;
  });
  if (!isImported) return false;
  const settings = inFile.match(/^COMPOSE_.*/gm) ?? [];
  const around = { ...machine, environment };
  const sourceOf = (path: string) => ({
    path: join(project.path, path),
    bytes: machine.readFile(join(project.path, path)),
  });
  // The cluster has no COMPOSE_ settings, and expands a line once. For `env_file`, Compose expands it again, with the
  // values of all lines.
  const isAlike = settings.length === 0 && !/\$\{?[A-Za-z_]/.test(inFile);
  const reader = `services: { reader: { image: app, env_file: ${isAlike ? '.env' : '[]'} } }`;
  await project.write('reader.yaml', reader);
  await project.write('key.yaml', KEY);
  const sources = [
    sourceOf(paths[0]),
    ...[...paths.slice(1), 'reader.yaml'].map(sourceOf),
  ] as const;
  let expected: DesiredCluster;
  try {
    expected = readComposeFiles(sources, around, { name, profiles });
  } catch (error) {
    if (error instanceof ConfigError) return false;
    throw error;
  }
  await rm(dotEnv);
  if (settings.length > 0) await project.write('.env', settings.join('\n'));
  const withKey = [...sources, sourceOf('key.yaml')] as const;
  try {
    const { result } = await readWithVariables(
      { sources: withKey, around, name, cluster, fetch: 'needed' },
      (context) => readComposeFiles(withKey, context, { name, profiles }),
    );
    assert.deepEqual(deployed(result), deployed(expected), `seed ${seed}`);
    return true;
  } catch (error) {
    if (
      error instanceof ConfigError &&
      error.problems.some(isUnset) &&
      expected.notes.some(isUnset)
    )
      return false;
    throw new Error(`seed ${seed}`, { cause: error });
  }
}

test('[ENV9] generated projects give equal specs from a file and from the cluster', async (t) => {
  let compared = 0;
  for (let seed = 1; seed <= SEEDS; seed += 1) if (await isCompared(seed)) compared += 1;
  t.diagnostic(`${compared} of ${SEEDS} projects were compared`);
  assert.ok(compared >= SEEDS / 4, `only ${compared} projects were compared`);
});

const PEM = `-----BEGIN PRIVATE KEY-----\n${'MC4CAQAwBQYDK2Vw+/='.repeat(3)}\n-----END PRIVATE KEY-----\n`;
const PIECES = [
  ...String.raw`' " \ \\ \n \' \" \$ \012 $ $$ $A # = : ${'`'} {{.A}} {{ } export 7 é 日本語 עברית 🔑`.split(
    ' ',
  ),
  '${A}',
  '${A:-b}',
  '${',
  ' ',
  ' #',
  '\n',
  '\r',
  '\r\n',
  '\t',
  '\x01',
  '\x1a',
  '\x1b[0m',
  '\x7f',
  '\u0085',
  '\u00a0',
  '\u2028',
  '\ufeff',
  'word',
  PEM,
];

function generatedValues(seed: number): ReadonlyMap<string, string> {
  const dice = new Dice(seed);
  const texts = dice.times(100, 100, () => dice.times(0, 5, () => dice.pick(PIECES)).join(''));
  return new Map([...PIECES, ...texts].map((text, at) => [`V${at}`, text]));
}

const textOf = (values: ReadonlyMap<string, string>): string =>
  envText(Array.from(values, ([name, value]) => ({ name, value })));

const expanded = (entry: string): string => entry.replaceAll(LITERAL_BRACES, '{{');

test('[ENV10] any text survives an import, a deploy and an export', async () => {
  await using project = await openProject(socket.path);
  for (let seed = 1; seed <= Math.ceil(SEEDS / 50); seed += 1) {
    const values = generatedValues(seed);
    const stack = ['--stack', `text${seed}`];
    await project.run('env:import', [...stack, '-'], new FakeTerminal({ input: textOf(values) }));
    assert.deepEqual(await readVariables(cluster, `text${seed}`), values, `seed ${seed}`);
    const { stdout } = await project.run('env:export', stack);
    assert.equal(stdout, textOf(values), `seed ${seed}`);

    const names = [...values.keys()];
    const services = {
      file: { image: 'app', env_file: '.env' },
      passed: { image: 'app', environment: names },
      filled: { image: 'app', environment: names.map((name) => `${name}=\${${name}}`) },
    };
    const text = `${KEY}\nservices: ${JSON.stringify(services)}`;
    await project.deploy(text, '--detach', `text${seed}`);
    for (const key of Object.keys(services)) {
      const service = socket.store.view((view) => view.services.byName(`text${seed}_${key}`));
      assert.deepEqual(
        containerOf(service?.spec ?? assert.fail())
          .env.map(expanded)
          .toSorted(),
        Array.from(values, ([name, value]) => `${name}=${value}`).toSorted(),
        `seed ${seed}, service ${key}`,
      );
    }
  }
});

longTest(
  '[ENV10] Docker Compose reads the same values from an export',
  { skip: !hasCompose() && NO_COMPOSE },
  async () => {
    await using project = await openProject();
    const values = generatedValues(1);
    await project.write('.env', textOf(values));
    await project.write(
      'compose.yaml',
      'name: shop\nservices: { web: { image: app, env_file: .env } }',
    );
    const answer = await composeConfig(project.path, [], {});
    assert.ok('json' in answer, JSON.stringify(answer));
    // Compose prints a dollar sign twice.
    const { services } = JSON.parse(answer.json.replaceAll('$$', '$'));
    assert.deepEqual(services.web.environment, Object.fromEntries(values));
  },
);
