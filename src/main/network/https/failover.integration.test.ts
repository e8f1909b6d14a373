import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { freePort } from '../../../../test/support/cluster.ts';
import { Managers } from '../../../../test/support/managers.ts';
import { pebbleMissing, startPebble } from '../../../../test/support/pebble.ts';
import { Undo } from '../../../../test/support/undo.ts';
import { HTTPS_LABELS } from '../../../shared/model/routes/https-settings.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { connect, listCertificates, renewCertificate } from '../../api.ts';
import { AcmeProxy } from '../../../../test/support/acme-proxy.ts';

const HOST = 'shop.example.com';
/** Resolves to another web server. */
const STRAY = 'stray.example.com';

const routed = (name: string, host: string): ServiceSpec =>
  ServiceSpec.create({
    annotations: { name, labels: { 'com.skein.route.0': host } },
    task: { runtime: { case: 'container', value: { image: 'web' } } },
    mode: { case: 'replicated', value: { replicas: 0n } },
  });

/** The serial number of the certificate, which must be valid for the host under this root. */
async function servedSerial(port: number, ca: string): Promise<string> {
  const socket = connectTls({ host: '127.0.0.1', port, servername: HOST, ca });
  try {
    await once(socket, 'secureConnect');
    return socket.getPeerCertificate().serialNumber;
  } finally {
    socket.destroy();
  }
}

/** Three managers. The last one receives the challenges. */
async function startCluster(undo: Undo) {
  const managers = new Managers(undo);
  const ports = { http: 0, https: 0 };
  while (managers.all.length < 3) {
    [ports.http, ports.https] = await Promise.all([freePort(), freePort()]);
    const listen = [
      `--listen-http=127.0.0.1:${ports.http}`,
      `--listen-https=127.0.0.1:${ports.https}`,
    ];
    const manager = managers.again(await managers.prepare(), ...listen);
    manager.daemon.start();
    await managers.until(
      `${manager.name} is a member`,
      async () => (await managers.members()).length === managers.all.length,
    );
  }
  const entry = managers.all[2] ?? assert.fail();
  return { managers, entry, ports };
}

test(
  '[CRT4] [CRT9] killing the leader during an order ends with one certificate',
  { skip: pebbleMissing() },
  async () => {
    using undo = new Undo();
    const { managers, entry, ports } = await startCluster(undo);
    const pebble = await startPebble(undo, { challenges: { host: '127.0.0.1', port: ports.http } });
    using proxy = new AcmeProxy(pebble);
    const labels = {
      [HTTPS_LABELS.acmeDirectory]: await proxy.listen(),
      [HTTPS_LABELS.acmeCa]: readFileSync(pebble.caFile, 'utf8'),
    };
    await managers.until('the settings are stored', async () => {
      const { id, meta, spec } = await managers.cluster(entry);
      const annotations = { ...spec.annotations, labels };
      return entry.control.UpdateCluster({
        clusterId: id,
        clusterVersion: meta.version,
        spec: { ...spec, annotations },
      });
    });

    // The worst moment: the authority issues the certificate, and the leader never learns of it.
    let isKilled = false;
    proxy.handle = async ({ path, forward }) => {
      const answer = await forward();
      if (isKilled || !path.includes('finalize') || answer.status !== 200) return answer;
      const { daemon } = await managers.leader();
      await daemon.kill();
      isKilled = true;
      if (daemon === entry.daemon) daemon.start();
      return undefined;
    };
    await entry.control.CreateService({ spec: routed('shop', HOST) });
    const serial = () => servedSerial(ports.https, pebble.rootPem);
    const first = await managers.until(() => `the certificate is served\n${pebble.log()}`, serial);
    assert.deepEqual([isKilled, pebble.issued()], [true, 1]);

    using cluster = connect(entry.socketPath);
    await managers.until('the renewal is accepted', () => renewCertificate(cluster, HOST));
    await using stray = createServer(
      (_, response) => void response.writeHead(404, { connection: 'close' }).end(),
    );
    await once(stray.listen(ports.http, '127.0.0.2'), 'listening');
    await pebble.resolve(STRAY, '127.0.0.2');
    await entry.control.CreateService({ spec: routed('stray', STRAY) });
    await managers.until(
      'the renewed certificate is served',
      async () => (await serial()) !== first,
    );
    const problem = await managers.until('the failed challenge is a problem', async () =>
      (await cluster.problems.ListProblems({})).problems.find(
        ({ code, name }) => code === 'route-certificate' && name === STRAY,
      ),
    );
    assert.match(
      problem.reason,
      /^cannot obtain a certificate: .*stray\.example\.com.* 404 \(unauthorized\)/,
    );
    assert.equal(problem.command, `skein cert renew ${STRAY}`);
    assert.equal(pebble.issued(), 2);

    const [shop] = await listCertificates(cluster);
    const { families } = await cluster.metrics.GetMetrics({ of: 'cluster' });
    const expiry = families.find(
      ({ name }) => name === 'skein_route_certificate_expiry_timestamp_seconds',
    );
    assert.deepEqual(
      expiry?.samples.map(({ value }) => value * 1000),
      [shop?.notAfterMs],
    );
  },
);
