import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Nftables, tableName } from './nftables.ts';

const NAME = tableName('ip', 'test', 'abc');
const WHOLE = `add table ${NAME}\ndelete table ${NAME}\ntable ${NAME} {\ncontent\n}\n`;

function setUp(t: TestContext) {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const kernel = { batches: [] as string[], hasTable: false, error: '', running: 0 };
  const nftables = new Nftables(async ([command], input = '') => {
    assert.equal((kernel.running += 1), 1, 'commands run one at a time');
    await nextTurn();
    kernel.running -= 1;
    if (kernel.error !== '') throw new Error(kernel.error);
    if (command === 'list') return kernel.hasTable ? `table ${NAME}\n` : '';
    if (input === 'changes' && !kernel.hasTable) throw new Error('No such file or directory');
    kernel.batches.push(input);
    kernel.hasTable = !input.endsWith(`delete table ${NAME}\n`);
    return '';
  });
  const problems: string[] = [];
  const table = nftables.table(NAME, {
    content: () => 'content',
    changes: () => 'changes',
    onProblem: (problem) => problems.push(problem),
  });
  const check = async (): Promise<void> => {
    t.mock.timers.tick(3000);
    for (let turn = 0; turn < 5; turn += 1) await nextTurn();
  };
  return { kernel, nftables, table, problems, check };
}

test('[NFT1] a table is untouched until its first write; waiting writes share a batch', async (t) => {
  const { kernel, table, check } = setUp(t);
  await check();
  assert.deepEqual(kernel.batches, []);
  const first = table.write();
  await nextTurn();
  assert.deepEqual(await Promise.all([first, table.write(), table.write()]), [true, true, true]);
  await check();
  assert.deepEqual(kernel.batches, [WHOLE, 'changes']);
});

test('[NFT2] a table that was deleted from outside is written again, a removed one is not', async (t) => {
  const { kernel, table, problems, check } = setUp(t);
  await table.write();
  kernel.hasTable = false;
  await check();
  kernel.hasTable = false;
  assert.equal(await table.write(), true);
  assert.deepEqual(kernel.batches, [WHOLE, WHOLE, WHOLE]);
  await table.remove();
  await check();
  assert.equal(await table.write(), false);
  assert.equal(kernel.hasTable, false);
  assert.deepEqual(problems, []);
});

test('[NFT3] a failed write is reported once and retried', async (t) => {
  const { kernel, nftables, table, problems, check } = setUp(t);
  kernel.error = 'netlink: Error: cache initialization failed: Operation not permitted';
  assert.equal(await nftables.probe(), 'nftables needs root');
  assert.equal(await table.write(), false);
  await check();
  assert.deepEqual(problems, [kernel.error]);
  kernel.error = '';
  await check();
  assert.deepEqual([kernel.batches, problems.slice(1)], [[WHOLE], ['']]);
});

test('[NFT5] a failed probe or write is a problem until it succeeds', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] });
  let error = 'nft is not installed';
  const events: string[] = [];
  const run = async (): Promise<string> => (error === '' ? '' : Promise.reject(new Error(error)));
  const nftables = new Nftables(run, (problem) => events.push(problem));
  const wait = async (): Promise<string[]> => {
    t.mock.timers.tick(15_000);
    await nextTurn();
    return events.splice(0);
  };
  assert.equal(await nftables.probe('', 'ip', () => events.push('usable')), error);
  assert.deepEqual(await wait(), [error]);
  error = '';
  assert.deepEqual(await wait(), ['usable', '']);
  error = 'out of memory';
  const table = nftables.table(NAME, { content: () => '', onProblem: () => undefined });
  await table.write();
  assert.deepEqual(await wait(), [error]);
  error = '';
  assert.deepEqual(await wait(), ['']);
});

test('[NFT2] a table that is deleted during a check is written again at once', async () => {
  let isListed = true;
  const batches: string[] = [];
  const nftables = new Nftables(async ([command], input = '') => {
    if (command !== 'list') batches.push(input);
    if (command !== 'list' || !isListed) return '';
    isListed = false;
    nftables.repair();
    return `table ${NAME}\n`;
  });
  await nftables.table(NAME, { content: () => 'content', onProblem: assert.fail }).write();
  nftables.repair();
  await nextTurn();
  await nftables.close();
  assert.deepEqual(batches, [WHOLE, WHOLE]);
});
