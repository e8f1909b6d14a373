import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { HttpApi, startWithConsole } from '../../../../test/support/http-api.ts';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { type Finished, tryRun } from '../../../../test/support/run.ts';
import { until } from '../../../../test/support/until.ts';
import { SKEIN } from '../../../../test/support/skein-command.ts';
import type { Problem } from '../../../shared/wire/gen/problems.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { connect, createToken, listProblems, watchProblems } from '../../api.ts';
import { changeLine, problemChanges } from '../../cli/present/problems.ts';

const crashing = (stack: string) =>
  ({
    annotations: {
      name: `${stack}_web`,
      labels: {
        'com.docker.stack.namespace': stack,
        'skein.sim.run-ms': '10',
        'skein.sim.exit-code': '4',
      },
    },
    task: { runtime: { case: 'container', value: { image: 'app' } } },
    mode: { case: 'replicated', value: { replicas: 2n } },
  }) as const;

test('the problems of a cluster with two managers', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-problems-'));
  const nodes = new Nodes(directory.path);
  await using running = new AsyncDisposableStack();
  for (const name of ['a', 'b']) running.defer(() => nodes.stop(name));
  const first = await startWithConsole(nodes, 'a');
  const joining = await nodes.joinWith('manager', first);
  await startWithConsole(nodes, 'b', { join: joining, executor: undefined });
  await nodes.becomes('b', NodeRole.MANAGER);
  using a = connect(nodes.socket('a'));
  using b = connect(nodes.socket('b'));
  const skein = (...args: readonly string[]): Promise<Finished> =>
    tryRun(SKEIN, 'problems', `--socket=${nodes.socket('b')}`, ...args);

  await a.control.CreateService({ spec: crashing('shop') });
  const { service: blog } = await a.control.CreateService({ spec: crashing('blog') });
  await until('all tasks have failed', TIMEOUT_MS, async () => {
    const { problems } = await listProblems(b);
    return problems.filter(({ code, tasks }) => code === 'crashing' && tasks === 2).length === 2;
  });

  await t.test('[PRB7] both managers have the same key and start', async () => {
    const lists = await Promise.all([a, b].map((each) => listProblems(each, { stack: 'shop' })));
    const [ofA, ofB] = lists.map(({ problems }) => problems.map(({ key, since }) => [key, since]));
    assert.deepEqual(ofA, ofB);
  });

  await t.test(
    '[PRB9] a manager without an executor reports its disk; a simulated node is named',
    async () => {
      await until('b has linked', TIMEOUT_MS, async () => {
        assert.match((await listProblems(b)).warnings.join(), /^cannot check the disks of a;/);
        return true;
      });
    },
  );

  await t.test('the command prints the reason and what helps, and exits with 1', async () => {
    const { code, stdout } = await skein('--stack=shop');
    assert.equal(code, 1);
    assert.match(stdout, /^crashing +service shop_web +.* ago +2 +task: non-zero exit \(4\)$/m);
    assert.match(stdout, /^shop_web: try: skein logs --previous shop_web$/m);
    assert.doesNotMatch(stdout, /blog/);
    assert.match((await skein('--stack=shpo')).stderr, /stack shpo not found/);
  });

  await t.test('[PRB13] a token that is limited to a stack sees only that stack', async () => {
    const { bearer } = await createToken(a, { name: 'shop', role: 'viewer', stack: 'shop' });
    const api = new HttpApi(first, bearer);
    const { json, status, text } = await api.call('Problems/ListProblems');
    assert.equal(status, 200, text);
    assert.deepEqual(
      json.problems.map(({ name }: Problem) => name),
      ['shop_web'],
    );
    for await (const { result } of api.stream('Problems/WatchProblems')) {
      assert.deepEqual(
        result.problems.map(({ name }: Problem) => name),
        ['shop_web'],
      );
      break;
    }
    assert.equal((await api.call('Problems/ListProblems', { stack: 'blog' })).status, 403);
  });

  await t.test('a watch reports that a problem is resolved', async () => {
    const lines: string[] = [];
    let before: readonly Problem[] = [];
    for await (const { problems } of watchProblems(b, { stack: 'blog' })) {
      lines.push(...problemChanges(before, problems).map((change) => changeLine(change, 0)));
      if (problems.length === 0) break;
      if (before.length === 0) await a.control.RemoveService({ serviceId: blog?.id });
      before = problems;
    }
    assert.match(
      lines.join('\n'),
      /^\S+ +open +crashing +service blog_web .*\n\S+ +resolved +crashing/,
    );
  });

  await t.test('[PRB8] a manager without a leader answers, and says so', async () => {
    await nodes.stop('a');
    const { code, stdout, stderr } = await skein('--format=json');
    const rows = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    assert.equal(code, 1);
    assert.ok(
      rows.some((row) => row.code === 'quorum' && row.object.kind === 'cluster'),
      stdout,
    );
    assert.ok(
      rows.some((row) => row.object.name === 'shop_web'),
      stdout,
    );
    assert.match(stderr, /the list may be out of date/);
  });
});
