import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { noLink } from './no-link.ts';

const messageFor = (...types: readonly string[]): string => {
  const plugins = types.map((type) => ({ type, name: '0.6.0' }));
  return noLink('n1', Node.create({ description: { engine: { plugins } } })).message;
};

test('a node without a link is advised to upgrade only if its version may have no links', () => {
  const current = messageFor(FACTS.runtime, FACTS.version);
  assert.match(current, /^node n1 is not connected .* try again/);
  assert.doesNotMatch(current, /upgrade/);
  assert.match(messageFor(FACTS.runtime), /upgrade it/);
});
