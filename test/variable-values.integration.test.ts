/** Every variable of a project has a marker as its value, and no output may contain it. */
import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Config } from '@oclif/core';
import { FakeDocker } from '../src/main/cli/images/testing/fake-docker.ts';
import { FakeTerminal } from '../src/main/cli/testing/control-socket.ts';
import { COMMANDS } from '../src/main/commands/index.ts';
import { putTarget } from '../src/main/workloads/volumes/backups/stored.ts';
import { whyOf } from '../src/shared/kit/why.ts';
import { StoredBackupTarget } from '../src/shared/wire/gen/backups.ts';
import { Nodes, TIMEOUT_MS } from './support/nodes.ts';
import { until } from './support/until.ts';
import { Webhook } from './support/webhook.ts';

type Name = keyof typeof COMMANDS;

const MARKER = /marker/i;
const ID = /^\w{25}$/m;
const NO_ERROR = /^(?!.*Error: )/s;

/** The commands that this file does not search, by reason. */
const EXEMPT = {
  'exists to print settings':
    'config:inspect env:export network:inspect secret:inspect service:inspect stack:config task:inspect volume:inspect',
  "passes on a program's output, or a connection":
    'console cp dial-stdio exec logs port-forward run service:logs stack:logs',
  'runs or sets up a node': `cluster:init cluster:patch cluster:upgrade companion down leave manager node:add node:equip
    node:retire node:unequip takeover up worker cluster:apply cluster:export`,
  'needs nodes with real data': `backup:after-restore backup:check backup:create backup:drill backup:ls
    backup:restore volume:adopt volume:cancel volume:confirm volume:failover volume:move volume:reset
    volume:revert volume:rm volume:unfence`,
  'prints no setting of a service': `alert:mute alert:rm alert:test alert:unmute backup:key backup:resume
    backup:target:create backup:target:ls backup:target:rm cert:add cert:renew cert:rm cert:root
    cluster:backup cluster:ca cluster:inspect cluster:restore cluster:rotate-data-key cluster:status
    cluster:token cluster:unlock cluster:unlock-key cluster:update complete config:create context:add
    context:docker context:ls context:rename context:rm context:use dns:adopt dns:provider:create
    dns:provider:ls dns:provider:rm dns:resume dns:rm image:prune image:push image:rm network:create
    node:accept-disk node:demote node:inspect node:pool:create node:pool:grow node:pool:prune node:pool:rm node:promote
    node:rm node:update registry:login registry:logout registry:ls secret:create token:create token:ls
    token:rm config:rm secret:rm`,
};

const FILE = `
name: shop
services:
  web:
    image: images.invalid/web
    environment: { PASSWORD: "\${VALUE}", VALUE: null }
    env_file: .env
    entrypoint: [run, "\${VALUE}"]
    command: serve --password \${VALUE}
    healthcheck: { test: "check \${VALUE}" }
    labels: { own: "\${VALUE}", traefik.http.middlewares.a.basicauth.users: "\${VALUE}" }
    logging: { driver: splunk, options: { splunk-token: "\${VALUE}" } }
    annotations: { login: "\${VALUE}" }
    networks: { default: { driver_opts: { key: "\${VALUE}" } } }
    secrets: [key]
    configs: [settings]
    deploy:
      labels: { own: "\${VALUE}" }
      update_config: { monitor: 1ms }
    x-skein:
      routes:
        - { host: shop.localhost, port: 80, tls: "off", auth: { basic: staff } }
        - host: sso.localhost
          port: 80
          tls: "off"
          auth: { forward: "http://web/auth?key=\${VALUE}" }
          headers: { X-Key: "a, \${VALUE}", X-Other: "\${VALUE}" }
  db:
    image: images.invalid/db
    command: [redis-server, --requirepass, "\${VALUE}"]
    volumes: [data:/data, share:/share]
    deploy: { placement: { constraints: [node.hostname==absent] } }
  job:
    image: images.invalid/job
    command: migrate \${VALUE}
    labels: { skein.sim.run-ms: "0", skein.sim.exit-code: "1" }
    restart: "no"
volumes:
  share:
    driver_opts: { type: cifs, device: //files.invalid/shop, o: "password=\${VALUE}" }
    labels: { own: "\${VALUE}" }
  data:
    x-skein:
      backup:
        to: vault
        before: dump \${VALUE}
        after: [clean, "\${VALUE}", "&&", exit]
        after_restore: load \${VALUE}
        drill: { check: "count \${VALUE}" }
secrets:
  key: { environment: VALUE }
  staff: { environment: STAFF }
configs:
  settings: { content: "password=\${VALUE}" }
`;
const BARE = `
name: shop
services: { web: { image: images.invalid/web }, db: { image: images.invalid/db } }
`;
const BUILT = `
name: built
services:
  app:
    build: { dockerfile_inline: FROM scratch, args: { KEY: "\${VALUE}" }, labels: { own: "\${VALUE}" } }
`;

