import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManagerFeatures } from '../../../shared/wire/gen/operations.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { sentinelWarning } from './sentinel-upgrade.ts';

const redis = (...args: string[]): ServiceSpec =>
  ServiceSpec.create({
    annotations: { name: 'a', labels: { 'com.skein.defaults': 'compose' } },
    task: { runtime: { case: 'container', value: { image: 'redis', args } } },
  });
const leader = (...features: string[]) => [ManagerFeatures.create({ leader: true, features })];

test('only an upgrade from version 0.3 with a Sentinel gets its warning', () => {
  const stack = [redis(), redis('/s.conf', '--sentinel')];
  assert.match(sentinelWarning(stack, leader()) ?? '', /CLIENT KILL TYPE replica/);
  assert.equal(sentinelWarning(stack, leader('release-checks')), undefined);
  assert.equal(sentinelWarning([redis()], leader()), undefined);
});
