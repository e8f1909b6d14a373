import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Config, Network, Secret, Task } from '../../../shared/wire/gen/objects.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import {
  TaskState,
  UpdateStatus,
  UpdateStatusUpdateState,
} from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import { Bench } from './testing/bench.ts';
import {
  HOST_ACCESS_CONSTRAINT,
  HOST_LABEL_PREFIX,
  JOIN_CONSTRAINT,
} from '../../../shared/model/tasks/host-access.ts';

type Spec = Init<ServiceSpec>;

const container = (value: object = {}): Spec => ({
  task: { runtime: { case: 'container', value: { image: 'nginx', ...value } } },
});
const web = (init: Spec = {}): Spec => ({
  annotations: { name: 'web' },
  mode: { case: 'replicated', value: { replicas: 2n } },
  ...container(),
  ...init,
});
const named = (name: string, init: Spec = {}): Spec => web({ annotations: { name }, ...init });

async function created(bench: Bench, spec: Spec): Promise<Service> {
  const { service } = await bench.call('CreateService', { spec });
  assert.ok(service);
  return service;
}

async function withIngress(bench: Bench): Promise<void> {
  await bench.write((tx) =>
    tx.networks.create(
      Network.create({ id: 'net-in', spec: { annotations: { name: 'ingress' }, ingress: true } }),
    ),
  );
}

const port = (publishedPort: number, publishMode: 0 | 1 = 0, protocol: 0 | 1 = 0) => ({
  publishedPort,
  publishMode,
  protocol,
});
const publishing = (...ports: readonly ReturnType<typeof port>[]): Spec => ({
  endpoint: { ports },
});

test('[CTL1] a created service starts with an empty spec version and is what was asked for', async () => {
  const bench = new Bench();
  const service = await created(bench, web());
  assert.deepEqual(service.spec, ServiceSpec.create(web()));
  assert.deepEqual(service.specVersion, { index: 0 });
  assert.equal(service.jobStatus, undefined);
  assert.deepEqual(await bench.call('GetService', { serviceId: service.id }), { service });
  const job = await created(bench, named('job', { mode: { case: 'globalJob', value: {} } }));
  assert.deepEqual(job.jobStatus, {
    jobIteration: { index: 0 },
    lastExecution: { seconds: 1_700_000_000, nanos: 0 },
  });
});

const filled = (letter: string, bytes: number): Spec => ({
  annotations: { name: 'web', labels: { filled: letter.repeat(bytes) } },
});

test('[CTL92] a spec that was taken can be changed, the largest too; a larger one is refused with the limit', async () => {
  const bench = new Bench();
  const service = await created(bench, web(filled('a', 699_900)));
  const { service: changed } = await bench.call('UpdateService', {
    serviceId: service.id,
    serviceVersion: service.meta.version,
    spec: web({ ...filled('b', 699_900), mode: { case: 'replicated', value: { replicas: 9n } } }),
  });
  assert.equal(changed?.previousSpec?.annotations.labels['filled']?.[0], 'a');
  await assert.rejects(bench.call('CreateService', { spec: web(filled('c', 700_000)) }), {
    code: Code.INVALID_ARGUMENT,
    message: /^a service spec is limited to 700000 bytes, but this one has 7000\d\d, /,
  });
});

const labelled = (bytes: number) => ({ name: 'big', labels: { l: 'x'.repeat(bytes - 1) } });

test('[CTL92] labels leave room for their object and its next change', async () => {
  const bench = new Bench();
  const data = new Uint8Array(1_023_999);
  const { config } = await bench.call('CreateConfig', {
    spec: { annotations: labelled(400_000), data },
  });
  const request = { configId: config?.id ?? '', configVersion: config?.meta.version };
  await bench.call('UpdateConfig', { ...request, spec: { annotations: labelled(399_999) } });
  await assert.rejects(
    bench.call('UpdateConfig', { ...request, spec: { annotations: labelled(400_001) } }),
    { message: 'labels are limited to 400000 bytes, but these have 400001' },
  );
});