const directory = await mkdtempDisposable(join(tmpdir(), 'skein-values-'));
const config = await Config.load(join(import.meta.dirname, '..'));
const nodes = new Nodes(directory.path);
const node = await nodes.start('a');
await node.ready;
const docker = new FakeDocker(directory.path);
const webhook = await Webhook.start();
process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';
process.env['SKEIN_SOCKET'] = nodes.socket('a');
process.chdir(directory.path);
after(async () => {
  docker[Symbol.dispose]();
  await nodes.stop('a');
  webhook[Symbol.dispose]();
  await directory.remove();
});

async function write(file: string, value: string, hash = `$2y$05$${'marker'.padEnd(53, 'a')}`) {
  await writeFile('compose.yaml', file);
  await writeFile('.env', `STAFF='ana:${hash}'\n${value && `VALUE='${value}'`}\n`);
}

/** Both streams, and the error. */
async function outputOf(name: Name, words: string): Promise<string> {
  const Command = await COMMANDS[name]();
  const argv = words.split(' ').filter(Boolean);
  const terminal = new FakeTerminal();
  const command = Object.assign(new Command(argv, config), { terminal });
  await command.run().catch((error: unknown) => terminal.err(`Error: ${whyOf(error)}`));
  // Commands such as `problems` set it.
  process.exitCode = 0;
  return terminal.stdout + terminal.stderr;
}

const searched = new Set<string>();

/** @param expected shows that the command got as far as intended */
async function search(name: Name, words: string, ...expected: RegExp[]): Promise<void> {
  searched.add(name);
  const output = await outputOf(name, words);
  assert.doesNotMatch(output, MARKER, `${name} ${words}:\n${output}`);
  for (const each of expected) assert.match(output, each);
}

