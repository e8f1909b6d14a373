import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { PortConfig } from '../../wire/gen/types.ts';
import {
  capabilityOf,
  environmentFileOf,
  environmentOf,
  hostOf,
  offeredResourcesOf,
  preferenceOf,
  reservedResourceOf,
  ulimitOf,
} from './container-settings.ts';
import { mapOf, pairOf, splitFields } from './fields.ts';
import { mountOf, shortMountOf } from './mounts.ts';
import { namesPort, portsOf, portText } from './ports.ts';
import { booleanOf, integerOf, SyntaxProblem } from './problem.ts';
import { bytesOf, durationOf, nanoCpusOf } from './quantities.ts';
import { durationText } from '../../model/time.ts';
import { configReferenceOf, networkReferenceOf, secretReferenceOf } from './references.ts';
import { editDistance, nearest, shellWords } from './words.ts';
import { sizeText } from '../../kit/size-text.ts';

test('durations read as Go reads them, and may have days', () => {
  for (const [text, seconds, nanos] of [
    ['0', 0, 0],
    ['10s', 10, 0],
    ['1m30s', 90, 0],
    ['1h', 3600, 0],
    ['1d', 86_400, 0],
    ['1.5d12h', 172_800, 0],
    ['1.s', 1, 0],
    ['500ms', 0, 500_000_000],
    ['1.5s', 1, 500_000_000],
    ['.5m', 30, 0],
    ['3us', 0, 3000],
    ['7ns', 0, 7],
    ['-0s', 0, 0],
  ] as const) {
    assert.deepEqual(durationOf(text), { seconds, nanos }, text);
  }
  for (const bad of ['', '10', 's', '1 s', '1w', '.s', '-', '1s2', '9999999999999h', '1..5s']) {
    assert.throws(() => durationOf(bad), /is not a duration; for example: 10s/, bad);
  }
});

test('a negative duration is refused', () => {
  for (const text of ['-2s', '-1ns', '-1h30m']) {
    assert.throws(() => durationOf(text), /is negative; use a duration of 0s or more/, text);
  }
});

test('a duration survives its text', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 10_000_000 }), fc.nat(999_999_999), (seconds, nanos) => {
      assert.deepEqual(durationOf(durationText({ seconds, nanos })), { seconds, nanos });
    }),
  );
  assert.equal(durationText({ seconds: 5400, nanos: 0 }), '1h30m');
  assert.equal(durationText({ seconds: 0, nanos: 250_000_000 }), '250ms');
});

test('sizes and CPU counts are parsed, and invalid ones are refused', () => {
  for (const [text, bytes] of [
    ['0', 0],
    ['1048576', 1_048_576],
    ['4k', 4096],
    ['64m', 67_108_864],
    ['64MiB', 67_108_864],
    ['64MB', 67_108_864],
    ['1.5g', 1_610_612_736],
    ['2 GiB', 2_147_483_648],
  ] as const) {
    assert.equal(bytesOf(text), bytes, text);
  }
  for (const bad of ['', 'm', '-1', '1e3', '5x', '99999999p']) {
    assert.throws(() => bytesOf(bad), /is not a size; for example: 64m/, bad);
  }
  assert.equal(sizeText(67_108_864, 'spaced'), '64 MiB');
  assert.equal(sizeText(1_610_612_736, 'spaced'), '1.5 GiB');
  for (const [text, nanos] of [
    ['1', 1e9],
    ['0.5', 5e8],
    ['.25', 2.5e8],
    ['0.000000001', 1],
  ] as const) {
    assert.equal(nanoCpusOf(text), nanos, text);
  }
  for (const bad of ['', '.', '-1', '1,5', '0.0000000001']) {
    assert.throws(() => nanoCpusOf(bad), /is not a number of CPUs/, bad);
  }
});

const readPorts = (text: string): readonly (readonly number[])[] =>
  portsOf(text).map(({ port: p }) => [p.publishedPort, p.targetPort, p.protocol, p.publishMode]);