test('[CTL2] service names are unique regardless of case', async () => {
  const bench = new Bench();
  await created(bench, web());
  assert.deepEqual(await bench.refusal('CreateService', { spec: named('Web') }), {
    code: Code.ALREADY_EXISTS,
    text: 'name conflicts with an existing object: service Web already exists',
  });
});

test('[CTL3] a request without its parts, or for what is not there, is turned down', async () => {
  const bench = new Bench();
  const version = { index: 1 };
  const invalid = Code.INVALID_ARGUMENT;
  const rows = [
    [
      await bench.refusal('CreateService', {}),
      invalid,
      'invalid argument: the service spec must be provided',
    ],
    [
      await bench.refusal('GetService', {}),
      invalid,
      'invalid argument: the service ID must be provided',
    ],
    [
      await bench.refusal('RemoveService', {}),
      invalid,
      'invalid argument: the service ID must be provided',
    ],
    [
      await bench.refusal('UpdateService', { serviceId: 'x', spec: web() }),
      invalid,
      'invalid argument: the service version must be provided',
    ],
    [
      await bench.refusal('UpdateService', { serviceId: 'x', serviceVersion: version }),
      invalid,
      'invalid argument: the service spec must be provided',
    ],
    [await bench.refusal('GetService', { serviceId: 'x' }), Code.NOT_FOUND, 'service x not found'],
    [
      await bench.refusal('RemoveService', { serviceId: 'x' }),
      Code.NOT_FOUND,
      'service x not found',
    ],
    [
      await bench.refusal('UpdateService', {
        serviceId: 'x',
        serviceVersion: version,
        spec: web(),
      }),
      Code.NOT_FOUND,
      'service x not found',
    ],
  ] as const;
  for (const [refused, code, text] of rows) assert.deepEqual(refused, { code, text });
});

test('[CTL4] checks of the spec come before anything is written', async () => {
  const bench = new Bench();
  const good = await created(bench, web());
  const at = bench.memory.store.appliedIndex;
  const bad = web({ mode: undefined });
  const refused = { code: Code.INVALID_ARGUMENT, text: 'Unrecognized service mode' };
  assert.deepEqual(await bench.refusal('CreateService', { spec: bad }), refused);
  assert.deepEqual(
    await bench.refusal('UpdateService', {
      serviceId: good.id,
      serviceVersion: good.meta.version,
      spec: bad,
    }),
    refused,
  );
  assert.deepEqual(
    await bench.refusal('CreateService', {
      spec: named('b', {
        task: { ...container().task, placement: { constraints: ['node.role'] } },
      }),
    }),
    { code: Code.UNKNOWN, text: 'constraint expected one operator from ==, !=' },
  );
  assert.equal(bench.memory.store.appliedIndex, at);
});

const portText = (how: string, id: string): string =>
  `port '80' is already in use by service 'web' (${id}) as ${how}`;

test('[CTL5] a published port belongs to one service, but for two on hosts', async () => {
  const INGRESS = 'an ingress port';
  const HOST = 'a host-published port';
  const rows = [
    [port(80), port(80), INGRESS],
    [port(80), port(80, 1), INGRESS],
    [port(80, 1), port(80), HOST],
    [port(80, 1), port(80, 1), undefined],
    [port(80), port(80, 0, 1), undefined],
    [port(80), port(81), undefined],
    [port(0), port(0), undefined],
  ] as const;
  for (const [taken, wanted, how] of rows) {
    const bench = new Bench();
    await withIngress(bench);
    const { id } = await created(bench, web(publishing(taken)));
    const refused = await bench.refusal('CreateService', { spec: named('b', publishing(wanted)) });
    const expected = how && { code: Code.INVALID_ARGUMENT, text: portText(how, id) };
    assert.deepEqual(refused, expected);
  }
});

