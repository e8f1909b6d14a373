/** Certificates on entry nodes of this version and of one that knows only whole lists, under a leader of either. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { connect } from 'node:tls';
import { localRootCertificate } from '../../src/shared/client/routes/certificates.ts';
import { Cluster, freePort } from '../support/cluster.ts';
import { HttpsClient } from '../support/https-client.ts';
import { oldVersion } from '../support/old-version.ts';
import { Undo } from '../support/undo.ts';

const WHOLE_LISTS_VERSION = 'e244963a';
const PROGRAM = `require('node:http').createServer((_, response) => response.end('ok')).listen(process.env.PORT, '127.0.0.1')`;

/** The serial number of the valid certificate that a port has for a host; empty if the handshake fails. */
async function serialAt(port: number, servername: string, ca: string): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, servername, ca });
  const serial = await once(socket, 'secureConnect').then(
    () => socket.getPeerCertificate().serialNumber,
    () => '',
  );
  socket.destroy();
  return serial;
}

for (const leader of ['current', 'older'] as const) {
  test(`[FEED13] certificates are added, renewed and removed under the ${leader} leader`, async (t) => {
    using undo = new Undo();
    const older = oldVersion(WHOLE_LISTS_VERSION, undo);
    if (older === undefined) return t.skip('this checkout does not have that commit');
    const entries = { older, ...(leader === 'older' && { manager: older }) };
    const cluster = await Cluster.start({ undo, entries, heartbeatPeriodMs: 5000 });
    const ports = { current: await freePort(), older: await freePort() };
    for (const [name, port] of Object.entries(ports))
      await cluster.addWorker(name, 'process', '--listen-https', `127.0.0.1:${port}`);
    const ca = await localRootCertificate(cluster.client);
    const addSite = (name: string): Promise<string> =>
      cluster.createService(name, 1, {
        annotations: { labels: { 'com.skein.route.0': `${name}.test:3000` } },
        task: cluster.program(process.execPath, '-e', PROGRAM),
      });
    const serials = (host: string): Promise<string[]> =>
      Promise.all(Object.values(ports).map((port) => serialAt(port, host, ca)));
    const served = (host: string, replaced = ''): Promise<string> =>
      cluster.until(`both nodes have the certificate of ${host}`, async () => {
        const [one, other] = await serials(host);
        return one === other && one !== '' && one !== replaced ? one : undefined;
      });

    await addSite('kept');
    const kept = await served('kept.test');
    const serviceId = await addSite('removed');
    await served('removed.test');
    await addSite('renewed');
    const first = await served('renewed.test');
    await cluster.client.certificates.RenewCertificate({ name: 'renewed.test' });
    const renewed = await served('renewed.test', first);
    await cluster.control.RemoveService({ serviceId });
    await cluster.until('no node has the removed certificate', async () =>
      (await serials('removed.test')).every((serial) => serial === ''),
    );
    for (const port of Object.values(ports)) {
      using client = new HttpsClient({ host: 'kept.test', port, ca }, 'HTTP/2');
      await cluster.until('the site answers', async () => (await client.fetch('/')).text === 'ok');
    }

    // Without a manager, a node has only what it has saved.
    await cluster.manager.kill();
    for (const worker of cluster.workers.values()) {
      await worker.stop();
      worker.start();
    }
    assert.deepEqual([await served('kept.test'), await served('renewed.test')], [kept, renewed]);
    assert.deepEqual(await serials('removed.test'), ['', '']);
  });
}
