import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { ListSshManagersResponse } from '../../../shared/wire/gen/tokens.ts';
import { lostKeysWarning, managersWithout } from './key-access.ts';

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

test("[TOK25] a new key waits briefly for a remote manager's first report", async () => {
  for (const [isRemote, reportMs, lacking, waitMs] of [
    [true, 1000, 0, 1000],
    [true, Infinity, 1, 3000],
    [false, Infinity, 1, 0],
  ] as const) {
    let nowMs = 0;
    const ListSshManagers = async () => {
      const host = nowMs < reportMs ? undefined : { accepted: ['ci'] };
      return ListSshManagersResponse.create({ managers: [{ host }], tokens: ['ci'] });
    };
    const clock = { nowMs: () => nowMs, sleep: async (ms: number) => void (nowMs += ms) };
    const found = await managersWithout({ tokens: { ListSshManagers }, clock }, 'ci', { isRemote });
    assert.deepEqual([found?.length, nowMs], [lacking, waitMs]);
  }
});
