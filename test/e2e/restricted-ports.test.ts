/** Each way in which Docker restricts a published port, under Compose and on Skein, as another host sees it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HOST_BINDING } from '../../src/shared/model/networks/default-address.ts';
import { findDockerd } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { COMPOSE_DIRECTORY, hasCompose, NO_COMPOSE } from '../compose/docker-compose.ts';
import { whyNoCli } from '../docker-clients/clients.ts';
import { RUNS_LONG } from '../support/long.ts';
import { type RentedHosts, rentHosts } from '../support/rented-hosts.ts';
import { whyNoSshHosts } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const skip =
  whyNoSshHosts() ??
  whyNoCli() ??
  (hasCompose() ? findDockerd('28') === undefined && 'needs Docker 28' : NO_COMPOSE);

const WAIT_MS = 90_000;
const [SKEIN, COMPOSE] = ['198.18.1.10', '198.18.2.10'];
/** Two addresses of the laptop. */
const [STRANGER, FRIEND] = ['198.18.1.1', '198.18.2.1'];
const DEPLOY = 'stack deploy -c compose.yaml --resolve-image=never --timeout=3m app';

const ENGINE = {
  ip: '127.0.0.1',
  'default-network-opts': { bridge: { [HOST_BINDING]: '127.0.0.1' } },
};
const NETWORKS = {
  open: { driver_opts: { [HOST_BINDING]: '0.0.0.0' } },
  bound: { driver_opts: { [HOST_BINDING]: '127.0.0.2' } },
  bridged: { driver: 'bridge', driver_opts: { [HOST_BINDING]: '127.0.0.2' } },
  inner: { internal: true },
  routed: { driver_opts: { 'com.docker.network.bridge.gateway_mode_ipv4': 'routed' } },
};

const web = (keys: object, ...ports: unknown[]) => ({
  image: 'box',
  pull_policy: 'missing',
  command: ['httpd', '-f', '-h', '/www'],
  stop_signal: 'SIGKILL',
  ports,
  ...keys,
});
const on = (...networks: string[]) => ({ networks });
const direct = (published: number) => ({ target: 80, published, mode: 'host' });

/** CI leaves out the comparison with Compose, whose results are the expected values. */
const serversOf = ({ one, two }: RentedHosts) => (RUNS_LONG ? [one, two] : [one]);

/** Starts the services under Compose, and leaves the same file for Skein. */
async function composeUp({ laptop, two }: RentedHosts, services: object): Promise<void> {
  const text = JSON.stringify({ services, networks: NETWORKS });
  await Promise.all([laptop, two].map((host) => host.write('compose.yaml', text)));
  if (!RUNS_LONG) return;
  await two.sh('"$1" -p app up -d --remove-orphans', `${COMPOSE_DIRECTORY}/bin/docker-compose`);
}

async function admitted(
  { laptop }: RentedHosts,
  server: string,
  ports: number[],
  client = STRANGER,
) {
  const answers = await Promise.all(
    ports.map((port) => laptop.try('curl', '-fsm3', '--interface', client, `${server}:${port}`)),
  );
  return ports.filter((_, at) => answers[at]?.code === 0);
}

async function checkAddresses(hosts: RentedHosts): Promise<void> {
  await composeUp(hosts, {
    open: web(on('open'), '8000:80', '127.0.0.1:8001:80'),
    bound: web(on('bound'), '8002:80', direct(8003), '0.0.0.0:8004:80'),
    bridged: web(on('bridged'), '8005:80'),
    engine: web({}, '8006:80', direct(8007)),
    ip: web({ network_mode: 'bridge' }, '8008:80'),
    inner: web(on('inner'), '0.0.0.0:8009:80'),
  });
  await hosts.skein(`${DEPLOY} --refuse-dangerous`);
  for (const host of serversOf(hosts)) {
    await until('the ports answer on their addresses', WAIT_MS, () =>
      host.sh('curl -fsm9 --fail-early "127.0.0.1:800{0,1,6,7,8}" "127.0.0.2:800{2,3,4,5}"'),
    );
  }
  const ports = Array.from({ length: 10 }, (_, at) => 8000 + at);
  for (const server of RUNS_LONG ? [COMPOSE, SKEIN] : [SKEIN])
    assert.deepEqual(await admitted(hosts, server, ports), [8000, 8004], server);
}

