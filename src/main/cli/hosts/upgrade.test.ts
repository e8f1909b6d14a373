import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { refuseOldNodes } from './upgrade-plan.ts';
import { resultText } from './upgrade.ts';

test('a run that may have downgraded is not reported as an upgrade', () => {
  for (const [versions, allowsDowngrade, expected] of [
    [['0.6.0', '0.6.0'], false, 'Upgraded 2 nodes to 0.6.0.'],
    [['0.5.0'], true, 'Switched 1 node to 0.5.0.'],
    [[], true, 'No node needed a restart.'],
  ] as const)
    assert.equal(resultText(versions, { allowsDowngrade }), expected);
});

function nodeOf(id: string, version: string, state: NodeStatusState = NodeStatusState.READY): Node {
  const plugins = [{ type: FACTS.version, name: version }];
  return Node.create({ id, status: { state }, description: { hostname: id, engine: { plugins } } });
}

test('[UPG12] a node before 0.8 must first be upgraded to 0.8, unless it is down', () => {
  const current = nodeOf('a', '0.8.0+eb607663');
  assert.throws(
    () => refuseOldNodes([current, nodeOf('b', '0.7.0')]),
    /b runs Skein 0\.7\.0.*\nFirst upgrade the cluster to 0\.8,/,
  );
  refuseOldNodes([current, nodeOf('b', '0.7.0', NodeStatusState.DOWN)]);
});
