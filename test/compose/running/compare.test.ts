import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DIFFERENCES } from '../../../src/shared/client/deploy/compose/compose-differences.ts';
import { type App, generatedApp, type Service } from './app.ts';
import {
  announcements,
  type Difference,
  differenceLine,
  differences,
  excuseOf,
} from './compare.ts';
import { ENTRIES, type Observation, OTHER_ADDRESS } from './observation.ts';
import { parseReport } from './probes.ts';

const seen = (fields: Partial<Observation>): Observation => ({
  phase: 'crash',
  service: 'web',
  kind: 'runs',
  subject: '',
  value: '1',
  ...fields,
});

const lines = (compose: readonly Observation[], skein: readonly Observation[]): string[] =>
  differences(compose, skein).map(differenceLine);

const mark = (subject: string, source: NonNullable<Observation['source']>): Observation =>
  seen({ kind: 'data', subject, source, value: 'a mark' });

test('replicas are compared in any order, and each one counts', () => {
  const [yes, no] = [seen({ kind: 'write', value: 'yes' }), seen({ kind: 'write', value: 'no' })];
  assert.deepEqual(lines([yes, no], [no, yes]), []);
  assert.deepEqual(lines([yes, yes], [yes]), [
    'after the crash, web: write: Compose "yes (2 times)", Skein "yes"',
  ]);
});

test('an observation of only one side is a difference', () => {
  const data = mark('/data', { service: 'db', phase: 'first deploy' });
  assert.deepEqual(lines([data], []), [
    'after the crash, web: data /data (of db, first deploy): Compose "a mark", Skein "nothing"',
  ]);
  assert.equal(lines([], [data]).length, 1);
});

test('a service that runs on one side only hides its own observations, but not its earlier data', () => {
  const counts = (value: string): Observation[] =>
    (['running', 'runs'] as const).map((kind) => seen({ service: 'db', kind, value }));
  const found = differences(counts('0'), [
    ...counts('1'),
    seen({ service: 'db', kind: 'variable' }),
    seen({ service: 'db', kind: 'runs', phase: 'second deploy' }),
    mark('/hidden', { service: 'db', phase: 'crash' }),
    mark('/earlier', { service: 'db', phase: 'first deploy' }),
    seen({ service: 'db', kind: 'mode', phase: 'first deploy' }),
  ]);
  assert.deepEqual(
    found.map(({ kind, subject }) => kind + subject),
    ['running', 'runs', 'data/earlier', 'mode'],
  );
});

test('a further run explains the loss of temporary files, but not of a volume', () => {
  const source = { service: 'web', phase: 'first deploy' } as const;
  const marks = ['/tmp', '/scratch', '/data'].map((path) => mark(path, source));
  const found = differences([seen({ value: '0' }), ...marks], [seen({ value: '1' })]);
  assert.deepEqual(
    found.map(({ kind, subject }) => kind + subject),
    ['runs', 'data/data'],
  );
  assert.equal(differences([seen({}), ...marks], [seen({})]).length, 3);
});

test('a failed deploy is reported once', () => {
  const deploy = { phase: 'first deploy', service: 'shop', kind: 'deploy' } as const;
  assert.deepEqual(
    lines([seen({ ...deploy, value: 'done' }), seen({})], [seen({ ...deploy, value: 'failed' })]),
    ['after the first deploy, shop: deploy: Compose "done", Skein "failed"'],
  );
});

test('a note announces its codes, for its services or for the whole stack', () => {
  for (const [code, { text }] of Object.entries(DIFFERENCES)) {
    const output = [
      `Note: unlike Compose (shop_db, shop_web): ${text}`,
      'Note: unlike Compose (shop_db): other words',
      `Warning: ${text}`,
      `Note: unlike Compose: other words; ${text}`,
    ].join('\n');
    assert.deepEqual(announcements(output, 'shop', 'first deploy'), [
      { phase: 'first deploy', code, services: ['db', 'web'] },
      { phase: 'first deploy', code, services: undefined },
    ]);
  }
});

const WEB: Service = {
  name: 'web',
  port: 8000,
  replicas: 1,
  dependsOn: {},
  environment: {},
  mounts: [{ kind: 'file', isReadOnly: true }],
};
const APP: App = {
  ...generatedApp(1),
  services: [WEB],
  crash: { service: 'web', exitCode: 1 },
  edit: { kind: 'nothing' },
  ending: 'down',
};

const excuse = (code: string, fields: Partial<Difference>, app = APP): string | undefined =>
  excuseOf(
    { ...seen({}), compose: '0', skein: '1', ...fields },
    [{ phase: 'first deploy', code, services: ['web'] }],
    app,
  );

test('a note excuses only its own services, and only from its deploy on', () => {
  const code = 'restarts-on-failure';
  assert.equal(excuse(code, {}), code);
  const difference = { ...seen({}), compose: '0', skein: '1' };
  for (const late of [
    { phase: 'second deploy', code, services: ['web'] },
    { phase: 'first deploy', code, services: ['db'] },
  ] as const)
    assert.equal(excuseOf(difference, [late], APP), undefined);
});

test('a note excuses only its own kind of difference', () => {
  const code = 'restarts-on-failure';
  assert.equal(excuse(code, { compose: '1', skein: '0' }), undefined);
  assert.equal(excuse(code, {}, { ...APP, crash: { service: 'web', exitCode: 0 } }), undefined);
  assert.equal(excuse(code, {}, { ...APP, services: [{ ...WEB, restart: 'no' }] }), undefined);
  assert.equal(excuse('swarm-defaults', {}), undefined);

  const edited: App = { ...APP, edit: { kind: 'file' } };
  const skipped = { phase: 'second deploy', compose: '1', skein: '0' } as const;
  assert.equal(excuse('not-run-again', skipped), 'not-run-again');
  assert.equal(excuse('not-run-again', skipped, edited), undefined);
  assert.equal(excuse('files-copied', { phase: 'second deploy' }, edited), 'files-copied');
  assert.equal(excuse('files-copied', { phase: 'second deploy' }), undefined);

  const address = { kind: 'address', subject: ENTRIES.remote, skein: OTHER_ADDRESS } as const;
  assert.equal(excuse('client-address', address), 'client-address');
  assert.equal(excuse('client-address', { ...address, subject: ENTRIES.local }), undefined);
  assert.equal(excuse('client-address', { ...address, skein: 'no answer' }), undefined);

  const source = { service: 'web', phase: 'first deploy' } as const;
  assert.equal(excuse('new-container', mark('/tmp', source)), 'new-container');
  for (const each of ['new-container', 'files-copied', 'not-run-again'])
    assert.equal(excuse(each, mark('/data', source)), undefined);
});

test('a report names the writer of a mark, and an unexpected line is an error', () => {
  assert.deepEqual(parseReport('data\t/data\tmark.db.0.1\n', 'crash', 'web'), [
    mark('/data', { service: 'db', phase: 'first deploy' }),
  ]);
  assert.throws(() => parseReport('sh: syntax error\n', 'crash', 'web'), /syntax error/);
});

test('a seed always gives the same application, and can leave a feature out', () => {
  const apps = Array.from({ length: 100 }, (_, seed) => generatedApp(seed));
  assert.deepEqual(generatedApp(7), apps[7]);
  const seed = apps.findIndex(({ features }) => features.includes('volumes_from'));
  assert.ok(apps[seed]?.services.some(({ volumesFrom }) => volumesFrom !== undefined));
  assert.ok(generatedApp(seed, 'volumes_from').services.every((each) => !each.volumesFrom));
});
