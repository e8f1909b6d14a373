import assert from 'node:assert/strict';
import { cp, glob, mkdtempDisposable, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { HttpApi, startWithConsole } from '../../../../../test/support/http-api.ts';
import { Nodes, TIMEOUT_MS } from '../../../../../test/support/nodes.ts';
import { until } from '../../../../../test/support/until.ts';
import type { HistoryEvent } from '../../../../shared/wire/gen/events.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import { type Cluster, connect, createToken, type EventOptions, readEvents } from '../../../api.ts';
import { eventLine } from '../../../cli/present/events.ts';

const lineOf = (event: HistoryEvent): string =>
  eventLine(event)
    .replace(/^\S+ +/, '')
    .replaceAll(/ +/g, ' ');

const linesOf = async (cluster: Cluster, options?: EventOptions): Promise<readonly string[]> =>
  (await Array.fromAsync(readEvents(cluster, options)))
    .filter(({ kind }) => kind !== 'task' && kind !== 'node')
    .map(lineOf);

/** A caller that arrives late has a line of its own, without the change's details. */
const withoutDetails = (line: string): string => line.replace(/ replicas=\S+/, '');

const config = (name: string) => ({ spec: { annotations: { name }, data: Buffer.from('x') } });

test('the history of two managers', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-history-'));
  const nodes = new Nodes(directory.path);
  await using running = new AsyncDisposableStack();
  for (const name of ['a', 'b']) running.defer(() => nodes.stop(name));
  let first = await startWithConsole(nodes, 'a');
  // Until a node has registered, the history knows it only by its id.
  await nodes.becomes('a', NodeRole.MANAGER);
  using a = connect(nodes.socket('a'));
  using b = connect(nodes.socket('b'));
  const files = join(nodes.stateDir('a'), 'raft', 'events');

  await t.test('[EVT8] it survives a restart, encrypted', async () => {
    await a.control.CreateConfig(config('conspicuous'));
    const before = await linesOf(a);
    assert.equal(before.at(-1), 'config create conspicuous by the control socket of a');
    assert.doesNotMatch(before.join(), /gap/);
    await nodes.stop('a');
    const paths = await Array.fromAsync(glob(join(files, '*', '*.log')));
    assert.equal(paths.length, 2);
    for (const path of paths) assert.ok(!(await readFile(path)).includes('conspicuous'));
    await cp(files, join(directory.path, 'earlier'), { recursive: true });
    first = await startWithConsole(nodes, 'a');
    assert.deepEqual(await linesOf(a), before);
  });

  await t.test('[EVT8] changes that were not written are recovered from the raft log', async () => {
    await a.control.CreateConfig(config('unwritten'));
    await nodes.stop('a');
    await rm(files, { recursive: true });
    await cp(join(directory.path, 'earlier'), files, { recursive: true });
    first = await startWithConsole(nodes, 'a');
    assert.deepEqual((await linesOf(a)).slice(-2), [
      'config create conspicuous by the control socket of a',
      'config create unwritten',
    ]);
  });

  const second = await startWithConsole(nodes, 'b', {
    join: await nodes.joinWith('manager', first),
  });
  await nodes.becomes('b', NodeRole.MANAGER);

  await t.test('[EVT7] both show who asked, whichever admitted the call', async () => {
    const sinceMs = Date.now();
    const stop = new AbortController();
    const followed: string[] = [];
    const following = (async () => {
      for await (const event of readEvents(a, { sinceMs, follow: true, signal: stop.signal })) {
        followed.push(lineOf(event));
      }
    })();
    const { bearer } = await createToken(b, { name: 'ci', role: 'admin' });
    const api = new HttpApi(second, bearer);
    const spec = {
      annotations: { name: 'web' },
      task: { container: { image: 'busybox' } },
      replicated: { replicas: 1 },
    };
    const serviceId = (await api.call('Control/CreateService', { spec })).json.service.id;
    assert.equal((await api.call('Control/CreateService', { spec })).status, 409);
    await until('the service is scaled', TIMEOUT_MS, async () => {
      const { service } = await a.control.GetService({ serviceId });
      const mode = { case: 'replicated', value: { replicas: 2n } } as const;
      return a.control.UpdateService({
        serviceId,
        serviceVersion: service?.meta.version,
        spec: { ...service?.spec, mode },
      });
    });
    await b.control.RemoveService({ serviceId });
    // The history is read locally; this read makes the follower catch up.
    await b.control.ListServices({});
    const expected = [
      'token create ci role=admin by the control socket of b',
      'service create web by token ci',
      'service update web replicas=1->2 by the control socket of a',
      'service remove web by the control socket of b',
    ];
    assert.deepEqual(await linesOf(a, { sinceMs }), expected);
    assert.deepEqual(await linesOf(b, { sinceMs }), expected);
    assert.deepEqual(
      await linesOf(b, { service: 'web' }).then((all) => all.slice(-3)),
      expected.slice(1),
    );
    await until('all are followed', TIMEOUT_MS, () =>
      expected.every((line) =>
        followed.some((each) => withoutDetails(each) === withoutDetails(line)),
      ),
    );
    stop.abort();
    await following;
  });

  await t.test('[EVT7] a manager that is down is named', async () => {
    await nodes.stop('b');
    const warnings: string[] = [];
    const lines = await linesOf(a, { service: 'web', onWarning: (text) => warnings.push(text) });
    assert.equal(lines[0], 'service create web');
    assert.match(warnings.join(), /^cannot show who made calls on manager b: /);
  });
});
