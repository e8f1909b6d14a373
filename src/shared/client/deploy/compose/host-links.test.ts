import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { needsOneHost } from '../../../model/data/data-groups.ts';
import {
  HOST_ACCESS_LABEL,
  JOIN_CONSTRAINT,
  JOIN_LABEL,
} from '../../../model/tasks/host-access.ts';
import { containerOf } from '../../../spec/edit.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { Node } from '../../../wire/gen/objects.ts';
import type { Cluster } from '../../cluster.ts';
import { socketNotes } from '../warnings/cautions.ts';
import { plan } from '../plan/plan.ts';
import { limitedTo } from '../plan/selection.ts';
import { readState } from '../state.ts';
import type { Plan } from '../steps.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

const labels = { [HOST_ACCESS_LABEL]: 'true', [JOIN_LABEL]: 'true' };
const nodes = ['n1', 'n2'].map((id) =>
  Node.create({ id, description: { hostname: id, engine: { labels } } }),
);

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket({ nodes });
  await withCluster(socket.path, run);
}

const read = (file: object, name = 's') =>
  readStack({ name, files: { 'compose.yaml': JSON.stringify(file) } });

async function planOf(cluster: Cluster, file: object, name = 's'): Promise<Plan> {
  const desired = read(file, name);
  return plan(desired, await readState(cluster, desired));
}

async function grouped({ control }: Cluster): Promise<string[]> {
  const { services } = await control.ListServices({});
  return services
    .flatMap(({ spec }) => (needsOneHost(spec) ? spec.annotations.name : []))
    .toSorted();
}

const groupLines = ({ changes }: Plan): string[] =>
  changes.flatMap(({ details = [] }) => details.filter((line) => line.includes('one node')));
const actions = ({ changes }: Plan): string[] =>
  changes.flatMap(({ kind, name, action }) =>
    kind === 'service' && action !== 'unchanged' ? `${action} ${name}` : [],
  );
const noted = ({ differences = [] }: Plan, wanted: string) =>
  differences.find(({ code }) => code === wanted)?.services ?? [];
const refusals = ({ refusals: all }: Plan): string => all.map(({ text }) => text).join('\n');

const image = 'a';
const SOCKET = ['/var/run/docker.sock:/var/run/docker.sock:ro'];
const proxy = { image: 'traefik:v3', command: ['--providers.docker'], volumes: SOCKET };
const site = { image, labels: ['traefik.enable=true'] };
const on = (node: string) => ({
  deploy: { placement: { constraints: [`node.hostname==${node}`] } },
});

const READERS: Readonly<Record<string, readonly [object, readonly string[]]>> = {
  Traefik: [
    { proxy, site, off: { image, labels: ['traefik.enable=false', 'traefik.x=y'] } },
    ['proxy', 'site'],
  ],
  'a proxy that the project builds': [
    {
      proxy: { image, volumes: SOCKET, ports: ['80:80'] },
      site: { image, environment: ['VIRTUAL_HOST=a'] },
    },
    ['proxy', 'site'],
  ],
  Caddy: [
    {
      proxy: { image: 'x/caddy-docker-proxy:2', volumes: SOCKET },
      site: { image, labels: ['caddy_0=a'] },
    },
    ['proxy', 'site'],
  ],
  'a socket proxy': [
    {
      door: { image, volumes: SOCKET },
      proxy: { image: 'traefik', command: ['--providers.docker.endpoint=tcp://door:2375'] },
      site,
    },
    ['door', 'proxy', 'site'],
  ],
  Ofelia: [
    {
      cron: { image: 'x/ofelia', volumes: SOCKET },
      site,
      job: { image, labels: ['ofelia.enabled=true'] },
    },
    ['cron', 'job'],
  ],
  'the swarm provider': [{ proxy: { ...proxy, command: ['--providers.swarm'] }, site }, []],
  'a global proxy': [{ proxy: { ...proxy, deploy: { mode: 'global' } }, site }, []],
};

for (const [name, [services, members]] of Object.entries(READERS)) {
  test(`[MNG62] with ${name}, exactly the services that need one node form a group`, () =>
    inCluster(async (cluster) => {
      const planned = await deployFile(cluster, { services: { ...services, db: { image } } });
      assert.deepEqual(
        await grouped(cluster),
        members.map((key) => `s_${key}`),
      );
      assert.equal(groupLines(planned).length, Math.min(1, members.length));
      assert.deepEqual(
        [...noted(planned, 'socket-one-node'), ...noted(planned, 'reader-elsewhere')],
        [],
      );
    }));
}