test('ports are parsed in the short form, as ranges and in the long form', () => {
  for (const [text, ports] of [
    ['80', [[0, 80, 0, 0]]],
    ['8080:80', [[8080, 80, 0, 0]]],
    ['53:53/udp', [[53, 53, 1, 0]]],
    ['0:80', [[0, 80, 0, 0]]],
    [':80', [[0, 80, 0, 0]]],
    [
      '8000-8001:80',
      [
        [8000, 80, 0, 0],
        [8001, 80, 0, 0],
      ],
    ],
    [
      '8000-8001:80-81',
      [
        [8000, 80, 0, 0],
        [8001, 81, 0, 0],
      ],
    ],
    ['published=8080,target=80,mode=host', [[8080, 80, 0, 1]]],
    ['target=80,protocol=sctp', [[0, 80, 2, 0]]],
  ] as const) {
    assert.deepEqual(readPorts(text), ports, text);
  }
  for (const [bad, why] of [
    ['', /is not a published port/],
    ['0', /is not a published port/],
    ['65536', /is not a published port/],
    ['localhost:80:80', /"localhost" in .* is not a node address/],
    ['127.0.0.1::80', /has an address but no published port; for example: 127\.0\.0\.1:8080:80/],
    ['80:80:80', /is not a node address/],
    ['target=80,published=80,balance=even', /is not a load-balancing mode/],
    ['80-82:90-91', /the same size/],
    ['80:90-91', /the same size/],
    ['80/icmp', /is not a protocol; use one of tcp, udp, sctp/],
    ['published=80', /has no target/],
    ['target=80,mode=bridge', /is not a publish mode/],
    ['target=80,color=red', /unknown key "color" in /],
  ] as const) {
    assert.throws(() => portsOf(bad), why, bad);
  }
  for (const [text, address, shown] of [
    ['127.0.0.1:8080:80', '127.0.0.1', '127.0.0.1:8080->80/tcp'],
    ['[::1]:8080:80', '::1', '[::1]:8080->80/tcp'],
    ['::1:8080:80', '::1', '[::1]:8080->80/tcp'],
    ['0.0.0.0:8080:80', '', '*:8080->80/tcp'],
    ['target=80,published=8080,host_ip=10.0.0.7', '10.0.0.7', '10.0.0.7:8080->80/tcp'],
  ] as const) {
    const [read] = portsOf(text);
    assert.equal(read?.options.address, address, text);
    assert.equal(portText(read.port, read.options.address), shown);
  }
  const port = PortConfig.create({ publishedPort: 8080, targetPort: 80, publishMode: 1 });
  assert.equal(portText(port), '*:8080->80/tcp (host)');
  for (const [text, isNamed] of [
    ['80', true],
    ['8080:80', true],
    ['8080:80/tcp', true],
    ['79-81', true],
    ['target=80', true],
    ['published=8080', true],
    ['published=8080,target=80,protocol=tcp,mode=host', true],
    ['8080', false],
    ['8081:80', false],
    ['80/udp', false],
    ['published=8081,target=80', false],
    ['target=80,mode=ingress', false],
  ] as const) {
    assert.equal(namesPort(port, text), isNamed, text);
  }
});

test('mounts are parsed from fields and from the short form', () => {
  const volume = mountOf('source=data,target=/data,readonly,volume-label=a=b,volume-opt=o=addr=1');
  assert.equal(volume.type, 1);
  assert.equal(volume.readonly, true);
  assert.deepEqual(volume.volumeOptions?.labels, { a: 'b' });
  assert.deepEqual(volume.volumeOptions?.driverConfig?.options, { o: 'addr=1' });
  assert.equal(mountOf('type=bind,src=/a,dst=/b').type, 0);
  assert.equal(
    mountOf('type=tmpfs,target=/t,tmpfs-size=1m,tmpfs-mode=1777').tmpfsOptions?.mode,
    0o1777,
  );
  assert.equal(mountOf('type=volume,"source=a,b",target=/b').source, 'a,b');
  assert.deepEqual(shortMountOf('data:/data:ro'), mountOf('source=data,target=/data,ro'));
  assert.deepEqual(shortMountOf('./web:/web'), mountOf('type=bind,source=./web,target=/web'));
  for (const [bad, why] of [
    ['source=a', /has no target/],
    ['type=bind,target=/a', /is a bind mount without a source/],
    ['type=nfs,target=/a', /is not a mount type/],
    ['target', /needs a value/],
    ['type=tmpfs,source=x,target=/a', /tmpfs with a source/],
    ['"target=/a', /has no closing quote/],
  ] as const) {
    assert.throws(() => mountOf(bad), why, bad);
  }
  assert.throws(() => shortMountOf('a:/b:rx'), /is not a mount/);
});

const file = (name: string, mode = 0o444) => ({
  case: 'file' as const,
  value: { name, uid: '0', gid: '0', mode },
});

test('references to secrets, configs and networks are parsed, and invalid ones are refused', () => {
  assert.deepEqual(secretReferenceOf('key').target, file('key'));
  assert.deepEqual(secretReferenceOf('key:other').target, file('other'));
  assert.deepEqual(configReferenceOf('site').target, file('/site'));
  assert.deepEqual(secretReferenceOf('source=key,target=/k,mode=0400').target, file('/k', 0o400));
  assert.equal(secretReferenceOf('source=key,target=/k').secretName, 'key');
  const network = networkReferenceOf('name=front,alias=a,alias=b,driver-opt=x=y');
  assert.deepEqual([network.target, network.aliases], ['front', ['a', 'b']]);
  for (const bad of ['', 'target=/x', 'source=a,mode=999', 'source=a,color=1']) {
    assert.throws(() => secretReferenceOf(bad), SyntaxProblem, bad);
  }
  assert.throws(() => networkReferenceOf('alias=a'), /has no network name/);
});

