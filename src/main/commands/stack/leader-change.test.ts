import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { noLeader } from '../../../shared/rpc/unavailable.ts';
import { openControlSocket } from '../../cli/testing/control-socket.ts';
import { refusal } from '../../cluster/store/refusals.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { openProject } from '../testing/stack-project.ts';

const file = (version: number): string => `
services:
  web: { image: "web:${version}", configs: [site] }
  migrate: { image: "web:${version}", deploy: { mode: replicated-job } }
configs:
  site: { content: "version ${version}" }
`;

const FAILURES = [
  refusal('LEADERSHIP_LOST'),
  new RpcError(Code.UNAVAILABLE, 'the leader has changed'),
  noLeader(),
];

for (const isStored of RUNS_LONG ? [true, false] : [true]) {
  test(`deploy and rm continue when the leader is lost ${isStored ? 'after' : 'before'} a write`, async (t) => {
    for (const offset of [0, 1, 2]) {
      await using socket = await openControlSocket();
      await using project = await openProject(socket.path);
      const { store } = socket;
      const update = store.update.bind(store);
      let writes = 0;
      t.mock.method(store, 'update', async (change: (tx: Transaction) => unknown) => {
        writes += 1;
        if (writes % 3 !== offset) return update(change);
        if (isStored) await update(change);
        throw FAILURES[offset] ?? noLeader();
      });
      const counts = (): number[] =>
        store.view(({ services, configs, networks }) =>
          [services, configs, networks].map((table) => [...table.all()].length),
        );
      for (const version of [1, 2]) await project.deploy(file(version), '--detach', 'shop');
      assert.match(
        (await project.deploy(file(2), '--dry-run', 'shop')).stdout,
        /^nothing to change/,
      );
      assert.deepEqual(counts(), [2, 2, 2]);
      const job = store.view((view) => view.services.byName('shop_migrate'));
      assert.equal(job?.jobStatus?.jobIteration.index, 1, 'each deploy runs the job once');
      assert.equal((await project.run('stack:history', ['-q', 'shop'])).stdout, '2\n1\n');
      assert.equal((await project.run('stack:rm', ['shop'])).stdout, 'shop\n');
      assert.deepEqual(counts(), [0, 0, 1]);
    }
  });
}

test('a command gives up after a minute without a leader', async () => {
  let nowMs = 0;
  const clock = { nowMs: () => nowMs, sleep: async (ms: number) => void (nowMs += ms) };
  const notes: string[] = [];
  await assert.rejects(
    resuming({ clock }, () => Promise.reject(noLeader()), { onNote: (text) => notes.push(text) }),
    { code: 'unavailable', message: /for 60 s; run the command again/ },
  );
  assert.match(notes.join('\n'), /^Waiting for the managers: .*$/);
});
