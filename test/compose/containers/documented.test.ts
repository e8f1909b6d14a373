import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { SERVICE_KEYS } from '../../../src/shared/stack/compose/keys.ts';
import { DOCUMENTED, IGNORED_KEYS, subjectOf } from './documented.ts';

const MANUAL = readFileSync(
  join(import.meta.dirname, '../../../docs/reference/compose.md'),
  'utf8',
);

function subjectsUnder(heading: string): readonly string[] {
  const [section = ''] = MANUAL.split(`# ${heading}\n`)[1]?.split('\n#') ?? [];
  return Array.from(section.matchAll(/^\| (.+?) \|/gm), ([, subject = '']) => subject).slice(1);
}

test("each allowed difference is a row of the manual's tables, and each row about inspect has a rule", () => {
  const general = ['Differences from Docker Compose', 'How files are read'].flatMap(subjectsUnder);
  assert.deepEqual(
    Object.keys(DOCUMENTED).filter((subject) => !general.includes(subject)),
    subjectsUnder('What `docker inspect` shows'),
  );
  for (const key of Object.keys(IGNORED_KEYS)) assert.equal(SERVICE_KEYS[key]?.kind, 'lost', key);
});

test('a row does not excuse the loss of what a file has set', () => {
  for (const [field, compose, skein] of [
    ['Mounts./rootfs', 'bind ro / rslave', 'bind ro / rprivate'],
    ['Mounts./conf', 'bind ro /root/shop/conf rprivate', ''],
    ['Mounts./data', 'bind rw /root/shop/data rprivate', 'tmpfs ro'],
    ['LogConfig.Config.max-size', '1m', '10m'],
    ['Labels.com.docker.compose.service', '"web"', ''],
    ['Labels.team', '"shop"', ''],
    ['Command', '["a"]', '["a","b"]'],
    ['Hostname', 'mail', 'shop-web-1'],
    ['Dns', '["192.0.2.1"]', '["10.80.0.1"]'],
    ['CpuShares', '512', ''],
    ['FieldOfALaterEngine', 'true', ''],
  ] as const) {
    const [expected, actual] = [new Map([[field, compose]]), new Map([[field, skein]])];
    assert.equal(
      subjectOf({ field, compose, skein, expected, actual, output: '' }),
      undefined,
      field,
    );
  }
});