test('[CTL5] a port that the allocator has assigned is refused to other services, but not to its own', async () => {
  const bench = new Bench();
  await withIngress(bench);
  const service = await created(bench, web(publishing(port(0))));
  await bench.write((tx) => {
    const stored = tx.services.get(service.id);
    assert.ok(stored);
    tx.services.update({
      ...stored,
      endpoint: { spec: undefined, virtualIps: [], ports: [{ ...PORT, publishedPort: 30_000 }] },
    });
  });
  const refused = await bench.refusal('CreateService', {
    spec: named('b', publishing(port(30_000))),
  });
  assert.match(refused?.text ?? '', /^port '30000' is already in use by service 'web'/);
  const { service: now } = await bench.call('GetService', { serviceId: service.id });
  const update = { serviceId: service.id, serviceVersion: now?.meta.version };
  await bench.call('UpdateService', { ...update, spec: web(publishing(port(30_000))) });
});
const PORT = { name: '', protocol: 0, targetPort: 0, publishedPort: 0, publishMode: 0 } as const;

test('[CTL6] an update checks ports only when the endpoint changes', async () => {
  const bench = new Bench();
  await withIngress(bench);
  const first = await created(bench, web(publishing(port(80))));
  const second = await created(bench, named('b'));
  // As a race of old managers could have left it.
  await bench.write((tx) => {
    const stored = tx.services.get(second.id);
    assert.ok(stored);
    const spec = ServiceSpec.create(named('b', publishing(port(80))));
    tx.services.update({ ...stored, spec });
  });
  const get = async () => (await bench.call('GetService', { serviceId: second.id })).service;
  await bench.call('UpdateService', {
    serviceId: second.id,
    serviceVersion: (await get())?.meta.version,
    spec: named('b', { ...publishing(port(80)), ...container({ image: 'redis' }) }),
  });
  const refused = await bench.refusal('UpdateService', {
    serviceId: second.id,
    serviceVersion: (await get())?.meta.version,
    spec: named('b', publishing(port(80), port(81))),
  });
  assert.match(refused?.text ?? '', new RegExp(`\\(${first.id}\\) as an ingress port$`));
});

test('[CTL7] the ingress network must be there when needed, and is never named', async () => {
  const bench = new Bench();
  assert.deepEqual(await bench.refusal('CreateService', { spec: web(publishing(port(80))) }), {
    code: Code.FAILED_PRECONDITION,
    text: 'service needs ingress network, but no ingress network is present',
  });
  await created(bench, named('host', publishing(port(80, 1))));
  await withIngress(bench);
  const attached: readonly Spec[] = [
    { networks: [{ target: 'net-in' }] },
    { task: { ...container().task, networks: [{ target: 'net-in' }] } },
  ];
  for (const init of attached) {
    assert.deepEqual(await bench.refusal('CreateService', { spec: web(init) }), {
      code: Code.INVALID_ARGUMENT,
      text: 'Service cannot be explicitly attached to the ingress network "ingress"',
    });
  }
});

const file = (name: string) => ({ case: 'file', value: { name } }) as const;

const secret = (secretId: string, secretName: string) => ({
  secretId,
  secretName,
  target: file(`${secretId}${secretName}`),
});

const config = (configId: string, configName: string) => ({
  configId,
  configName,
  target: file(`${configId}${configName}`),
});

