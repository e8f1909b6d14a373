/**
 * The last release of Skein deploys a small application of several parts. After an upgrade, the application takes a good
 * and a bad release under load. ordinary-deploys.test.ts has real programs and further releases.
 */
import assert from 'node:assert/strict';
import { get } from 'node:http';
import { test } from 'node:test';
import { text } from 'node:stream/consumers';
import { isOrderLine } from '../../src/shared/client/deploy/plan/order-line.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, type Laptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { hasCommit, LAST_RELEASE, oldVersion } from '../support/old-version.ts';
import { skeinCommand } from '../support/skein-command.ts';
import type { SshHost } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

/** The API and the front end have no settings for Skein but their routes. */
const STACK = `name: app
x-app: &app
  build: { context: ., dockerfile_inline: "FROM busybox\\nCOPY release /www/index.html" }
  restart: unless-stopped
  stop_grace_period: 0s
x-migrated: &migrated { migrate: { condition: service_completed_successfully } }
services:
  front:
    <<: *app
    command: httpd -f -h /www
    depends_on: [api]
    expose: [80]
    x-skein: { routes: [{ host: app.test, port: 80, tls: 'off' }] }
  api:
    <<: *app
    command: [sh, -c, 'grep -qx crashing /www/index.html && echo cannot find a module && exit 1; exec httpd -f -h /www']
    depends_on: *migrated
    expose: [80]
    x-skein: { routes: [{ host: api.test, port: 80, tls: 'off' }] }
  worker:
    <<: *app
    command: sleep 9999
    depends_on: *migrated
    deploy: { update_config: { monitor: 1s } }
  migrate:
    <<: *app
    command: wget -qO- db
    restart: 'no'
    depends_on: { db: { condition: service_healthy } }
  report: { <<: *app, command: 'true', restart: 'no', x-skein: { schedule: '0 3 1 1 *' } }
  db:
    image: busybox
    command: [sh, -c, 'sleep 2; touch /data/index.html; exec httpd -f -h /data']
    restart: unless-stopped
    secrets: [password]
    volumes: ['data:/data']
    healthcheck: { test: wget -qO- 127.0.0.1, interval: 1m, start_period: 2m, start_interval: 1s }
volumes: { data: {} }
secrets: { password: { file: ./password } }
`;

const scriptOf = (entry?: string): string =>
  `#!/bin/sh\nexec ${skeinCommand(entry).join(' ')} "$@"\n`;

const DEPLOY = ['stack', 'deploy', '--resolve-image=never', '-c', 'app/compose.yaml'];

/** The stored services with their versions, and the start of each container, including those of jobs. */
async function snapshot({ skein }: Laptop, server: SshHost): Promise<object> {
  const ids = (await skein('service', 'ls', '--quiet')).trim().split('\n');
  const services = (await skein('service', 'inspect', '--format=json', ...ids)).trim().split('\n');
  const containers = 'docker inspect -f "{{.Name}} {{.State.StartedAt}}" $(docker ps -aq) | sort';
  return {
    services: services.map((line): unknown => JSON.parse(line)),
    containers: await server.sh(containers),
  };
}

/** What the front end and the API answer: the name of their release, or an error. */
const visit = ({ address }: SshHost): Promise<string[]> =>
  Promise.all(
    ['app.test', 'api.test'].map((host) =>
      new Promise<string>((resolve, reject) => {
        const options = { host: address, headers: { host }, signal: AbortSignal.timeout(WAIT_MS) };
        get(options, (response) => resolve(text(response))).on('error', reject);
      }).catch(String),
    ),
  );

const skip = whyNoLaptop() ?? (!hasCommit(LAST_RELEASE) && `the history lacks ${LAST_RELEASE}`);

test('an application of the last release is upgraded and deployed', { skip }, async (t) => {
  using undo = new Undo();
  const old = oldVersion(LAST_RELEASE, undo) ?? assert.fail();
  const lab = await bootLaptop(undo, new LabNetwork(undo), { stack: 'app', images: ['busybox'] });
  const { laptop, skein } = lab;
  const server = await lab.addServer('h1', 'busybox');
  // The laptop's `skein` is also the server's package.
  await laptop.write('skein', scriptOf(old), '755');
  await skein('cluster', 'init', `ssh://root@${server.address}`, ...SETUP);
  await laptop.write('app/compose.yaml', STACK);
  await laptop.write('app/password', 'for this test only');
  await laptop.write('app/release', 'first');
  await skein(...DEPLOY);

  await t.test(
    '[CFL9] the exported file matches, and the upgrade and an unchanged deploy restart no task and change no service',
    async () => {
      // The same client prints both snapshots.
      await laptop.write('skein', scriptOf(), '755');
      const before = await snapshot(lab, server);
      await laptop.sh('./skein cluster export >cluster.yaml');
      assert.match(await skein('cluster', 'apply', '--dry-run'), /^Cluster \S+ matches/);
      // `cluster upgrade` would need the last release's single file, whose build costs as much as this whole test.
      await server.write('/usr/local/bin/skein', scriptOf(), '755');
      await server.sh('systemctl restart skein-manager');
      await until('the node is ready again', WAIT_MS, () =>
        server.sh('journalctl -uskein-manager | grep -c "node is ready" | grep -x 2'),
      );
      assert.match(await skein(...DEPLOY), /nothing to change/);
      assert.deepEqual(await snapshot(lab, server), before);
    },
  );

  for (const { release, code, maxLines, says, answers } of [
    { release: 'good', code: 0, maxLines: 15, says: /\.test\S*\n$/, answers: /^(?:first|good)$/ },
    {
      release: 'crashing',
      code: 5,
      maxLines: 30,
      says: /cannot find a module/,
      answers: /^(?:good|crashing)$/,
    },
  ]) {
    await t.test(
      `the release "${release}" exits with ${code}, fails no request, and leaves the good one running`,
      async () => {
        await laptop.write('app/release', release);
        const visits: Promise<string[]>[] = [];
        const timer = setInterval(() => visits.push(visit(server)), 200);
        const result = await laptop.try('./skein', ...DEPLOY).finally(() => clearInterval(timer));
        const output = result.stderr + result.stdout;
        if (result.code !== code)
          assert.fail(`exit code ${result.code}\n${output}${await lab.describe()}`);
        assert.deepEqual(await visit(server), ['good', 'good']);
        for (const answer of (await Promise.all(visits)).flat()) assert.match(answer, answers);
        assert.match(output, says);
        const lines = output
          .trimEnd()
          .split('\n')
          .filter(
            (line) => !isOrderLine(line.trim()) && !/^\[\d+s] |^Note: nothing is undone/.test(line),
          );
        assert.ok(lines.length <= maxLines, output);
      },
    );
  }
});
