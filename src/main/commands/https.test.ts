import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { routeLabels } from '../../shared/model/routes/http-routes.ts';
import {
  openControlSocket,
  type ControlSocket,
  FakeTerminal,
} from '../cli/testing/control-socket.ts';
import { certificatesService } from '../network/https/component.ts';
import { issueLocal } from '../network/https/local-ca.ts';
import { Bench, leadCertificates } from '../../../test/support/certificates.ts';
import { implement } from '../cluster/rpc/service.ts';
import { TermStore } from '../cluster/store/term-store.ts';
import { directory, fails, lines, run, socket, specOf, useCluster } from './testing/typed.ts';

const routesOf = (name: string): string[] =>
  routeLabels(specOf(name).annotations.labels).map(([, text]) => text);

async function file(name: string, text: string): Promise<string> {
  await writeFile(join(directory, name), text);
  return join(directory, name);
}

const clusterLabels = () =>
  socket.store.view((view) => [...view.clusters.all()][0]?.spec.annotations.labels);

const unused = (): never => assert.fail();

describe('routes and certificates', () => {
  useCluster();
  let manager: ControlSocket;
  let term: TermStore;
  const skein = (name: Parameters<typeof run>[0], ...argv: string[]) =>
    run(name, argv, new FakeTerminal(), manager);

  before(async () => {
    const context = {
      ...new Bench().context,
      get store() {
        return manager.store;
      },
    };
    const listeners = [{ scheme: 'https', host: '', port: 8443, error: '' }];
    const edge = implement('Edge', {
      ListEntryNodes: () => ({
        nodes: [{ nodeId: 'a', listeners, outages: [], guards: undefined, overload: '' }],
        silentNodeIds: [],
        confirmedNodeIds: [],
      }),
      Watch: unused,
      Report: unused,
    });
    manager = await openControlSocket({ services: [certificatesService(context), edge] });
    term = new TermStore(manager.store);
    leadCertificates(context, term);
  });
  after(() => term.end());
  after(() => manager[Symbol.asyncDispose]());

  test('[CRT15] flags add, replace and remove routes, and weights change no task', async () => {
    await lines(
      'service:create',
      '-d',
      '--name=web',
      '-p',
      '8080:3000',
      '--route=a.test',
      '--route=a.test/api:9',
      'web',
    );
    assert.deepEqual(routesOf('web'), ['a.test:3000', 'a.test/api:9']);
    const { task } = specOf('web');
    await lines(
      'service:update',
      '-d',
      '--route-rm=A.test/api',
      '--route-add=a.test:1,max-body=1m',
      'web',
    );
    await fails(
      'service:update',
      ['-d', '--route-rm=b.test', 'web'],
      /not found; the service has a\.test/,
    );
    assert.deepEqual(await lines('route:weight', 'a.test', 'web=100'), ['web: 100 (100%)']);
    await lines('service:create', '-d', '--name=next', '--route=a.test,weight=0', 'web');
    assert.deepEqual(await lines('route:weight', 'a.test', 'web=3', 'next=1'), [
      'next: 1 (25%)',
      'web: 3 (75%)',
    ]);
    await fails('route:weight', ['a.test', 'web=0', 'next=0'], /at least one service/);
    await fails('route:weight', ['a.test', 'web=5', 'stuck=1'], /service stuck does not have it/);
    await fails('route:weight', ['a.test', 'web=ten'], /not SERVICE=WEIGHT/);
    await fails('route:weight', ['b.test', 'web=1'], /route b\.test not found/);
    assert.deepEqual(routesOf('web'), ['a.test:1,max-body=1m,weight=3']);
    assert.deepEqual(specOf('web').task, task);
  });

  test('cluster update checks the HTTPS settings, and an empty value removes one', async () => {
    await lines(
      'cluster:update',
      '--acme-email=ops@example.com',
      '--entry-nodes=node.role==manager',
    );
    await lines('cluster:update', '--entry-nodes=');
    assert.deepEqual(clusterLabels(), { 'com.skein.https.acme-email': 'ops@example.com' });
    for (const [flag, reason] of [
      ['--acme-email=a@b,c@d', /one email address/],
      ['--acme-directory=http://127.0.0.1/dir', /https:\/\/ URL/],
      ['--trusted-proxies=10.0.0.0/8,lb', /"lb" is not an IP address/],
      ['--entry-nodes=node.hostname==a', /node\.hostname cannot select/],
      [`--acme-ca-file=${await file('ca', 'text')}`, /PEM format/],
      [`--acme-eab-file=${await file('eab', 'only-one-line\n')}`, /two lines/],
    ] as const) {
      await fails('cluster:update', [flag], reason);
    }
  });

  test('a deploy prints its URLs and warns of a missing certificate, until one is added', async () => {
    const compose =
      'services: { web: { image: a, x-skein: { routes: [shop.test/a, "own.test,tls=own"] } } }';
    const deploy = async () =>
      skein('stack:deploy', '-d', '-c', await file('compose.yaml', compose), 'shop');
    const first = await deploy();
    assert.equal(first.stdout, 'https://own.test:8443\nhttps://shop.test:8443/a\n');
    assert.match(
      first.stderr,
      /Warning: own\.test has no valid certificate yet: certificate own has not been added/,
    );
    const { chainPem, keyPem } = await issueLocal(new Bench().context, 'own.test');
    const both = await file('own.pem', `\uFEFF${chainPem}${keyPem}`);
    const added = await skein('cert:add', 'own', '--cert', both, '--key', both);
    assert.match(added.stdout, /It serves own\.test/);
    assert.match(added.stderr, /no intermediate certificate/);
    assert.match(
      (await skein('cert:renew', 'Shop.test')).stdout,
      /^Renewed certificate shop\.test/,
    );
    assert.doesNotMatch((await deploy()).stderr, /Warning/);
    assert.match(
      (await skein('route:ls')).stdout,
      /https:\/\/shop\.test:8443\/a +shop_web +port 80 +valid \(local\)/,
    );
    assert.match((await skein('cert:ls')).stdout, /own +user +own\.test +in 90 days +valid\n/);
    assert.doesNotMatch((await skein('cert:ls', '--format=json')).stdout, /KEY/);
    assert.equal(new X509Certificate((await skein('cert:root')).stdout).ca, true);
    await assert.rejects(skein('cert:rm', 'shop.test'), /in use/);
  });
});