test('[CTL8] named secrets and configs must exist under their names', async () => {
  const bench = new Bench();
  await bench.write((tx) => {
    tx.secrets.create(Secret.create({ id: 's1', spec: { annotations: { name: 'a' } } }));
    tx.configs.create(Config.create({ id: 'c1', spec: { annotations: { name: 'a' } } }));
  });
  const rows = [
    [{ secrets: [secret('s1', 'a')], configs: [config('c1', 'a')] }, undefined],
    [{ secrets: [secret('s1', 'a'), secret('s2', 'b')] }, 'secret not found: b'],
    [{ secrets: [secret('s1', 'other'), secret('s2', 'b')] }, 'secrets not found: other, b'],
    [{ configs: [config('c2', 'b')] }, 'config not found: b'],
    [{ configs: [config('c2', 'b'), config('c1', 'A')] }, 'configs not found: b, A'],
  ] as const;
  for (const [init, text] of rows) {
    const refused = await bench.refusal('CreateService', { spec: web(container(init)) });
    assert.deepEqual(refused, text && { code: Code.INVALID_ARGUMENT, text });
  }
});

test('[CTL9] an update keeps the former spec and what others own', async () => {
  const bench = new Bench();
  const service = await created(bench, web());
  const endpoint = { spec: undefined, ports: [], virtualIps: [{ networkId: 'n', addr: 'a' }] };
  await bench.write((tx) => {
    const stored = tx.services.get(service.id);
    assert.ok(stored);
    const updateStatus = {
      state: 2,
      message: 'paused',
      startedAt: undefined,
      completedAt: undefined,
    } as const;
    tx.services.update({ ...stored, endpoint, updateStatus });
  });
  const { service: before } = await bench.call('GetService', { serviceId: service.id });
  const spec = web(container({ image: 'redis' }));
  const { service: after } = await bench.call('UpdateService', {
    serviceId: service.id,
    serviceVersion: before?.meta.version,
    spec,
  });
  assert.deepEqual(after?.spec, ServiceSpec.create(spec));
  assert.deepEqual(after.specVersion, before?.meta.version);
  assert.deepEqual(after.previousSpec, service.spec);
  assert.deepEqual(after.previousSpecVersion, { index: 0 });
  assert.equal(after.updateStatus, undefined);
  assert.deepEqual(after.endpoint, endpoint);
  assert.ok(after.meta.version.index > (before?.meta.version.index ?? 0));
});

test('[CTL10] the second update with one version is out of sequence', async () => {
  const bench = new Bench();
  const service = await created(bench, web());
  const request = { serviceId: service.id, serviceVersion: service.meta.version, spec: web() };
  const both = [bench.refusal('UpdateService', request), bench.refusal('UpdateService', request)];
  const stale = { code: Code.UNKNOWN, text: 'update out of sequence' };
  assert.deepEqual(await Promise.all(both), [undefined, stale]);
  assert.deepEqual(await bench.refusal('UpdateService', request), stale);
});

test('[CTL11] legacy networks, mode and name do not change', async () => {
  const bench = new Bench();
  const service = await created(bench, web());
  const rows = [
    [
      web({ networks: [{ target: 'n' }] }),
      'networks must be migrated to TaskSpec before being changed',
    ],
    [web({ mode: { case: 'global', value: {} } }), 'service mode change is not allowed'],
    [named('Web'), 'renaming services is not supported'],
  ] as const;
  for (const [spec, text] of rows) {
    assert.deepEqual(
      await bench.refusal('UpdateService', {
        serviceId: service.id,
        serviceVersion: service.meta.version,
        spec,
      }),
      { code: Code.UNIMPLEMENTED, text },
    );
  }
});

test('[CTL11] an update moves legacy networks to the task, as old clients leave them', async () => {
  const bench = new Bench();
  await bench.write((tx) => {
    for (const id of ['a', 'b']) {
      tx.networks.create(Network.create({ id, spec: { annotations: { name: id } } }));
    }
  });
  const old = await created(bench, web({ networks: [{ target: 'a' }] }));
  const { task } = web();
  const spec = web({ task: { ...task, networks: [{ target: 'a' }, { target: 'b' }] } });
  const request = { serviceId: old.id, serviceVersion: old.meta.version, spec };
  const { service } = await bench.call('UpdateService', request);
  assert.deepEqual(service?.spec.networks, []);
  assert.deepEqual(
    service.spec.task.networks.map(({ target }) => target),
    ['a', 'b'],
  );
});

