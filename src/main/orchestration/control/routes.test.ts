import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code } from '../../../shared/rpc/errors.ts';
import { Secret, Service } from '../../../shared/wire/gen/objects.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { PortConfigProtocol, PortConfigPublishMode } from '../../../shared/wire/gen/types.ts';
import { Bench } from './testing/bench.ts';

const specOf = (name: string, ...routes: string[]): ServiceSpec =>
  ServiceSpec.create({
    annotations: {
      name,
      labels: Object.fromEntries(routes.map((text, at) => [`com.skein.route.${at}`, text])),
    },
    task: { runtime: { case: 'container', value: { image: 'a' } } },
    mode: { case: 'replicated', value: { replicas: 1n } },
  });

const publishing = (
  name: string,
  publishedPort: number,
  protocol: PortConfigProtocol = PortConfigProtocol.TCP,
): ServiceSpec =>
  ServiceSpec.create({
    ...specOf(name),
    endpoint: {
      ports: [{ publishedPort, targetPort: 80, protocol, publishMode: PortConfigPublishMode.HOST }],
    },
  });

const outcome = async (bench: Bench, spec: ServiceSpec): Promise<string> =>
  (await bench.refusal('CreateService', { spec }))?.text ?? 'created';

test('[CRT12] services share a host and path only with weights, and not with the ports 80 and 443', async () => {
  const bench = new Bench();
  for (const [spec, expected] of [
    [specOf('a', 'x.test', 'y.test,weight=9'), /^created/],
    [specOf('b', 'X.test/'), /route x\.test: service a already has it/],
    [specOf('b', 'x.test,weight=1'), /service a already has it/],
    [specOf('b', 'y.test'), /service a already has it/],
    [specOf('b', 'x.test/api', 'y.test,weight=1'), /^created/],
    [specOf('c', 'z.test:99999'), /label com\.skein\.route\.0: invalid port/],
    [specOf('c', ...Array.from({ length: 101 }, (_, at) => `h${at}.test`)), /at most 100 routes/],
    [publishing('c', 443), /cannot publish port 443: the routes of service/],
    [publishing('c', 443, PortConfigProtocol.UDP), /^created/],
  ] as const) {
    assert.match(await outcome(bench, spec), expected);
  }
  const other = new Bench();
  assert.equal(await outcome(other, publishing('proxy', 80)), 'created');
  assert.match(await outcome(other, specOf('a', 'x.test')), /service proxy publishes port 80/);
});

test('a cluster has at most 500 host names', async () => {
  const bench = new Bench();
  for (const name of 'abcde') {
    assert.equal(
      await outcome(
        bench,
        specOf(name, ...Array.from({ length: 100 }, (_, at) => `${name}${at}.test`)),
      ),
      'created',
    );
  }
  assert.equal(await outcome(bench, specOf('f', 'a0.test/more')), 'created');
  assert.match(await outcome(bench, specOf('g', 'g.test')), /at most 500 host names/);
});

test('[CRT12] routes that an older leader has stored unchecked do not block an update', async () => {
  const bench = new Bench();
  await outcome(bench, specOf('a', 'x.test'));
  const spec = specOf('b', 'x.test', 'not a route');
  await bench.write((tx) => tx.services.create(Service.create({ id: 'b', spec })));
  const serviceVersion = (await bench.call('GetService', { serviceId: 'b' })).service?.meta.version;
  const scaled = ServiceSpec.create({
    ...spec,
    mode: { case: 'replicated', value: { replicas: 2n } },
  });
  assert.equal(
    await bench.refusal('UpdateService', { serviceId: 'b', serviceVersion, spec: scaled }),
    undefined,
  );
});

test('[CRT11] an internal secret cannot be read, changed, removed or mounted', async () => {
  const bench = new Bench();
  const [secretId, spec] = ['key', { annotations: { name: 'key' } }];
  await bench.write((tx) =>
    tx.secrets.create(Secret.create({ id: secretId, internal: true, spec })),
  );
  const refusals = [
    await bench.refusal('GetSecret', { secretId }),
    await bench.refusal('UpdateSecret', { secretId, secretVersion: { index: 1 }, spec }),
    await bench.refusal('RemoveSecret', { secretId }),
  ];
  assert.deepEqual(
    refusals.map((each) => each?.code),
    [Code.NOT_FOUND, Code.NOT_FOUND, Code.NOT_FOUND],
  );
  const secrets = [
    { secretId, secretName: 'key', target: { case: 'file', value: { name: 'key' } } },
  ] as const;
  const task = { runtime: { case: 'container', value: { image: 'a', secrets } } } as const;
  assert.match(
    await outcome(bench, ServiceSpec.create({ ...specOf('a'), task })),
    /secret not found: key/,
  );
});
