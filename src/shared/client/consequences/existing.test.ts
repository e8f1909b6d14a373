/** Volumes that nodes have without a record. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { constraintTest } from '../../model/placement/constraints.ts';
import { PlannedChange } from '../../wire/gen/consequences.ts';
import { Node, Service } from '../../wire/gen/objects.ts';
import { ServiceSpec } from '../../wire/gen/specs.ts';
import { MountType } from '../../wire/gen/types.ts';
import type { Init } from '../../wire/runtime.ts';
import { consequences } from './compare.ts';
import { type Facts, specFacts } from './facts.ts';

const NODES = ['a', 'b'].map((id) => Node.create({ id }));
const AWAY = ['node.id==b'];

function app(readonly: boolean, constraints: string[] = [], replicas = 1n): ServiceSpec {
  const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data', readonly }];
  return ServiceSpec.create({
    annotations: { name: 'app' },
    mode: { case: 'replicated', value: { replicas } },
    task: { runtime: { case: 'container', value: { mounts } }, placement: { constraints } },
  });
}

/** Node `a` has the volume, and runs the stored service. */
function check(change: Init<PlannedChange>, stored?: ServiceSpec, handMade: string[] = []): string {
  const facts: Facts = {
    ...specFacts(stored ? [Service.create({ id: 'app', spec: stored })] : []),
    nodes: () => NODES,
    nodeIdsOf: () => ['a'],
    keysOfVolume: (name, { task }) =>
      constraintTest(task.placement?.constraints ?? [])(NODES[0]!) ? [name] : [],
    handMadeOn: () => handMade.map((nodeId) => ({ nodeId, hostname: nodeId })),
  };
  return consequences(facts, PlannedChange.create(change))
    .map(({ text }) => text)
    .join('\n');
}

for (const readonly of [true, false]) {
  const user = readonly ? 'reader' : 'writer';

  test(`[CHG35] constraints that take a ${user} away from its volume warn once`, () => {
    const away = app(readonly, AWAY);
    assert.match(check({ specs: [away] }), /^the constraints .* starts on a new, empty one$/);
    assert.match(check({ specs: [away] }, app(readonly), ['a']), /^.*Its new task waits.*$/);
    assert.equal(check({ specs: [away] }, away), '');
    assert.equal(check({ specs: [app(readonly, ['node.id==a'])] }), '');
  });

  test(`[CHG35] a drain of the only node with a hand-made volume does not say that its ${user} leaves it`, () => {
    assert.equal(check({ drain: { nodeId: 'a' } }, app(readonly), ['a']), '');
  });
}

test('[CHG1] replicas that do not share an existing volume are warned of', () => {
  assert.match(check({ specs: [app(false, [], 3n)] }), /^no replica of service app stays/);
});

/** Node `a` is down, and has not reported. */
function textsOf(spec: ServiceSpec, holders: string[] = []): string[] {
  const facts: Facts = {
    ...specFacts([]),
    nodes: () => NODES,
    keysOfVolume: () => holders,
    unreportedNodes: () => [NODES[0]!],
  };
  return consequences(facts, PlannedChange.create({ specs: [spec] })).map(
    ({ text, dangerous }) => `${dangerous ? 'danger' : 'warning'}: ${text}`,
  );
}

test('[CHG36] a new volume is a danger if a node that is down could have it', () => {
  assert.match(textsOf(app(false)).join(), /^danger: .*empty volume data\. If .* down \(a\)/);
  assert.deepEqual(textsOf(app(false), ['data']), []);
  assert.deepEqual(textsOf(app(false, AWAY)), []);
});