test('[CTL12] a rollback swaps the specs, and a second one swaps them back', async () => {
  const bench = new Bench();
  const first = await created(bench, web());
  const request = (service: Service | undefined) => ({
    serviceId: first.id,
    serviceVersion: service?.meta.version,
    spec: web(container({ image: 'ignored' })),
    rollback: 1 as const,
  });
  assert.deepEqual(await bench.refusal('UpdateService', request(first)), {
    code: Code.FAILED_PRECONDITION,
    text: `service ${first.id} does not have a previous spec`,
  });
  const { service: second } = await bench.call('UpdateService', {
    ...request(first),
    spec: web(container({ image: 'redis' })),
    rollback: 0,
  });
  const { service: back } = await bench.call('UpdateService', request(second));
  assert.deepEqual(back?.spec, first.spec);
  assert.deepEqual(back.specVersion, first.specVersion);
  assert.deepEqual(back.previousSpec, second?.spec);
  assert.deepEqual(back.previousSpecVersion, second?.specVersion);
  assert.deepEqual(back.updateStatus, {
    state: 4,
    message: 'manually requested rollback',
    startedAt: { seconds: 1_700_000_000, nanos: 0 },
    completedAt: undefined,
  });
  const { service: forth } = await bench.call('UpdateService', request(back));
  assert.deepEqual(forth?.spec, second?.spec);
});

test('[CTL12] a rollback does not bring back a port that another service has by now', async () => {
  const bench = new Bench();
  await withIngress(bench);
  const first = await created(bench, web(publishing(port(80))));
  const { service: second } = await bench.call('UpdateService', {
    serviceId: first.id,
    serviceVersion: first.meta.version,
    spec: web(),
  });
  await created(bench, named('b', publishing(port(80))));
  const refused = await bench.refusal('UpdateService', {
    serviceId: first.id,
    serviceVersion: second?.meta.version,
    spec: web(),
    rollback: 1,
  });
  assert.match(refused?.text ?? '', /^port '80' is already in use by service 'b'/);
});

test('[CTL13] every update of a job is a new iteration', async () => {
  const bench = new Bench();
  const spec = web({ mode: { case: 'replicatedJob', value: { maxConcurrent: 1n } } });
  const job = await created(bench, spec);
  bench.nowMs += 5000;
  const { service } = await bench.call('UpdateService', {
    serviceId: job.id,
    serviceVersion: job.meta.version,
    spec,
  });
  assert.deepEqual(service?.jobStatus, {
    jobIteration: { index: 1 },
    lastExecution: { seconds: 1_700_000_005, nanos: 0 },
  });
});

test('[CTL14] defaults are written out on request and never stored', async () => {
  const bench = new Bench();
  const service = await created(bench, web({ update: { parallelism: 3 } }));
  const { service: full } = await bench.call('GetService', {
    serviceId: service.id,
    insertDefaults: true,
  });
  const task = full?.spec.task;
  assert.ok(task?.runtime?.case === 'container');
  assert.deepEqual(task.runtime.value.stopGracePeriod, { seconds: 10, nanos: 0 });
  assert.deepEqual(task.runtime.value.pullOptions, { registryAuth: '' });
  assert.ok(task.runtime.value.dnsConfig && task.resources && task.placement);
  assert.equal(task.restart?.condition, 2);
  assert.deepEqual(task.restart.delay, { seconds: 5, nanos: 0 });
  assert.equal(full?.spec.update?.parallelism, 3);
  assert.deepEqual(full.spec.update.monitor, { seconds: 5, nanos: 0 });
  assert.equal(full.spec.rollback?.parallelism, 1);
  const { service: stored } = await bench.call('GetService', { serviceId: service.id });
  assert.deepEqual(stored?.spec, service.spec);
});