test('ulimits, placement preferences and other small settings are parsed or refused', () => {
  assert.deepEqual(ulimitOf('nofile=1024:2048'), { name: 'nofile', soft: 1024, hard: 2048 });
  assert.throws(
    () => ulimitOf('nofile=3:2'),
    /soft ulimit of nofile, 3, exceeds the hard limit, 2/,
  );
  assert.equal(
    preferenceOf('spread=node.labels.zone').preference?.value.spreadDescriptor,
    'node.labels.zone',
  );
  for (const text of ['pack', 'affinity=node.labels.disk==ssd']) {
    assert.equal(preferenceOf(text).preference?.value.spreadDescriptor, text);
  }
  assert.throws(() => preferenceOf('affinity=disk'), /for example: affinity=node\.labels/);
  assert.throws(() => preferenceOf('pack=x'), /for example: spread=node\.labels\.zone/);
  assert.deepEqual(reservedResourceOf('gpu=2').resource?.value, { kind: 'gpu', value: 2 });
  assert.throws(() => reservedResourceOf('gpu=x'), /is not a generic resource/);
  assert.deepEqual(
    offeredResourcesOf('gpu=2,ssd=a').map((r) => r.resource?.case),
    ['discreteResourceSpec', 'namedResourceSpec'],
  );
  for (const [text, why] of [
    ['apple=3,apple=4', /lists apple more than once/],
    ['apple=3,apple=red', /lists apple more than once/],
    ['pear=1,apple=red,apple=red', /lists apple more than once/],
    ['apple=-3', /"apple=-3" is not a generic resource/],
    ['apple=12345678901234567890', /is not a generic resource/],
    ['apple=', /is not a generic resource/],
  ] as const) {
    assert.throws(() => offeredResourcesOf(text), why, text);
  }
  assert.equal(hostOf('db:10.0.0.5'), '10.0.0.5 db');
  assert.equal(hostOf('db:[fd00::7]'), 'fd00::7 db');
  assert.throws(() => hostOf('db'), /is not a host/);
  assert.equal(capabilityOf('net_admin'), 'CAP_NET_ADMIN');
  assert.deepEqual(environmentFileOf('# note\nA=1\n\nB\nC\n', { B: 'two' }), ['A=1', 'B=two']);
  assert.throws(() => environmentOf('=x', {}), /use NAME=VALUE/);
  assert.equal(booleanOf('1'), true);
  assert.throws(() => booleanOf('yes'), /true or false/);
  assert.throws(() => integerOf('70000', 1, 65_535), /from 1 to 65535/);
  assert.deepEqual(mapOf(['a=1', 'b', 'a=2']), { a: '2', b: '' });
  assert.throws(() => pairOf('=1'), /has no name/);
});

test('a command is split into words as by a shell, and a misspelling finds the nearest word', () => {
  assert.deepEqual(shellWords(String.raw`sh -c 'echo "a b"' "x \" y" a\ b ''`), [
    'sh',
    '-c',
    'echo "a b"',
    'x " y',
    'a b',
    '',
  ]);
  assert.throws(() => shellWords("a 'b"), /missing closing quote/);
  assert.equal(nearest('replica', ['replicas', 'image']), 'replicas');
  assert.equal(nearest('zzz', ['replicas', 'image']), undefined);
  assert.equal(editDistance('kitten', 'sitting'), 3);
});

test('no text breaks a parser: it is read, or turned down with a reason', async () => {
  const parsers = [
    durationOf,
    bytesOf,
    nanoCpusOf,
    portsOf,
    mountOf,
    shortMountOf,
    secretReferenceOf,
    configReferenceOf,
    networkReferenceOf,
    ulimitOf,
    preferenceOf,
    reservedResourceOf,
    offeredResourcesOf,
    hostOf,
    capabilityOf,
    shellWords,
    splitFields,
    pairOf,
  ];
  const piece = fc.oneof(
    fc.string(),
    fc.constantFrom(
      'source=',
      'target=',
      '/a',
      ',',
      ':',
      '=',
      '80',
      '-',
      '"',
      'type=bind',
      '1s',
      'mode=',
    ),
  );
  const text = fc.array(piece, { maxLength: 6 }).map((parts) => parts.join(''));
  await fc.assert(
    fc.property(text, fc.constantFrom(...parsers), (value, parse) => {
      try {
        parse(value);
      } catch (error) {
        assert.ok(error instanceof SyntaxProblem, String(error));
      }
    }),
    { numRuns: 3000 },
  );
});
