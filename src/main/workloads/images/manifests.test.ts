import assert from 'node:assert/strict';
import { test } from 'node:test';
import { configOf } from '../../../../test/support/stored-images.ts';
import { PlatformImage } from '../../../shared/wire/gen/images.ts';
import { readConfigs } from './configs.ts';
import { manifestsOf, platformText } from './manifests.ts';

const blob = (digit: string, size: number) => ({ digest: `sha256:${digit.repeat(64)}`, size });
const amd = PlatformImage.create({
  os: 'linux',
  architecture: 'amd64',
  config: blob('1', 10),
  layers: [blob('2', 2048)],
});
const arm = { ...amd, architecture: 'arm', variant: 'v7', config: blob('3', 11) };

test('[IMG2] the digests of an image never change', () => {
  assert.deepEqual(
    manifestsOf([amd]).map(({ digest }) => digest),
    ['sha256:eda7602f5211fd765389285c5a5ef2adb3dcd7b02f40f968b0f6ef4af28f5482'],
  );
  const [index, ...manifests] = manifestsOf([amd, arm]);
  assert.equal(
    index.digest,
    'sha256:323628ca4c959f38ccdfbec04f5224807b23c769b63319185ef817b30e4eadbf',
  );
  for (const { digest } of manifests) assert.ok(Buffer.from(index.json).includes(digest));
});

test('[IMG2] platforms are sorted', () => {
  const configs = [configOf([], 'arm64'), configOf([], 'amd64')];
  assert.deepEqual(readConfigs(configs).map(platformText), ['linux/amd64', 'linux/arm64']);
});

const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));

test('invalid configs are refused with the cause', () => {
  const platform = { os: 'linux', architecture: 'amd64' };
  const refused: readonly (readonly [readonly Buffer[], RegExp])[] = [
    [[], /0 platforms/],
    [Array.from({ length: 9 }, (_, at) => configOf([], `a${at}`)), /9 platforms, and needs 1 to 8/],
    [[configOf([]), configOf([])], /two configs for linux\/amd64/],
    [[Buffer.from('{')], /not JSON/],
    [[json(null)], /no valid "os"/],
    [[configOf([], 'a\u001Bb')], /no valid "architecture"/],
    [[json(platform)], /rootfs.diff_ids/],
    [[json({ ...platform, rootfs: { diff_ids: ['../x'] } })], /rootfs.diff_ids/],
    [
      [configOf(Array.from({ length: 128 }, () => Buffer.alloc(0)))],
      /128 layers, and the limit is 127/,
    ],
    [[Buffer.alloc(2 ** 20 + 1)], /the limit is 1048576/],
  ];
  for (const [configs, message] of refused) assert.throws(() => readConfigs(configs), message);
  assert.deepEqual(
    readConfigs([json({ ...platform, rootfs: { diff_ids: null } })])[0]?.diffIds,
    [],
  );
});