test('[CTL14] a job with its defaults is still a good job', async () => {
  const bench = new Bench();
  const mode = { case: 'globalJob', value: {} } as const;
  const job = await created(bench, web({ mode }));
  const request = { serviceId: job.id, insertDefaults: true };
  const { service } = await bench.call('GetService', request);
  await bench.call('UpdateService', {
    serviceId: job.id,
    serviceVersion: job.meta.version,
    spec: service?.spec,
  });
});

test('[CTL15] a removed service is gone at once', async () => {
  const bench = new Bench();
  const { id } = await created(bench, web());
  await bench.call('RemoveService', { serviceId: id });
  assert.equal((await bench.refusal('GetService', { serviceId: id }))?.code, Code.NOT_FOUND);
});

test('[CTL16] services are listed by runtime, with the generic kinds in lower case', async () => {
  const bench = new Bench();
  const payload = { typeUrl: 'x', value: Uint8Array.of(1) };
  await created(bench, web());
  await created(
    bench,
    named('plug', { task: { runtime: { case: 'generic', value: { kind: 'Plugin', payload } } } }),
  );
  const names = async (...runtimes: readonly string[]): Promise<readonly string[]> => {
    const { services } = await bench.call('ListServices', { filters: { runtimes } });
    return services.map(({ spec }) => spec.annotations.name);
  };
  assert.deepEqual(await names(), ['web', 'plug']);
  assert.deepEqual(await names('plugin'), ['plug']);
  assert.deepEqual(await names('container', 'x'), ['web']);
});

const waitingFor = (name: string, need: string, word = 'healthy'): Spec =>
  web({ annotations: { name, labels: { [`com.skein.depends-on.${need}`]: word } } });

test('[CTL94] circular dependencies between services, and unknown dependency conditions, are refused', async () => {
  const bench = new Bench();
  await created(bench, waitingFor('a', 'b'));
  await created(bench, waitingFor('b', 'c'));
  const refused = async (spec: Spec): Promise<string> => {
    const refusal = await bench.refusal('CreateService', { spec });
    assert.equal(refusal?.code, Code.INVALID_ARGUMENT);
    return refusal.text;
  };
  const circle = 'C waits for a, a waits for b, b waits for C';
  assert.ok((await refused(waitingFor('C', 'a'))).endsWith(circle));
  assert.match(await refused(waitingFor('d', 'D')), /service d cannot wait for itself/);
  assert.match(
    await refused(waitingFor('d', 'a', 'helthy')),
    /"helthy" is not a dependency condition/,
  );
  const c = await created(bench, named('c'));
  const change = { serviceId: c.id, serviceVersion: c.meta.version, spec: waitingFor('c', 'a') };
  assert.match((await bench.refusal('UpdateService', change))?.text ?? '', /circular dependency/);
});

const scheduled = (
  schedule: string,
  forceUpdate = 0,
  mode: Spec['mode'] = { case: 'globalJob', value: {} },
): Spec => ({
  annotations: { name: 'tidy', labels: { 'com.skein.schedule': schedule } },
  mode,
  task: { ...container().task, forceUpdate },
});

test('[SCD5] a job with a schedule runs neither when it is created nor when it is updated, unless forced', async () => {
  const bench = new Bench();
  const service = await created(bench, scheduled('0 3 * * *'));
  assert.deepEqual(service.jobStatus, { jobIteration: { index: 0 }, lastExecution: undefined });
  const update = async (spec: Spec): Promise<Service['jobStatus']> =>
    (await updatedTo(bench, service.id, spec)).jobStatus;
  assert.equal((await update(scheduled('0 4 * * *')))?.lastExecution, undefined);
  assert.notEqual((await update(scheduled('0 4 * * *', 1)))?.lastExecution, undefined);
  for (const [wrong, message] of [
    [
      scheduled('0 25 * * *'),
      /^label com\.skein\.schedule: Invalid value for hour: 25; specify minute/,
    ],
    [scheduled('0 3 * * *', 0, { case: 'global', value: {} }), /only a job can have a schedule/],
  ] as const) {
    assert.match((await bench.refusal('CreateService', { spec: wrong }))?.text ?? '', message);
  }
});

