import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Task } from '../../wire/gen/objects.ts';
import type { ContainerSpec } from '../../wire/gen/specs.ts';
import type { Init } from '../../wire/runtime.ts';
import { namedAttachments, reportedIdentity } from './named-places.ts';

const NODE = Node.create({ description: { hostname: 'host-a' } });

/** The places of a running task, with one network for each value of `internal`. */
function placesOf(container: Init<ContainerSpec>, internal = [false]) {
  const task = Task.create({
    id: 't',
    slot: 2,
    serviceAnnotations: { name: 'shop_db' },
    spec: { runtime: { case: 'container', value: container } },
    status: { runtimeStatus: { case: 'container', value: { containerId: '0123456789abcdef' } } },
    networks: internal.map((one) => ({ network: { spec: { internal: one } }, aliases: ['db'] })),
  });
  return namedAttachments(task, reportedIdentity(task, NODE));
}

test('[NAM8] a manager derives the names of a task from its spec and status', () => {
  const [place] = placesOf({ hostname: '{{.Node.Hostname}}-{{.Task.Slot}}' });
  assert.deepEqual(place?.names, ['db', 'tasks.db', 'shop_db', 'tasks.shop_db']);
  assert.deepEqual(place.taskNames, ['shop_db.2.t', 'host-a-2', '0123456789ab']);
  for (const hostname of ['{{.Missing}}', 'x'.repeat(254)]) {
    assert.deepEqual(placesOf({ hostname })[0]?.taskNames, ['shop_db.2.t', '0123456789ab']);
  }
});

test('[NAM4] a task with its own DNS servers or only internal networks does not use the host’s', () => {
  const cases = [
    placesOf({}, [true, false]),
    placesOf({}, [true, true]),
    placesOf({ dnsConfig: { nameservers: ['192.0.2.1'] } }),
  ];
  assert.deepEqual(
    cases.map((places) => places.map(({ usesHostDns }) => usesHostDns)),
    [[true, true], [false, false], [false]],
  );
});
