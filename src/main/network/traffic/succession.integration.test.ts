/** Real traffic processes that replace each other. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { freePort } from '../../../../test/support/cluster.ts';
import { longTest } from '../../../../test/support/long.ts';
import { eventually, openSite, request } from '../../../../test/support/traffic-site.ts';
import { Link } from './link.ts';

test('[TRF10] [TRF11] the old process serves until a successor has everything, and then finishes its requests', async (t) => {
  const site = await openSite(t);
  const { published, routed, changes } = site;
  const answers = async () => [await request(published), await request(routed)];
  const first = await site.start(['port', 'task', 'route']);
  await eventually('the site answers', answers);
  const [old] = site.pids();
  const slow = await site.hold(routed);
  await first.stop('restart');

  const broken = await site.start(['port', 'task', 'route'], {
    settings: 2,
    launch: () => Promise.reject(new Error('broken')),
  });
  await eventually('it is a problem', () => /has not taken over/.test(broken.problem));
  await broken.stop('restart');

  const daemon = await site.start([], { settings: 2 });
  for (const next of [changes.port, changes.task, changes.route]) {
    await daemon.call('apply', undefined);
    for (let tries = 0; tries < 5; tries += 1)
      assert.deepEqual(await answers(), ['200 ok', '200 ok']);
    for (const change of next) daemon.send(change);
  }
  await daemon.handedOver();
  assert.deepEqual(await answers(), ['200 ok', '200 ok']);

  daemon.send({ t: 'targets', targets: [] });
  let hasFinished = false;
  const finished = daemon.call('finish', 't').then(() => (hasFinished = true));
  await daemon.call('finish', 'another');
  assert.equal(hasFinished, false);
  slow.release();
  assert.equal(await slow.answer, '200 late');
  await finished;
  await eventually('the old process has ended', () => site.pids().every((pid) => pid !== old));
  assert.equal(await request(published), '200 ok');
});

longTest(
  '[TRF10] the next daemon finishes a handover that was interrupted before the old process retired',
  async (t) => {
    const site = await openSite(t);
    const first = await site.start(['port', 'task']);
    await site.serves();
    const slow = await site.hold(site.published);
    await first.stop('restart');

    const retire = t.mock.method(Link.prototype, 'retire', () => undefined);
    const dying = await site.start(['port', 'task'], { settings: 2 });
    await eventually('the successor serves', () => retire.mock.callCount() > 0);
    await dying.stop(undefined);
    retire.mock.restore();
    for (let tries = 0; tries < 10; tries += 1)
      assert.equal(await request(site.published), '200 ok');
    const both = site.pids();
    assert.equal(both.length, 2);

    await (await site.start([], { settings: 2 })).handedOver();
    slow.release();
    assert.equal(await slow.answer, '200 late');
    await eventually('the old process has ended', () => site.pids().length === 1);
    assert.deepEqual(site.pids(), both.slice(1));
    assert.equal(await request(site.published), '200 ok');
  },
);

longTest(
  '[TRF12] a restart gets the mesh port once it is free, and keeps it at an overlapping address',
  async (t) => {
    const site = await openSite(t);
    const port = await freePort();
    const meshPortAt = async (host: string): Promise<number> => {
      let [reported, described] = [0, 0];
      const daemon = await site.connect({
        data: { ...site.data, listen: { host, port } },
        onChange: () => (described = reported),
      });
      daemon.listen(({ message }) => {
        if (message.t !== 'listening') return;
        reported = message.port;
        described ||= reported;
      });
      for (const change of [...site.changes.port, ...site.changes.task]) daemon.send(change);
      await daemon.start();
      await daemon.handedOver();
      await eventually('it listens', () => reported > 0);
      await site.serves();
      await daemon.stop('restart');
      return described;
    };
    const other = createServer().listen(port, '127.0.0.1').unref();
    await once(other, 'listening');
    assert.notEqual(await meshPortAt('127.0.0.1'), port);
    other.close();
    assert.equal(await meshPortAt('127.0.0.1'), port);
    assert.equal(await meshPortAt('127.1'), port);
  },
);

longTest('[TRF11] only two old processes keep their connections', async (t) => {
  const site = await openSite(t);
  const held = [];
  for (const settings of [1, 2, 3, 4]) {
    const daemon = await site.start(['port', 'task'], { settings });
    await daemon.handedOver();
    // The old thread has then handled `retire`.
    await daemon.call('finish', '');
    await site.serves();
    held.push(await site.hold(site.published));
    await daemon.stop('restart');
  }
  assert.equal(await held.shift()?.answer, 'cut');
  for (const { answer, release } of held) {
    release();
    assert.equal(await answer, '200 late');
  }
  await eventually('one process is left', () => site.pids().length === 1);
});

test('[AWAY4] the state for a successor has the tasks that were fenced in the old process', async (t) => {
  const site = await openSite(t);
  const first = await site.start(['port', 'task']);
  await site.serves();
  first.send({ t: 'unwanted', taskIds: ['t'] });
  await first.call('apply', undefined);
  await first.stop('restart');

  const daemon = await site.connect({ settings: 2 });
  const unwanted = () => daemon.state.snapshot().filter((change) => change.t === 'unwanted');
  assert.deepEqual(unwanted(), [{ t: 'unwanted', taskIds: ['t'] }]);
  daemon.send({ t: 'gone', taskIds: ['t'] });
  assert.deepEqual(unwanted(), []);
});