/** Updates the service as it is now, or without a spec rolls it back. */
async function updatedTo(bench: Bench, serviceId: string, spec?: Spec): Promise<Service> {
  const { service: now } = await bench.call('GetService', { serviceId });
  const asked = spec === undefined ? { spec: now?.spec, rollback: 1 as const } : { spec };
  const request = { serviceId, serviceVersion: now?.meta.version, ...asked };
  return (await bench.call('UpdateService', request)).service ?? assert.fail();
}

const nightly = (totalCompletions: bigint, force: number): Spec =>
  scheduled('0 3 * * *', force, { case: 'replicatedJob', value: { totalCompletions } });

test('[SCD5] neither a rollback nor more completions run a job outside its schedule', async () => {
  const bench = new Bench();
  const { id } = await created(bench, nightly(1n, 0));
  const forced = await updatedTo(bench, id, nightly(1n, 1));
  assert.deepEqual((await updatedTo(bench, id)).jobStatus, forced.jobStatus);
  const task = Task.create({ id: 't', serviceId: id, desiredState: TaskState.COMPLETE });
  await bench.write((tx) => tx.tasks.create(task));
  assert.deepEqual(
    (await updatedTo(bench, id, nightly(2n, 0))).jobStatus,
    forced.jobStatus,
    'it runs',
  );
  await bench.write((tx) => tx.tasks.patch('t', { state: TaskState.COMPLETE }));
  assert.deepEqual((await updatedTo(bench, id, nightly(3n, 0))).jobStatus, {
    jobIteration: { index: 2 },
    lastExecution: undefined,
  });
});

test('[CTL12] the rollback of a job is completed at once, and is another run', async () => {
  const bench = new Bench();
  const mode = { case: 'globalJob', value: {} } as const;
  const { id } = await created(bench, web({ mode }));
  await updatedTo(bench, id, web({ mode, ...container({ image: 'other' }) }));
  const { updateStatus, jobStatus } = await updatedTo(bench, id);
  assert.equal(updateStatus?.state, UpdateStatusUpdateState.ROLLBACK_COMPLETED);
  assert.equal(jobStatus?.jobIteration.index, 2);
});

test('[CTL17] [CTL18] scaling in the midst of an update keeps the way back to what ran', async () => {
  const { UPDATING, PAUSED, COMPLETED } = UpdateStatusUpdateState;
  const mode = { case: 'replicated', value: { replicas: 9n } } as const;
  const bad = container({ image: 'bad' });
  for (const [state, later, back, status] of [
    [UPDATING, { ...bad, mode }, web({ mode }), UPDATING],
    [PAUSED, { ...bad, mode }, web({ mode }), PAUSED],
    [PAUSED, bad, web(), undefined],
    [PAUSED, { ...bad, annotations: { name: 'web', labels: { a: 'b' } } }, web(), undefined],
    [PAUSED, container({ image: 'third' }), web(bad), undefined],
    [COMPLETED, { ...bad, mode }, web(bad), undefined],
  ] as const) {
    const bench = new Bench();
    const { id } = await created(bench, web());
    const tried = await updatedTo(bench, id, web(bad));
    const updateStatus = UpdateStatus.create({ state });
    await bench.write((tx) => tx.services.update({ ...tried, updateStatus }));
    assert.equal((await updatedTo(bench, id, web(later))).updateStatus?.state, status);
    assert.deepEqual((await updatedTo(bench, id)).spec, ServiceSpec.create(back));
  }
});

