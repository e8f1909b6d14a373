import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Label } from '../../../../shared/model/labels/label.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { labelFindings } from './labels.ts';

const OBJECTS = ['service', 'container', 'volume', 'network', 'payload'] as const;
type On = (typeof OBJECTS)[number];

/** Keys, or `KEY=VALUE` where other values are refused. Adding one gives every deployer a permission. */
const PINNED: Readonly<Record<On, readonly string[]>> = {
  service: [
    'com.docker.stack.image',
    'com.skein.abandoned-run',
    'com.skein.client-address',
    'com.skein.completed-for',
    'com.skein.data',
    'com.skein.data-group',
    'com.skein.data-group.constraints',
    'com.skein.data-group.one-host',
    'com.skein.data-group.reservations',
    'com.skein.defaults',
    'com.skein.drain',
    'com.skein.exec',
    'com.skein.logs.store',
    'com.skein.metrics.path',
    'com.skein.metrics.port',
    'com.skein.peer',
    'com.skein.pull',
    'com.skein.rebalance',
    'com.skein.restart-default',
    'com.skein.runtime=docker',
    'com.skein.runtime=simulated',
    'com.skein.schedule',
    'com.skein.shared-files',
    'com.skein.skipped-jobs',
    'com.skein.start-timeout',
    'com.skein.stopped-job',
    'com.skein.stopped-replicas',
    'com.skein.update-defaults',
    'com.skein.virtual-ips',
    'com.skein.volumes-of',
  ],
  container: [
    'com.skein.cpu-period',
    'com.skein.cpu-quota',
    'com.skein.cpu-shares=1024',
    'com.skein.domainname',
    'com.skein.expose',
    'com.skein.file.',
    'com.skein.host.ipc=none',
    'com.skein.host.ipc=private',
    'com.skein.host.network=none',
    'com.skein.tmpfs.',
  ],
  volume: ['com.skein.directory', 'com.skein.directory.whole', 'com.skein.volume.mode'],
  network: [],
  payload: [
    'com.skein.digest',
    'com.skein.name',
    'com.skein.sent-file',
    'com.skein.sent-file.ignored',
    'com.skein.sent-file.owner',
  ],
};
const OF_STACK = ['com.docker.stack.namespace=shop', 'com.skein.cluster=shop'];

const DECLARED: readonly Label[] = Object.values(LABELS);
const VALUES = new Set([
  'shop',
  'true',
  'host',
  'process',
  '1024',
  '1025',
  ...DECLARED.flatMap(({ deployer }) =>
    typeof deployer === 'object' && !('max' in deployer) ? deployer : [],
  ),
]);

const allows = (on: On, key: string, value: string): boolean =>
  labelFindings(on, { [key]: value }, 'shop').length === 0;

function allowedOn(on: On): string[] {
  const reserved = new Set(DECLARED.map(({ key }) => key).filter((key) => key.startsWith('com.')));
  return [...reserved].flatMap((key) => {
    const values = [...VALUES].filter((value) => allows(on, key, value));
    return values.length === VALUES.size ? key : values.map((value) => `${key}=${value}`);
  });
}

test('[TOK30] a deployer may set exactly the pinned labels', () => {
  for (const on of OBJECTS)
    assert.deepEqual(allowedOn(on).toSorted(), [...PINNED[on], ...OF_STACK].toSorted(), on);
  assert.deepEqual(
    DECLARED.filter(({ deployer }) => deployer === 'checked').map(({ key }) => key),
    ['com.skein.depends-on.', 'com.skein.port.', 'com.skein.route.', 'com.skein.route.'],
  );
});

test('[TOK30] an undeclared label is refused if its prefix is reserved', () => {
  for (const on of OBJECTS) {
    for (const key of [
      'com.skein.new',
      'com.skein.drain.x',
      'COM.SKEIN.DRAIN',
      'com.skein.runtime=docker',
      'com.docker.swarm.x',
    ])
      assert.equal(allows(on, key, 'docker'), false, `${key} on ${on}`);
    for (const key of ['team', 'skein.build', 'skein.new']) assert.ok(allows(on, key, 'a'), key);
  }
  assert.ok(allows('container', 'com.skein.tmpfs./run', 'exec'));
});
