import assert from 'node:assert/strict';
import { FACTS } from '../nodes/facts.ts';
import { test } from 'node:test';
import { Node } from '../../wire/gen/objects.ts';
import { supervisesPartly } from './container-supervision.ts';
import { JOIN_LABEL } from '../tasks/host-access.ts';

function isPartly(runtimes: readonly string[], labels = {}): boolean {
  const plugins = runtimes.map((name) => ({ type: FACTS.runtime, name }));
  return supervisesPartly(Node.create({ description: { engine: { plugins, labels } } }));
}

test('[MNG12] only Docker Engine nodes and older Docker workers supervise partly', () => {
  assert.equal(isPartly([]), true);
  assert.equal(isPartly(['docker']), true);
  assert.equal(isPartly(['docker'], { [JOIN_LABEL]: 'true' }), false);
  assert.equal(isPartly(['process']), false);
  assert.equal(isPartly(['simulated']), false);
  assert.equal(supervisesPartly(Node.create()), false);
});