// Each step continues from the one before, and the runner shuffles a file's tests.
test('no output has the value of a variable', async (t) => {
  await t.test(
    '[VAL1] plans name what is added, changed and removed, and show values on request',
    async () => {
      const target = StoredBackupTarget.create({ target: { name: 'vault', id: 't' } });
      await node.manager?.store.update((tx) => putTarget(tx, { ...target, secretId: 's' }));
      await writeFile('url', webhook.url('/team'));
      await search('alert:add', 'team --url-file url --after 0s', /team/);
      await write(BARE, '');
      await search('deploy', '-d', /create service/);
      await write(FILE, 'marker1');
      await search('stack:deploy', '-d --yes --verbose', /command: added/);
      await write(FILE, 'marker2');
      const keys = ['entrypoint', 'healthcheck.test', 'labels.own', 'splunk-token', 'route.1'];
      await search('stack:diff', '', ...keys.map((key) => new RegExp(`${key}: changed`)));
      await search('stack:diff', '--format json', /"details":.*"command: changed"/);
      assert.match(
        await outputOf('stack:diff', '--show-values'),
        /entrypoint: run marker1 -> run marker2/,
      );
      await search('deploy', '-d --yes', /The updates change/);
      await search('stack:rollback', 'shop 1 --dry-run', /command: removed/);
      await search('rollback', 'shop 2 -d --yes --verbose', /command: changed/);
    },
  );

  await t.test('[VAL2] dangerous changes, errors and builds show no value', async () => {
    await write(FILE.replace('environment: VALUE', 'environment: STAFF'), '');
    await search('deploy', '--refuse-dangerous', /loses a deployed value/);
    await write(FILE, 'marker"3');
    await search('deploy', '', /missing closing quote/);
    await write(FILE, 'marker3', 'marker');
    await search('deploy', '', /bcrypt/);
    await write(FILE.replace('//web/', '//ana:${VALUE}@web/'), 'marker3');
    await search('deploy', '', /invalid auth/);
    await write(FILE, 'markeré');
    await search('deploy', '', /invalid header/);
    await write(FILE, '{{marker');
    await search('stack:diff', '', /env: change PASSWORD/);
    for (const mistake of [
      'environment: "A=${VALUE}"',
      'environment: "A:${VALUE}"',
      'environment: [A: "${VALUE}"]',
      'labels: [a: "${VALUE}"]',
      'command: [a: "${VALUE}"]',
      'healthcheck: { test: ["check ${VALUE}"] }',
    ]) {
      await write(BARE.replace('/web', `/web, ${mistake}`), 'marker3');
      await search('stack:diff', '', /compose.yaml:3:/);
    }
    await write(BUILT, 'marker3');
    await search('deploy', '--verbose', /the build broke/);
    await docker.prepare([Buffer.from('layer')]);
    await search('build', '', /built/);
    await write(FILE, 'marker3');
    await search('deploy', '--yes --timeout 500ms', /Error: /);
  });

  await t.test('[VAL2] status, events, problems and alerts show no value', async () => {
    await until('an alert has arrived', TIMEOUT_MS, () =>
      webhook.received.some(({ body }) => body.includes('shop_')),
    );
    assert.doesNotMatch(JSON.stringify(webhook.received), MARKER);
    for (const name of [
      'config:ls',
      'events',
      'network:ls',
      'problems',
      'ps',
      'route:ls',
      'secret:ls',
      'service:ls',
      'stack:ls',
      'stack:ps',
      'stack:services',
      'task:ls',
      'volume:ls',
    ] as const)
      await search(name, '', /shop/);
    for (const name of [
      'alert:ls',
      'cert:ls',
      'dns:ls',
      'image:ls',
      'info',
      'metrics',
      'node:ls',
      'top',
    ] as const)
      await search(name, '', NO_ERROR);
    await search('stack:history', '', /rollback/i);
    await search('service:ps', '--no-trunc shop_job', /shop_job/);
    await search('node:ps', 'a', /shop_/);
    await search('doctor', '--production', /shop/);
  });

  await t.test(
    '[VAL2] commands that change or remove a part of the stack show no value',
    async () => {
      await search('service:create', '-d --name one -e A=marker images.invalid/one marker', ID);
      await search('service:update', '-d --args marker4 shop_web', ID);
      await search('service:rollback', '-d shop_web', ID);
      for (const name of ['service:restart', 'service:stop', 'service:start'] as const)
        await search(name, '-d shop_web', /shop_web/);
      await search('service:scale', '-d shop_db=2', /shop_db/);
      await search('route:weight', 'sso.localhost shop_web=5', /shop_web/);
      await search('route:maintenance', 'sso.localhost off', /sso.localhost/);
      await search('volume:update', 'shop_data --max-pause 5s', /shop_data/);
      await search('rebalance', '--dry-run', NO_ERROR);
      await search('network:rm', 'shop_default', /in use/);
      await search('node:drain', '-d --yes a', ID);
      await search('service:rm', 'shop_db', /shop_db/);
      await search('stack:rm', 'shop', /^shop$/m);
      await search('env:import', '.env', /STAFF, VALUE/);
      await write(FILE, 'marker5');
      await search('env:import', '.env', /This replaces VALUE/);
      await search('env:set', 'VALUE=marker', /give only its name/);
      await search('env:ls', '--format json', /VALUE/);
      await search('env:rm', '--yes STAFF', /STAFF/);
      await search('events', '--format json', /shop_web/, /STAFF,VALUE/);
    },
  );

  await t.test('[VAL2] every command is either searched or exempt', () => {
    const exempt = Object.values(EXEMPT).flatMap((names) => names.split(/\s+/));
    assert.deepEqual([...searched, ...exempt].toSorted(), Object.keys(COMMANDS).toSorted());
  });
});
