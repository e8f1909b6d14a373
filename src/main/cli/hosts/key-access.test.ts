import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { ListSshManagersResponse } from '../../../shared/wire/gen/tokens.ts';
import { lostKeysWarning } from './key-access.ts';

const warning = (id: string, accepted?: string[]): string => {
  const managers = [
    { nodeId: 'a', host: { accepted: ['ana', 'ci'] } },
    { nodeId: 'b', host: accepted && { accepted } },
  ];
  const list = ListSshManagersResponse.create({ managers, tokens: ['ana', 'ci'] });
  return lostKeysWarning(list, [Node.create({ id })]);
};

test('[TOK27] removing the last manager that accepts a key is reported', () => {
  assert.equal(warning('a', ['ana', 'ci']), '');
  assert.equal(warning('b', []), '');
  assert.equal(warning('worker'), '');
  assert.match(warning('a', ['ana']), /no manager accepts .*: ci\./);
  assert.match(warning('a'), /no manager is known to accept .*: ana, ci\./);
});