test('[CTL17] any number of changes that replace no task keep the rollback target of an unfinished update', async () => {
  const { UPDATING, PAUSED } = UpdateStatusUpdateState;
  const bad = container({ image: 'bad' });
  const changes: readonly Spec[] = [
    { ...bad, annotations: { name: 'web', labels: { a: 'b' } } },
    { ...bad, annotations: { name: 'web', labels: { c: 'd' } } },
    { ...bad, update: { parallelism: 3 } },
    { task: { ...bad.task, placement: { constraints: ['node.role == worker'] } } },
    container({ image: 'bad', pullOptions: { registryAuth: 'login' } }),
    bad,
  ];
  for (const state of [undefined, UPDATING, PAUSED]) {
    for (const first of changes) {
      const bench = new Bench();
      const { id } = await created(bench, web());
      const tried = await updatedTo(bench, id, web(bad));
      const updateStatus = state && UpdateStatus.create({ state });
      await bench.write((tx) => tx.services.update({ ...tried, updateStatus }));
      for (const change of [first, ...changes]) await updatedTo(bench, id, web(change));
      assert.deepEqual((await updatedTo(bench, id)).spec, ServiceSpec.create(web()));
    }
  }
});

test('[SVC40] [CTL18] a change to a stalled update withdraws the report', async () => {
  const bench = new Bench();
  const { id } = await created(bench, web());
  const bad = container({ image: 'bad' });
  const tried = await updatedTo(bench, id, web(bad));
  const message = 'update in progress; stalled: no room';
  const updateStatus = UpdateStatus.create({ state: UpdateStatusUpdateState.UPDATING, message });
  await bench.write((tx) => tx.services.update({ ...tried, updateStatus }));
  const changed = await updatedTo(bench, id, web({ ...bad, update: { parallelism: 2 } }));
  assert.deepEqual(changed.updateStatus, { ...updateStatus, message: 'update in progress' });
});

const negatives = (seconds: number): readonly (readonly [string, Spec])[] => [
  ['rollback-delay', { rollback: { delay: { seconds } } }],
  ['rollback-monitor', { rollback: { monitor: { seconds } } }],
  ['stop-grace-period', container({ stopGracePeriod: { seconds } })],
];

test('[CHK20] negative durations are refused, but a service that has one can be scaled, updated and rolled back', async () => {
  for (const [at, [name, negative]] of negatives(-5).entries()) {
    const bench = new Bench();
    const refusal = {
      code: Code.INVALID_ARGUMENT,
      message: `TaskSpec: ${name} cannot be negative`,
    };
    await assert.rejects(created(bench, web(negative)), refusal);
    const service = await created(bench, web());
    const { id } = service;
    await assert.rejects(updatedTo(bench, id, web(negative)), refusal);
    const spec = ServiceSpec.create(web(negative));
    await bench.write((tx) => tx.services.update({ ...service, spec }));
    await assert.rejects(updatedTo(bench, id, web(negatives(-6)[at]?.[1])), refusal);
    const scaled = web({ ...negative, mode: { case: 'replicated', value: { replicas: 9n } } });
    await updatedTo(bench, id, scaled);
    await updatedTo(bench, id, web());
    assert.deepEqual((await updatedTo(bench, id)).spec, ServiceSpec.create(scaled));
  }
});

test('a service whose namespace another one joins cannot get a second replica', async () => {
  const bench = new Bench();
  const one = { mode: { case: 'replicated', value: { replicas: 1n } } } as const;
  const vpn = await created(bench, named('vpn', one));
  const { task } = container({ labels: { [`${HOST_LABEL_PREFIX}network`]: 'service:vpn' } });
  const placement = { constraints: [HOST_ACCESS_CONSTRAINT, JOIN_CONSTRAINT] };
  const app = await created(bench, named('app', { ...one, task: { ...task, placement } }));
  const scale = () =>
    bench.call('UpdateService', {
      serviceId: vpn.id,
      serviceVersion: vpn.meta.version,
      spec: named('vpn'),
    });
  await assert.rejects(scale(), /only one replica while service app shares its network namespace/);
  await bench.call('RemoveService', { serviceId: app.id });
  await scale();
});
