/** A node before 0.8 fails closed, and works again with its containers once it is upgraded. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { whyNoEngine } from '../support/dockerd.ts';
import { type Host, Hosts, WAIT_MS } from '../support/hosts.ts';
import { longTest } from '../support/long.ts';
import { oldVersion, VERSION_0_7 } from '../support/old-version.ts';
import { tryRun } from '../support/run.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const on = (host: string): string =>
  `deploy: { placement: { constraints: [node.hostname==${host}] } }`;

const SERVER = `image: busybox, command: [httpd, -f, -h, /etc], stop_grace_period: 0s`;

const STACK = `services:
  web: { ${SERVER}, ${on('h2')}, x-skein: { routes: [{ host: web.test, port: 80, tls: 'off' }] } }
  db: { ${SERVER}, volumes: ['data:/data'] }
volumes: { data: }
`;

/** Deployed while one node is old. */
const LATER = `  later: { ${SERVER}, ${on('h1')}, x-skein: { routes: [{ host: later.test, port: 80, tls: 'off' }] } }\n`;

async function statusOf({ namespace }: Host, name: string): Promise<string> {
  const curl = ['curl', '-sm5', '--noproxy', '*', '-o/dev/null', '-w%{http_code}'];
  const request = ['-H', `Host: ${name}`, `http://${namespace.address}/hostname`];
  return (await tryRun('env', ...namespace.prefix, ...curl, ...request)).stdout;
}

const serves = (host: Host, name: string): Promise<boolean> =>
  until(`${host.name} serves ${name}`, WAIT_MS, async () => (await statusOf(host, name)) === '200');

async function lookUp({ engine }: Host, service: string): Promise<string> {
  const id = await engine.docker('ps', '-qf', `name=app_${service}`);
  return engine.inside(id, 'sh', '-c', 'nslookup -type=a tasks.later || true');
}

longTest('a cluster of version 0.7', { skip: whyNoEngine() }, async (t) => {
  using undo = new Undo();
  const entry = oldVersion(VERSION_0_7, undo);
  if (entry === undefined) return t.skip(`this checkout's history lacks ${VERSION_0_7}`);
  const hosts = await Hosts.start({ undo, entry, names: ['h1', 'h2'], images: false });
  const [h1 = assert.fail(), h2 = assert.fail()] = hosts.all;
  const deploy = (text: string): Promise<string> => {
    const file = join(hosts.directory, 'compose.yaml');
    writeFileSync(file, text);
    return hosts.skein('stack', 'deploy', '--resolve-image=never', '-c', file, 'app');
  };
  const oldNodes = async (): Promise<string[]> => {
    const { stdout } = await hosts.try('problems');
    return stdout.split('\n').filter((line) => line.includes('too old'));
  };
  await deploy(STACK);
  await serves(h2, 'web.test');
  const containers = await hosts.containers();
  const [volume] = await hosts.list<{ node: string }>('volume', 'ls');
  const move = ['volume', 'move', 'app_data', volume?.node === 'h1' ? 'h2' : 'h1'];
  hosts.useCurrentVersion();

  await t.test(
    '[UPG12] cluster upgrade refuses it, and names the version to install first',
    async () => {
      const { code, stderr } = await hosts.try('cluster', 'upgrade', '--yes');
      assert.match(stderr, /h1 runs Skein 0\.7\.0[^]*First upgrade the cluster to 0\.8/);
      assert.equal(code, 1);
    },
  );

  await t.test('[UPG12] a current leader leaves an old worker only its tasks', async () => {
    await hosts.stopNode(h1);
    await hosts.startNode(h1);
    const [problem] = await until('the old node is a problem', WAIT_MS, async () => {
      const lines = await oldNodes();
      return lines.length > 0 && lines;
    });
    assert.match(problem ?? '', /h2.*runs Skein 0\.7\.0/);
    t.diagnostic(await deploy(STACK.replace('services:\n', `services:\n${LATER}`)));
    await serves(h1, 'later.test');
    const { code, stderr } = await hosts.try(...move);
    t.diagnostic(stderr);
    assert.match(stderr, /h2/);
    assert.equal(code, 1);
    assert.equal(await statusOf(h2, 'later.test'), '404');
    assert.match(await lookUp(h1, 'later'), /^Name:/m);
    assert.doesNotMatch(await lookUp(h2, 'web'), /^Name:/m);
    const kept = (await hosts.containers()).filter((line) => !line.includes('app_later'));
    assert.deepEqual(kept, containers);
  });

  await t.test('[UPG12] upgrading the old worker restarts no container', async () => {
    const before = await hosts.containers();
    await hosts.stopNode(h2);
    await hosts.startNode(h2);
    await serves(h2, 'later.test');
    await serves(h1, 'web.test');
    await until('no node is too old', WAIT_MS, async () => (await oldNodes()).length === 0);
    assert.deepEqual(await hosts.containers(), before);
    await hosts.skein(...move);
  });
});
