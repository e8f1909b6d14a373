import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf } from '../spec/edit.ts';
import { readStack } from './in-memory.ts';

test('a stack is read from the given files and variables', () => {
  const { services, secrets } = readStack({
    name: 'shop',
    directory: '/srv/shop',
    composeFiles: ['compose.yaml', 'more.yaml'],
    variables: { TAG: '2' },
    files: {
      'compose.yaml': 'services: { web: { image: "${IMAGE}:${TAG}", volumes: ["./data:/data"] } }',
      'more.yaml': 'services: { web: { secrets: [key] } }\nsecrets: { key: { file: keys/a } }',
      '.env': 'IMAGE=nginx\nTAG=1',
      './keys/a': Buffer.from('sesame'),
    },
  });
  const { image, mounts } = containerOf(services[0] ?? assert.fail());
  assert.match(image, /^nginx:2$/);
  assert.equal(mounts[0]?.source, '/srv/shop/data');
  assert.equal(Buffer.from(secrets[0]?.data ?? []).toString(), 'sesame');
});

const read = (text: string) => readStack({ name: 'shop', files: { 'compose.yaml': text } });

test('neither the disk nor the environment of the process is read', () => {
  const { services } = read(
    'services: { web: { image: x, environment: [PATH, "A=${PATH:-no}"] } }',
  );
  const { env } = containerOf(services[0] ?? assert.fail());
  assert.deepEqual(
    env.filter((each) => each.includes('=')),
    ['A=no'],
  );
  assert.throws(
    () => read(`services: { web: { image: x, env_file: ["${import.meta.filename}"] } }`),
    { name: 'ConfigError', message: /not among the given files/ },
  );
  assert.throws(() => readStack({ name: 'shop', files: {} }), /compose\.yaml.* not among/);
});