test('[MNG62] a reader without known services, and a site in another stack, are announced', () =>
  inCluster(async (cluster) => {
    const planned = await deployFile(cluster, {
      services: { proxy: { ...proxy, ...on('n1') }, logs: { image, volumes: SOCKET } },
    });
    assert.deepEqual(noted(planned, 'socket-one-node'), ['s_proxy', 's_logs']);
    const elsewhere = async (keys: object) =>
      noted(
        await planOf(cluster, { services: { site: { ...site, ...keys } } }, 't'),
        'reader-elsewhere',
      );
    assert.deepEqual(await elsewhere({}), ['t_site']);
    assert.deepEqual(await elsewhere(on('n1')), []);
  }));

test('[MNG62] a socket that may be on a manager gets a note', () => {
  const worker = { ...proxy, deploy: { placement: { constraints: ['node.role == worker'] } } };
  const notes = socketNotes(read({ services: { proxy, worker } }).services);
  assert.equal(notes.length, 1);
  assert.match(notes.join(), /^service s_proxy .* control the cluster/);
});

test("[MNG62] a site with several networks names the proxy's, also in a limited deploy", () =>
  inCluster(async (cluster) => {
    const services = {
      proxy: { ...proxy, networks: ['web'] },
      site: { ...site, networks: ['back', 'web'] },
    };
    const file = { services, networks: { back: {}, web: {} } };
    await deployFile(cluster, file);
    assert.equal(
      containerOf(await storedSpec(cluster, 'site')).labels['traefik.docker.network'],
      's_web',
    );
    const limited = await limitedTo(cluster, read(file), ['site']);
    assert.deepEqual(actions(plan(limited, await readState(cluster, limited))), []);
  }));

test('[MNG63] a group is printed when a service enters it, and keeps its name', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, { services: { proxy } });
    const { task } = await storedSpec(cluster, 'proxy');
    assert.deepEqual(groupLines(await deployFile(cluster, { services: { proxy, site } })), [
      's_proxy, s_site run on one node: s_proxy finds containers through the Docker socket',
    ]);
    assert.deepEqual((await storedSpec(cluster, 'proxy')).task, task);
    const file = { services: { a: site, proxy, site } };
    assert.deepEqual(actions(await deployFile(cluster, file)), ['created s_a']);
    assert.deepEqual(actions(await deployFile(cluster, file)), []);
    await deployFile(cluster, { services: { a: { image }, proxy, site: { image } } });
    assert.deepEqual(await grouped(cluster), []);
  }));

const volumes = { ram: { driver_opts: { type: 'tmpfs', device: 'tmpfs' } }, files: {} };

test('[MNG63] the services and replicas that mount a tmpfs volume form a group', () =>
  inCluster(async (cluster) => {
    const a = { image, volumes: ['ram:/ram'] };
    assert.deepEqual(groupLines(await deployFile(cluster, { services: { a }, volumes })), []);
    assert.deepEqual(await grouped(cluster), ['s_a']);
    assert.deepEqual(groupLines(await deployFile(cluster, { services: { a, b: a }, volumes })), [
      's_a, s_b run on one node: they share the tmpfs volume s_ram',
    ]);
  }));

test("[MNG63] [MNG60] services with Swarm's defaults stay as they are", () =>
  inCluster(async (cluster) => {
    const lender = { image, volumes: ['files:/files', '/cache'] };
    await deployFile(
      cluster,
      { services: { proxy, site, lender, b: { image } }, volumes },
      { isOlder: true },
    );
    const b = { image, volumes_from: ['lender'], pid: 'service:lender' };
    const planned = await deployFile(cluster, { services: { proxy, site, lender, b }, volumes });
    assert.deepEqual(actions(planned), []);
    assert.match(
      planned.warnings?.join('\n') ?? '',
      /"volumes_from" is ignored.*\n.*"pid" is ignored/,
    );
    const leaking = { lender, b: { image, network_mode: 'service:lender' } };
    assert.match(
      refusals(await planOf(cluster, { services: leaking, volumes })),
      /needs Compose's defaults/,
    );
    const added = { lender, c: { image, volumes_from: ['lender'] } };
    assert.match(
      refusals(await planOf(cluster, { services: added, volumes })),
      /an anonymous volume/,
    );
  }));

test('[MNG60] volumes_from follows chains and modes, and own mounts win', () =>
  inCluster(async (cluster) => {
    const services = {
      c: { image, volumes_from: ['container:middle:ro'], volumes: ['/srv/own:/logs'] },
      b: { image, container_name: 'middle', volumes_from: ['a:rw'] },
      a: { image, volumes: ['files:/files', '/cache', '/srv/logs:/logs:ro'], tmpfs: ['/tmp'] },
    };
    const planned = await deployFile(cluster, { services, volumes });
    const mountsOf = async (key: string): Promise<string[]> =>
      containerOf(await storedSpec(cluster, key)).mounts.map(
        ({ source, target, readonly }) => `${source}:${target}${readonly ? ':ro' : ''}`,
      );
    const [, cache = ''] = await mountsOf('a');
    assert.match(cache, /^s_a-\w{8}:\/cache$/);
    assert.deepEqual(await mountsOf('b'), ['s_files:/files', cache, '/srv/logs:/logs:ro']);
    assert.deepEqual(await mountsOf('c'), ['/srv/own:/logs', 's_files:/files:ro', `${cache}:ro`]);
    assert.deepEqual(actions(planned), ['created s_a', 'created s_b', 'created s_c']);
    assert.equal(groupLines(planned).length, 1);
    assert.deepEqual(noted(planned, 'image-volumes'), ['s_c', 's_b']);
    assert.deepEqual(actions(await deployFile(cluster, { services, volumes })), []);
  }));