async function checkRefusals(hosts: RentedHosts): Promise<void> {
  for (const [service, refusal] of [
    [web(on('routed'), '0.0.0.0:8010:80'), /cannot enforce/],
    [web(on('open'), '[::]:8010:80'), /IPv6 alone/],
    [web(on('bound', 'open'), '8010:80'), /differ in host_binding_ipv4/],
  ] as const) {
    await composeUp(hosts, { service });
    assert.deepEqual(await admitted(hosts, COMPOSE, [8010]), []);
    const { code, stderr } = await hosts.laptop.try(
      './skein',
      ...DEPLOY.split(' '),
      '--refuse-dangerous',
    );
    assert.notEqual(code, 0);
    assert.match(stderr, refusal);
  }
}

async function checkDockerUser(hosts: RentedHosts): Promise<void> {
  const { laptop, one, skein, onBoth } = hosts;
  const ports = [8020, 8021, 8022, 8023];
  const rule = 'iptables -A DOCKER-USER -i wan -p tcp -m conntrack --ctorigdstport';
  await onBoth(`iptables -N bans; iptables -A bans -s ${STRANGER} -j REJECT
    iptables -N deny; iptables -A deny -j DROP
    ${rule} 8020 ! -s ${FRIEND} -j DROP; ${rule} 8021 -j bans
    ${rule} 8022 -d 172.16.0.0/12 -j deny; ${rule} 8023 -j DROP`);
  await composeUp(hosts, { filtered: web(on('open'), ...ports.map((port) => `${port}:80`)) });
  await until('the danger', WAIT_MS, async () =>
    (await skein(`${DEPLOY} --dry-run`)).includes('and 2 more'),
  );
  assert.match(await skein(`${DEPLOY} --refuse-dangerous`, 1), /DOCKER-USER/);
  await skein(`${DEPLOY} --yes`);
  assert.deepEqual(await admitted(hosts, COMPOSE, ports), []);
  const problems = async () => (await laptop.try('./skein', 'problems', '--format=json')).stdout;
  await until('the problem', WAIT_MS, async () => (await problems()).includes('port-exposed'));
  assert.deepEqual(await admitted(hosts, SKEIN, ports), ports);

  const advised = (pattern: string) =>
    until(
      pattern,
      WAIT_MS,
      async () => new RegExp(pattern).exec(await problems())?.[0] ?? assert.fail('not advised'),
    );
  for (const port of [8020, 8021, 8022])
    await one.sh(await advised(`iptables -I INPUT[^"]* ${port} -j [A-Z-]+`));
  await onBoth(await advised('iptables -I DOCKER-USER[^"]* 8023 -j RETURN'));
  for (const server of [COMPOSE, SKEIN]) {
    assert.deepEqual(await admitted(hosts, server, ports), [8023], server);
    assert.deepEqual(await admitted(hosts, server, ports, FRIEND), [8020, 8021, 8023], server);
  }
  await until(
    'the end of the problem',
    WAIT_MS,
    async () => !(await skein('problems')).includes('port-'),
  );
}

test(
  '[MNG34] [MNG35] [MNG172] [PRB95] Skein admits no more than Compose without a refusal or a problem',
  { skip, timeout: 900_000 },
  async (t) => {
    using undo = new Undo();
    const hosts = await rentHosts(undo, '198.18');
    for (const host of serversOf(hosts)) {
      await host.write('/etc/docker/daemon.json', JSON.stringify(ENGINE));
      await host.sh('systemctl restart docker');
    }
    await hosts.skein(`cluster init ssh://root@${SKEIN} --package=skein --timeout=3m`);
    await t.test('a port with a default address admits the same clients as under Compose', () =>
      checkAddresses(hosts),
    );
    if (!RUNS_LONG) return;
    await t.test('a deploy is refused if Skein cannot restrict a port as Compose does', () =>
      checkRefusals(hosts),
    );
    await t.test(
      'a port that DOCKER-USER restricts is a danger and a problem, until the advised rules are added',
      () => checkDockerUser(hosts),
    );
  },
);
