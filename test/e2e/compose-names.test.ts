/** Host names, container names and slow starts of a Compose project on two hosts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WAIT_MS } from '../support/hosts.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const LONG = 'post-process-forwarder-issue-platform-occurrences-consumer-errors';

const redis = (host: string, more: object = {}) => ({
  image: 'redis:8-alpine',
  stop_signal: 'SIGKILL',
  restart: 'always',
  deploy: { placement: { constraints: [`node.hostname==${host}`] } },
  ...more,
});
const check = (command: string) => ({ healthcheck: { test: command, interval: '2s', retries: 2 } });
/** Its one connection begins before `late` listens. */
const client = (host: string) =>
  redis(host, {
    links: ['late'],
    command: ['sh', '-c', 'redis-cli -h late ping >/tmp/answer 2>&1; exec sleep 999'],
  });

const SERVICES = {
  own: redis('h1', { ...check('redis-cli -h own ping'), domainname: 'example.test' }),
  left: redis('h1', check('redis-cli -h right ping')),
  right: redis('h2', check('redis-cli -h left ping')),
  db: redis('h2', check('redis-cli get ready | grep yes')),
  init: redis('h1', {
    restart: 'no',
    depends_on: ['db'],
    command: 'redis-cli -h db set ready yes',
  }),
  late: redis('h2', {
    ...check('redis-cli ping'),
    command: ['sh', '-c', 'sleep 20; exec redis-server --protected-mode no'],
  }),
  near: client('h2'),
  far: client('h1'),
  'x.y': redis('h1', { networks: ['meet.jitsi'] }),
  [LONG]: redis('h2', { networks: { 'meet.jitsi': { aliases: ['xmpp.meet.jitsi'] } } }),
};

test('a project finds its names as under Compose', { skip: whyNoLaptop() }, async (t) => {
  using undo = new Undo();
  const { laptop, addServer, skein, describe } = await bootLaptop(undo, new LabNetwork(undo), {
    stack: 'app',
    images: [],
  });
  const servers = await Promise.all(['h1', 'h2'].map((name) => addServer(name, 'redis')));
  for (const [index, { address }] of servers.entries()) {
    const command = index === 0 ? ['cluster', 'init'] : ['node', 'add'];
    await skein(...command, `ssh://root@${address}`, ...SETUP);
  }
  async function deploy(services: object, code: number): Promise<string> {
    const file = { name: 'app', services, networks: { 'meet.jitsi': {} } };
    await laptop.write('compose.yaml', JSON.stringify(file));
    // There is no registry.
    const result = await laptop.try(
      './skein',
      'stack',
      'deploy',
      '--resolve-image=never',
      '--timeout=4m',
    );
    const output = result.stderr + result.stdout;
    t.diagnostic(output);
    if (result.code !== code) assert.fail(`exit code ${result.code}\n${output}${await describe()}`);
    return output;
  }
  const inside = async (service: string, script: string): Promise<string> =>
    (await laptop.try('./skein', 'exec', service, '--', 'sh', '-c', script)).stdout.trim();
  await deploy(SERVICES, 0);

  await t.test(
    '[NAM12] [VIP15] [DOC120] starting tasks are reached, and clients wait for a closed port',
    async () => {
      for (const name of ['near', 'far']) {
        const answer = await until(
          `${name} has an answer`,
          WAIT_MS,
          async () => (await inside(name, 'cat /tmp/answer')) || undefined,
        );
        assert.equal(answer, 'PONG');
      }
      assert.doesNotMatch(await skein('stack', 'ps', 'app'), /failed/);
    },
  );

  await t.test(
    '[MNG20] [MNG21] [MNG22] host names, container names, and long and dotted names',
    async () => {
      assert.equal(
        await inside('own', 'hostname; cat /proc/sys/kernel/domainname'),
        'app-own-1\nexample.test',
      );
      assert.equal(await inside('own', 'redis-cli -h app-db-1 get ready'), 'yes');
      for (const name of ['x.y', 'xmpp.meet.jitsi', 'x.y.app_meet.jitsi'])
        assert.equal(await inside('x.y', `redis-cli -h ${name} ping`), 'PONG');
      assert.equal(await inside(LONG, 'redis-cli -h app-x.y-1 ping'), 'PONG');
    },
  );

  await t.test("[DOC120] a broken release is rolled back, with its check's output", async () => {
    const own = redis('h1', {
      ...check('echo no such table; exit 1'),
      'x-skein': { start_timeout: '20s' },
      deploy: { update_config: { failure_action: 'rollback' } },
    });
    const output = await deploy({ ...SERVICES, own }, 5);
    assert.match(output, /waiting for the health check to pass within 20s.*no such table/);
    assert.match(output, /start timeout: .*no such table/);
  });
});
