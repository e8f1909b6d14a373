import assert from 'node:assert/strict';
import { test } from 'node:test';
import { resultText } from './upgrade.ts';

test('a run that may have downgraded is not reported as an upgrade', () => {
  for (const [versions, allowsDowngrade, expected] of [
    [['0.6.0', '0.6.0'], false, 'Upgraded 2 nodes to 0.6.0.'],
    [['0.5.0'], true, 'Switched 1 node to 0.5.0.'],
    [[], true, 'No node needed a restart.'],
  ] as const)
    assert.equal(resultText(versions, { allowsDowngrade }), expected);
});
