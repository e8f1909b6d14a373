import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redacted } from '../../../shared/client/redact.ts';
import { ListNetworksResponse } from '../../../shared/wire/gen/control.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { lastChange } from './last-change.ts';

/** Has the value in each field that a viewer may not read. */
function specWith(value: string): ServiceSpec {
  const options = { password: value };
  const container = {
    image: 'web',
    env: [`PASSWORD=${value}`],
    command: [value],
    args: [value],
    labels: options,
    healthcheck: { test: ['CMD', value] },
    pullOptions: { registryAuth: value },
    mounts: [{ target: '/data', volumeOptions: { labels: options, driverConfig: { options } } }],
  };
  return ServiceSpec.create({
    annotations: { name: 'web', labels: options },
    task: {
      runtime: { case: 'container', value: container },
      logDriver: { name: 'splunk', options },
      networks: [{ target: 'n', driverAttachmentOpts: options }],
    },
  });
}

const BARE = ServiceSpec.create({
  annotations: { name: 'web' },
  task: { runtime: { case: 'container', value: { image: 'web' } } },
});

const plugin = (value: string): ServiceSpec =>
  ServiceSpec.create({
    task: { runtime: { case: 'generic', value: { payload: { value: Buffer.from(value) } } } },
  });

function seenByViewer(previousSpec: ServiceSpec, spec: ServiceSpec) {
  const service = Service.create({ previousSpec, spec });
  return lastChange(
    redacted(Service, service),
    { ListNetworks: async () => ListNetworksResponse.create() },
    { GetService: async () => ({ service }) },
  );
}

test('[CNS51] a viewer is told which variables were added, changed and removed', async () => {
  for (const [before, after, line] of [
    [BARE, specWith('a'), 'env: add PASSWORD'],
    [specWith('a'), specWith('b'), 'env: change PASSWORD'],
    [specWith('a'), BARE, 'env: remove PASSWORD'],
  ] as const) {
    const lines = await seenByViewer(before, after);
    assert.deepEqual(
      lines?.filter((each) => each.startsWith('env: ')),
      [line],
    );
  }
  assert.deepEqual(await seenByViewer(specWith('a'), specWith('a')), []);
});

const linesFor = (one: string, other: string) =>
  Promise.all([
    seenByViewer(BARE, specWith(one)),
    seenByViewer(specWith(one), specWith(other)),
    seenByViewer(specWith(one), BARE),
    seenByViewer(plugin(one), plugin(other)),
  ]);

test('[CNS51] the lines are the same whatever the values are', async () => {
  assert.deepEqual(await linesFor('a', 'b'), await linesFor('hunter2', 'a much longer one'));
});