const client = { image, network_mode: 'service:vpn' };

test('[MNG61] a service that joins a network has none of its own, and starts second', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, { services: { client, vpn: { image } } });
    const spec = await storedSpec(cluster, 'client');
    assert.deepEqual(spec.task.networks, []);
    assert.equal(containerOf(spec).labels['com.skein.host.network'], 'service:s_vpn');
    assert.equal(spec.annotations.labels['com.skein.depends-on.s_vpn'], 'started');
    assert.ok(spec.task.placement?.constraints.includes(JOIN_CONSTRAINT));
    assert.deepEqual(await grouped(cluster), ['s_client', 's_vpn']);
  }));

test('[MNG60] [MNG61] what cannot work is refused', () =>
  inCluster(async (cluster) => {
    for (const [keys, why] of [
      [{ network_mode: 'container:other' }, /cannot use container other/],
      [{ volumes_from: ['container:other'] }, /cannot use container other/],
      [{ volumes_from: ['vpn:z'] }, /expected SERVICE/],
      [{ pid: 'service:vnp' }, /"vnp" is not defined/],
      [{ ...client, ports: ['80:80'] }, /"ports" cannot be combined/],
      [{ ...client, hostname: 'a' }, /"hostname" cannot be combined/],
    ] as const)
      assert.throws(() => read({ services: { vpn: { image }, b: { image, ...keys } } }), why);
    for (const [vpn, b, why] of [
      [{ deploy: { replicas: 2 } }, client, /one replica/],
      [{}, { ...client, deploy: { mode: 'global' } }, /a global service/],
      [{}, { ...client, 'x-skein': { routes: ['a.test:80'] } }, /routes need/],
      [{}, { ipc: 'service:vpn' }, /ipc: shareable/],
      [{}, { volumes_from: ['vpn'] }, /gives it none/],
      [{ network_mode: 'service:b' }, client, /waits for/],
    ] as const) {
      const services = { vpn: { image, ...vpn }, b: { image, ...b } };
      assert.match(refusals(await planOf(cluster, { services })), why);
    }
  }));

test('[MNG64] constraints or data that keep a group apart refuse a namespace, and warn of a proxy', () =>
  inCluster(async (cluster) => {
    const joined = { vpn: { image, ...on('n1') }, client: { ...client, ...on('n2') } };
    assert.match(refusals(await planOf(cluster, { services: joined })), /no node meets all/);
    const served = { proxy: { ...proxy, ...on('n1') }, site: { ...site, ...on('n2') } };
    const planned = await planOf(cluster, { services: served });
    assert.match(
      planned.warnings?.join() ?? '',
      /s_proxy, s_site need one node .* no node meets all/,
    );
    assert.deepEqual(groupLines(planned), []);

    const vpn = { image, volumes: ['/srv/a:/a'] };
    const b = { image, volumes: ['/srv/b:/b'] };
    await deployFile(cluster, { services: { vpn, b } });
    const desired = read({ services: { vpn, b: { ...b, ...client } } });
    const state = await readState(cluster, desired);
    const taskNodes = new Map(state.services.map(({ id }, at) => [id, [`n${at + 1}`]]));
    assert.match(refusals(plan(desired, { ...state, taskNodes })), /their data is on n\d and n\d/);
  }));

test('[MNG66] another reader of the socket keeps its new stack on one node', () =>
  inCluster(async (cluster) => {
    const services = {
      logs: { image, volumes: SOCKET },
      db: { image },
      web: { image, scale: 2 },
      far: { image, ...on('n2') },
    };
    assert.equal(groupLines(await deployFile(cluster, { services })).length, 1);
    assert.deepEqual(await grouped(cluster), ['s_db', 's_logs']);
    assert.deepEqual(actions(await deployFile(cluster, { services })), []);
    await deployFile(cluster, {
      services: { ...services, logs: { ...services.logs, ...on('n1') } },
    });
    assert.deepEqual(await grouped(cluster), []);
  }));

test('[MNG66] a reader that is added later regroups nothing', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, { services: { db: { image } } });
    const services = { db: { image }, logs: { image, volumes: SOCKET } };
    assert.deepEqual(actions(await deployFile(cluster, { services })), ['created s_logs']);
    assert.deepEqual(actions(await deployFile(cluster, { services })), []);
  }));
