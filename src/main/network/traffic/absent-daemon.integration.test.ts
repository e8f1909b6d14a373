/** A real traffic process whose daemon runs but does not connect, like a locked manager. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createSecureContext } from 'node:tls';
import { hashSync } from 'bcryptjs';
import { eventually, openSite, request } from '../../../../test/support/traffic-site.ts';
import { Peers } from '../../../shared/host/peers/peers.ts';
import { postTables } from '../../../shared/host/peers/pushed-tables.ts';
import { EdgeUpdate } from '../../../shared/wire/gen/edge.ts';
import { PushedTables } from '../../../shared/wire/gen/routes.ts';
import { silentLog } from '../../log.ts';
import { lockStateDir } from '../../runtime/node/state-lock.ts';
import { Role } from '../../cluster/rpc/authorise.ts';

test('[TRF1] [AWAY3] a process serves while a daemon only holds the lock, and a pushed password replaces the old one', async (t) => {
  const site = await openSite(t);
  const { cluster, published, routed } = site;
  const daemon = await site.connect();
  const meshPort = Promise.withResolvers<number>();
  daemon.listen(({ message }) => {
    if (message.t === 'listening') meshPort.resolve(message.port);
  });
  for (const change of Object.values(site.changes).flat()) daemon.send(change);
  await daemon.start();
  const address = `127.0.0.1:${await meshPort.promise}`;
  await site.serves();
  assert.equal(await eventually('the route answers', () => request(routed)), '200 ok');
  const slow = await site.hold(published);
  await daemon.stop('restart');
  await using _ = await lockStateDir(site.stateDir, silentLog);

  const update = EdgeUpdate.decode(daemon.state.latest('update')?.message ?? assert.fail());
  const passwords = [{ name: 'team', users: [`ana:${hashSync('changed', 4)}`] }];
  const table = { ...(update.table ?? assert.fail()), passwords };
  const tables = PushedTables.create({
    routes: daemon.state.latest('routes')?.message ?? assert.fail(),
    edge: EdgeUpdate.encode(EdgeUpdate.create({ ...update, table })),
  });
  const {
    certificatePem: cert,
    keyPem: key,
    rootPem: ca,
  } = await cluster.member('leader', Role.MANAGER);
  const context = createSecureContext({ cert, key, ca });
  const peers = new Peers(() => ({ clusterId: cluster.organization, context }));
  t.after(() => peers.end());
  // The process refuses tables for the first seconds, during which it looks at the lock many times.
  await eventually('it takes the tables', async () => {
    const session = peers.session({ nodeId: 'a', address }) ?? assert.fail();
    await postTables(session, PushedTables.encode(tables));
    return true;
  });
  await eventually('the old password fails', async () => (await request(routed)).startsWith('401'));
  assert.equal(await request(routed, '/', 'ana:changed'), '200 ok');
  slow.release();
  assert.deepEqual([await slow.answer, await request(published)], ['200 late', '200 ok']);
});
