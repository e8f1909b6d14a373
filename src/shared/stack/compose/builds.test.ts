import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parse } from 'yaml';
import { containerOf } from '../../spec/edit.ts';
import type { BuildScope } from '../build.ts';
import { problemLines } from '../problems.ts';
import { FOLDER, one, withFiles } from '../testing/compose.ts';
import { readComposeFiles } from './compose-file.ts';
import { wholeFile } from './whole-file.ts';

const source = (text: string) => ({ path: `${FOLDER}/compose.yaml`, bytes: Buffer.from(text) });

function read(
  [first, ...others]: readonly [string, ...string[]],
  around = withFiles({}),
  builds: BuildScope = 'without-image',
) {
  const options = { name: 'Shop', profiles: [], builds };
  return readComposeFiles([source(first), ...others.map(source)], around, options);
}

test('a service without an image is built under the name that Docker Compose gives it', () => {
  const desired = read(['services: { Web: { build: ./app } }']);
  const [build] = desired.builds ?? [];
  assert.deepEqual(
    [build?.service, build?.repository, build?.image, build?.recipe.context],
    ['Shop_Web', 'shop/web', 'shop-web:latest', `${FOLDER}/app`],
  );
  assert.equal(containerOf(one(desired)).image, 'shop-web:latest');
  assert.deepEqual(desired.notes, []);
});

test('a service with an image still runs it if its build has errors', () => {
  const text = 'services: { web: { image: r.test/web:1, build: { contxt: ., args: [{ A: b }] } } }';
  const desired = read([text]);
  assert.equal(desired.builds, undefined);
  assert.deepEqual(desired.services, read(['services: { web: { image: r.test/web:1 } }']).services);
  assert.match(problemLines(desired.notes).join(), /"build" is ignored; .* add --build/);
  assert.throws(() => read([text], withFiles({}), 'all'), /did you mean "context"/);
});

test('every supported key reaches the recipe, and the others are reported', () => {
  const text = `
services:
  web:
    secrets: [shared]
    build:
      dockerfile: docker/Dockerfile
      target: production
      network: host
      args: [A=1, FROM_ENV, UNSET]
      labels: { team: shop }
      additional_contexts: { lib: ../lib, base: 'docker-image://alpine' }
      secrets: [shared, { source: token, target: npm }]
      ssh: [default, deploy=~/.ssh/deploy]
      platforms: [linux/arm64]
      cache_from: [r.test/web:cache]
      no_cache: yes
      cache_to: [type=inline]
secrets:
  shared: { file: ./shared.txt }
  token: { environment: TOKEN }`;
  const files = { '.env': 'FROM_ENV=2\nTOKEN=hush', 'shared.txt': 'x' };
  const { builds = [], secrets, notes } = read([text], withFiles(files, { HOME: '/home/me' }));
  assert.deepEqual(builds[0]?.platforms, ['linux/arm64']);
  assert.deepEqual(builds[0].recipe, {
    context: FOLDER,
    dockerfile: `${FOLDER}/docker/Dockerfile`,
    dockerfileInline: undefined,
    target: 'production',
    network: 'host',
    args: ['A=1', 'FROM_ENV=2'],
    labels: ['team=shop'],
    additionalContexts: ['lib=/srv/lib', 'base=docker-image://alpine'],
    secrets: [
      { id: 'shared', file: `${FOLDER}/shared.txt` },
      { id: 'npm', value: 'hush' },
    ],
    ssh: ['default', 'deploy=/home/me/.ssh/deploy'],
    cacheFrom: ['r.test/web:cache'],
    noCache: true,
    pull: false,
  });
  assert.deepEqual(
    secrets.map(({ name }) => name),
    ['Shop_shared'],
  );
  assert.match(problemLines(notes).join('\n'), /^\S+:17:7: "build.cache_to" is ignored; [^\n]*$/);
});

test('builds are merged, and their paths start at the file that defines them', () => {
  const files = {
    'api/compose.yaml': 'services: { api: { build: { target: a } } }',
    'lib/base.yaml': 'services: { base: { build: ./src } }',
  };
  const base = `
include: [api/compose.yaml]
services:
  web: { build: ./web }
  git: { build: { context: 'https://git.test/a.git#main', dockerfile: b/Dockerfile, args: [A=1, B=1] } }
  job: { extends: { file: lib/base.yaml, service: base }, build: { target: job } }`;
  const over = 'services: { web: { build: { target: t } }, git: { build: { args: { B: 2 } } } }';
  const { builds = [] } = read([base, over], withFiles(files));
  const recipes = Object.fromEntries(builds.map(({ key, recipe }) => [key, recipe]));
  const contexts = ['api', 'web', 'git', 'job'].map((key) => recipes[key]?.context);
  assert.deepEqual(contexts, [
    `${FOLDER}/api`,
    `${FOLDER}/web`,
    'https://git.test/a.git#main',
    `${FOLDER}/lib/src`,
  ]);
  assert.deepEqual(
    [recipes['web']?.target, recipes['git']?.args, recipes['git']?.dockerfile],
    ['t', ['A=1', 'B=2'], 'b/Dockerfile'],
  );
});

test('stack config prints absolute contexts', () => {
  const text = 'services: { a: { build: ./a }, b: { build: { target: b } } }';
  const printed = wholeFile([source(text)], withFiles({}), { profiles: [] });
  assert.deepEqual(parse(printed.text).services, {
    a: { build: { context: `${FOLDER}/a` } },
    b: { build: { target: 'b', context: FOLDER } },
  });
  assert.deepEqual(printed.warnings, []);
});

test('an invalid build is refused with its cause', () => {
  for (const [build, expected] of [
    ['[a]', /"build": expected a path, or keys/],
    ['{ dockerfile: a, dockerfile_inline: b }', /either dockerfile or dockerfile_inline/],
    ['{ platforms: [arm64] }', /expected a platform such as linux\/amd64/],
    ['{ additional_contexts: [a=service:b] }', /service "b" is not defined/],
    ['{ secrets: [none] }', /"none" is not defined under the top-level secrets/],
    ['{ secrets: [outer] }', /a build cannot read the secrets of the cluster/],
    ['{ secrets: [unset] }', /the variable UNSET is not set/],
  ] as const) {
    const secrets = 'secrets: { outer: { external: true }, unset: { environment: UNSET } }';
    assert.throws(() => read([`services: { a: { build: ${build} } }\n${secrets}`]), expected);
  }
});
