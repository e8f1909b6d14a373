/** The engine's formats, which need no engine to be read and written. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { fc } from '../../../../../test/support/fast-check.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountType, PortConfigPublishMode } from '../../../../shared/wire/gen/types.ts';
import { imageReference } from '../../../../shared/host/docker/images.ts';
import { frames, timestampOfText } from '../../../../shared/host/docker/logs.ts';
import { storage } from './mounts.ts';
import { containerPorts } from '../../../../shared/host/docker/reach.ts';
import { containerSettings } from './settings.ts';
import { tar } from '../../../../shared/host/docker/tar.ts';

async function* chunked(bytes: Buffer, sizes: readonly number[]): AsyncGenerator<Buffer> {
  let at = 0;
  for (const size of sizes) {
    yield bytes.subarray(at, at + size);
    at += size;
  }
  yield bytes.subarray(at);
}

test('[EXE9] log frames are found however the stream is cut', async () => {
  const pair = fc.tuple(fc.constantFrom(1, 2), fc.uint8Array({ maxLength: 50 }));
  const frame = pair.map(([stream, data]) => ({ stream, data }));
  await fc.assert(
    fc.property(fc.array(frame), fc.array(fc.nat(30)), async (written, sizes) => {
      const bytes = Buffer.concat(
        written.map(({ stream, data }) => {
          const head = Buffer.alloc(8);
          head[0] = stream;
          head.writeUInt32BE(data.length, 4);
          return Buffer.concat([head, data]);
        }),
      );
      const read = [];
      for await (const { stream, data } of frames(chunked(bytes, sizes))) {
        read.push({ stream: stream === 'stderr' ? 2 : 1, data: Uint8Array.from(data) });
      }
      assert.deepEqual(read, written);
    }),
  );
});

test('[EXE9] the times of log lines are exact', () => {
  assert.deepEqual(timestampOfText('1970-01-01T00:01:40.000000001Z'), { seconds: 100, nanos: 1 });
  assert.deepEqual(timestampOfText('2026-01-02T03:04:05.5Z'), {
    seconds: Date.UTC(2026, 0, 2, 3, 4, 5) / 1000,
    nanos: 500_000_000,
  });
  assert.deepEqual(timestampOfText('1970-01-01T00:00:01Z'), { seconds: 1, nanos: 0 });
  for (const text of ['1970-01-01T02:00:01.5+02:00', '1969-12-31T18:30:01.5-05:30']) {
    assert.deepEqual(timestampOfText(text), { seconds: 1, nanos: 500_000_000 });
  }
});

test('[DOC3] an image reference with a digest loses its tag', () => {
  for (const [image, want] of [
    ['busybox', 'busybox'],
    ['host:5000/team/app:1.2', 'host:5000/team/app:1.2'],
    ['host:5000/team/app:1.2@sha256:abc', 'host:5000/team/app@sha256:abc'],
    ['app@sha256:abc', 'app@sha256:abc'],
  ] as const) {
    assert.equal(imageReference(image), want);
  }
});

test('tar can read the archives that Skein writes', async () => {
  const long = `${'d'.repeat(90)}/${'f'.repeat(60)}`;
  const archive = await tar([
    { kind: 'directory', path: 'dir', mode: 0o755 },
    { kind: 'file', path: 'dir/a', mode: 0o640, uid: 5, gid: 6, data: Buffer.from('hello') },
    { kind: 'link', path: 'dir/b', mode: 0o777, target: 'a' },
    { kind: 'file', path: long, mode: 0o600, data: Buffer.alloc(0) },
    {
      kind: 'file',
      path: 'closed',
      mode: 0,
      uid: 300_000,
      gid: 1_000_660_000,
      data: new Uint8Array(1),
    },
    { kind: 'link', path: '日本語'.repeat(20), mode: 0o777, target: 't'.repeat(200) },
  ]);
  const list = execFileSync('tar', ['--numeric-owner', '--quoting-style=literal', '-tvf', '-'], {
    input: archive,
  }).toString();
  assert.match(list, /drwxr-xr-x 0\/0 .* dir/);
  assert.match(list, /-rw-r----- 5\/6 +5 .* dir\/a/);
  assert.match(list, /lrwxrwxrwx .* dir\/b -> a/);
  assert.ok(list.includes(long));
  assert.match(list, /-{10} 300000\/1000660000 +1 .* closed/);
  assert.ok(list.includes(`${'日本語'.repeat(20)} -> ${'t'.repeat(200)}`));
  const text = execFileSync('tar', ['-xOf', '-', 'dir/a'], { input: archive }).toString();
  assert.equal(text, 'hello');
});

test('[DOC11] every option of a mount goes to an engine that knows it, and to no other', () => {
  const bind = { type: MountType.BIND, source: '/s', target: '/b' } as const;
  const volume = { type: MountType.VOLUME, source: 'v', target: '/v' } as const;
  const tmpfs = { type: MountType.TMPFS, target: '/t' } as const;
  const cases = [
    [45, 'VolumeOptions', { Subpath: 'in' }, { ...volume, volumeOptions: { subpath: 'in' } }],
    [
      44,
      'BindOptions',
      { ReadOnlyForceRecursive: true },
      { ...bind, readonly: true, bindOptions: { readonlyforcerecursive: true } },
    ],
    [
      46,
      'TmpfsOptions',
      { Options: [['noexec'], ['uid', '7']] },
      { ...tmpfs, tmpfsOptions: { options: '[["noexec"],["uid","7"]]' } },
    ],
    [
      42,
      'BindOptions',
      { CreateMountpoint: true, NonRecursive: true },
      { ...bind, bindOptions: { createmountpoint: true, nonrecursive: true } },
    ],
  ] as const;
  for (const [api, where, options, mount] of cases) {
    const spec = ContainerSpec.create({ mounts: [mount] });
    assert.partialDeepStrictEqual(storage(spec, [], api), { Mounts: [{ [where]: options }] });
    assert.throws(() => storage(spec, [], api - 1), /requires Docker Engine 2\d\.0 or later/);
  }
  // What Docker's clients write when nobody asks for options, and what old engines did anyway.
  const plain = [
    { ...tmpfs, tmpfsOptions: { options: 'null' } },
    { ...bind, readonly: true, bindOptions: { readonlynonrecursive: true } },
  ];
  const { Mounts } = storage(ContainerSpec.create({ mounts: plain }), [], 40);
  assert.equal(Mounts?.length, 2);
  const made = { ...bind, bindOptions: { createmountpoint: true } };
  assert.deepEqual(storage(ContainerSpec.create({ mounts: [made] }), [], 41).Binds, ['/s:/b:rw']);
  const wrong = { ...tmpfs, tmpfsOptions: { options: 'noexec' } };
  assert.throws(
    () => storage(ContainerSpec.create({ mounts: [wrong] }), [], 46),
    /expected a list/,
  );
});

type Brought = Record<string, { HostIp: string; HostPort: string }[]>;

const inspected = (mode: string, ports: Brought, address: string) => ({
  HostConfig: { NetworkMode: mode },
  NetworkSettings: { Networks: { own: { IPAddress: address } }, Ports: ports },
});

test('[DOC12] a container is reached at its own address, or where the engine brings its port', () => {
  const task = Task.create({
    serviceAnnotations: { labels: { 'com.skein.port.8080/tcp': 'address=::1 proxy-protocol' } },
    endpoint: { ports: [{ targetPort: 80, publishedPort: 8080 }] },
  });
  const options = {
    address: '::1',
    otherAddresses: [],
    proxyProtocol: true,
    localFirst: false,
    holdSeconds: 0,
    keepsAddress: false,
  };
  const brought = { '80/tcp': [{ HostIp: '127.0.0.1', HostPort: '32768' }] };
  for (const [found, host, port] of [
    [inspected('default', {}, '172.17.0.2'), '172.17.0.2', 80],
    [inspected('default', brought, '172.17.0.2'), '127.0.0.1', 32_768],
    [inspected('host', {}, ''), '127.0.0.1', 80],
  ] as const) {
    const expected = { target: 80, protocol: 0, published: 8080, host, port, options };
    assert.deepEqual(containerPorts(task, found), [expected]);
  }
  assert.deepEqual(containerPorts(task, inspected('none', {}, '')), []);
});

test('[DOC8] a port in host mode is published on the address that its label names', () => {
  const port = { targetPort: 80, publishedPort: 8080, publishMode: PortConfigPublishMode.HOST };
  const task = Task.create({
    serviceAnnotations: { labels: { 'com.skein.port.8080/tcp': 'address=127.0.0.1' } },
    endpoint: { ports: [port, { ...port, publishedPort: 8081 }] },
  });
  const { HostConfig } = containerSettings(task, ContainerSpec.create(), [], 41);
  assert.deepEqual(HostConfig?.PortBindings, {
    '80/tcp': [{ HostIp: '127.0.0.1', HostPort: '8080' }, { HostPort: '8081' }],
  });
});
