import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf } from '../../../spec/edit.ts';
import type { DesiredCluster } from '../../cluster-file.ts';
import { problemLines } from '../../problems.ts';
import { one, readCompose, withFiles } from '../../testing/compose.ts';

type Service = DesiredCluster['services'][number];

/** The service of two files that each say something of it. */
const merged = (base: string, over: string): Service =>
  one(
    readCompose(
      [`services: { a: { image: a, ${base} } }`, `services: { a: { ${over} } }`],
      withFiles({}, { SET: 'here' }),
    ),
  );

const ports = ({ endpoint }: Service): unknown =>
  endpoint?.ports.map(({ publishedPort, targetPort, protocol }) => [
    publishedPort,
    targetPort,
    protocol,
  ]);

const mergedContainer = (base: string, over: string): ReturnType<typeof containerOf> =>
  containerOf(merged(base, over));

test('a later file goes over an earlier one as the specification says', () => {
  for (const [name, came, right] of [
    ['texts are replaced', mergedContainer('user: a', 'user: b').user, 'b'],
    ['nothing changes nothing', mergedContainer('user: a', 'user: ').user, 'a'],
    ['command', mergedContainer('command: [a, b]', 'command: c').args, ['c']],
    ['entrypoint', mergedContainer('entrypoint: [a, b]', 'entrypoint: [c]').command, ['c']],
    [
      'healthcheck.test',
      mergedContainer(
        'healthcheck: { test: [CMD, a], retries: 2 }',
        'healthcheck: { test: [CMD, b] }',
      ).healthcheck?.test.concat(
        String(
          mergedContainer(
            'healthcheck: { test: [CMD, a], retries: 2 }',
            'healthcheck: { test: [CMD, b] }',
          ).healthcheck?.retries,
        ),
      ),
      ['CMD', 'b', '2'],
    ],
    [
      'environment, in both forms',
      mergedContainer('environment: [A=1, B=1, SET=x]', 'environment: { B: 2, SET: }').env,
      ['A=1', 'B=2', 'SET=here'],
    ],
    [
      'lists grow',
      mergedContainer('cap_add: [NET_ADMIN]', 'cap_add: [SYS_TIME]').capabilityAdd,
      ['CAP_NET_ADMIN', 'CAP_SYS_TIME'],
    ],
    [
      'a list and a text',
      mergedContainer('dns: 8.8.8.8', 'dns: [1.1.1.1]').dnsConfig?.nameservers,
      ['8.8.8.8', '1.1.1.1'],
    ],
    [
      'one mount a target',
      mergedContainer(
        'volumes: ["/a:/data", "/b:/b"]',
        'volumes: [{ type: bind, source: /c, target: /data }]',
      ).mounts.map(({ source, target }) => `${source}:${target}`),
      ['/c:/data', '/b:/b'],
    ],
    [
      'one ulimit a name',
      mergedContainer(
        'ulimits: { nofile: 5 }',
        'ulimits: { nofile: { soft: 1, hard: 2 } }',
      ).ulimits.map(({ soft, hard }) => [soft, hard]),
      [[1, 2]],
    ],
    [
      'one port an address, target, published port and protocol',
      ports(
        merged('ports: ["80:80", "53:53/udp"]', 'ports: [{ target: 80, published: 80 }, "53:53"]'),
      ),
      [
        [53, 53, 1],
        [53, 53, 0],
        [80, 80, 0],
      ],
    ],
    [
      'options of another log driver',
      merged(
        'logging: { driver: json-file, options: { max-size: 1m } }',
        'logging: { driver: syslog }',
      ).task.logDriver,
      { name: 'syslog', options: {} },
    ],
  ] as const) {
    assert.deepEqual(came, right, name);
  }
});

test('secrets, configs and address ranges are one where they meet', () => {
  const desired = readCompose(
    [
      `
services: { a: { image: a, secrets: [x, y], configs: [{ source: p, target: /etc/p }], networks: [n] } }
networks: { n: { ipam: { config: [{ subnet: 10.1.0.0/16 }] } } }
secrets: { x: { content: x }, y: { content: y } }
configs: { p: { content: p }, q: { content: q } }
`,
      `
services: { a: { secrets: [{ source: y, target: x }], configs: [{ source: q, target: /etc/p }] } }
networks: { n: { ipam: { config: [{ subnet: 10.1.0.0/16, gateway: 10.1.0.9 }] } } }
`,
    ],
    withFiles({}),
  );
  const { secrets, configs } = containerOf(one(desired));
  assert.deepEqual(
    secrets.map(({ secretName, target }) => [secretName, target?.value.name]),
    [
      ['shop_y', 'x'],
      ['shop_y', 'y'],
    ],
  );
  assert.deepEqual(
    configs.map(({ configName }) => configName),
    ['shop_q'],
  );
  assert.deepEqual(
    desired.networks[0]?.ipam?.configs.map(({ subnet, gateway }) => [subnet, gateway]),
    [['10.1.0.0/16', '10.1.0.9']],
  );
});

test('!reset takes out and !override replaces what an earlier file or an extended service has', () => {
  const spec = merged(
    'ports: ["80:80"], environment: { A: 1, B: 2 }, user: me, cap_add: [NET_ADMIN], labels: [a=b]',
    'ports: !override ["81:81"], environment: { A: !reset null }, user: !reset "", cap_add: !reset [], labels: !override { c: d }',
  );
  const { env, user, capabilityAdd, labels } = containerOf(spec);
  assert.deepEqual(ports(spec), [[81, 81, 0]]);
  assert.deepEqual([env, user, capabilityAdd], [['B=2'], '', []]);
  assert.deepEqual(labels, { c: 'd', 'com.docker.stack.namespace': 'shop' });
  const around = withFiles({
    'base.yaml': 'services: { b: { image: b, ports: ["80:80"], tty: true } }',
  });
  const extended = readCompose(
    [
      'services: { a: { extends: { file: base.yaml, service: b }, ports: !reset , tty: !override false } }',
    ],
    around,
  );
  assert.deepEqual([ports(one(extended)), containerOf(one(extended)).tty], [[], false]);
  assert.throws(
    () => readCompose(['services: { a: { image: a, environment: { A: !hunter2 } } }'], around),
    /YAML reads !hunter2 as a tag/,
  );
  assert.throws(
    () => readCompose(['services: { a: { image: a, command: [!reset x] } }'], around),
    /YAML reads !reset as a tag/,
  );
});

const INCLUDED = {
  '.env': 'TAG=1\nUP=above\n',
  'db/compose.yaml': `
name: other
services: { db: { image: "postgres:\${TAG}-\${OWN}", volumes: ["./data:/data"], networks: [back] } }
networks: { back: }
`,
  'db/.env': 'TAG=2\nOWN=own-$UP\n',
  'db/more.yaml': 'services: { db: { hostname: "${OWN}" } }',
  'other.env': 'OWN=other\n',
};

const included = (include: string): ReturnType<typeof containerOf> => {
  const desired = readCompose([`include: [${include}]\nservices:`], withFiles(INCLUDED));
  assert.deepEqual(desired.notes, []);
  return containerOf(one(desired));
};

test('an included file has paths, variables and further files of its own', () => {
  for (const [include, image, source, hostname] of [
    ['db/compose.yaml', 'postgres:1-own-above', '/srv/shop/db/data', ''],
    [
      '{ path: [db/compose.yaml, db/more.yaml], project_directory: ., env_file: other.env }',
      'postgres:1-other',
      '/srv/shop/data',
      'other',
    ],
  ] as const) {
    const container = included(include);
    assert.deepEqual(
      [container.image, container.mounts[0]?.source, container.hostname],
      [image, source, hostname],
    );
  }
  assert.throws(
    () => included('{ path: db/compose.yaml, env_file: no.env }'),
    /cannot read "no.env"/,
  );
  assert.throws(
    () => included('{ path: db/compose.yaml, env: a }'),
    /unknown key "env"; valid keys/,
  );
});

test('the including file and further files change what an included file declares', () => {
  const include = 'include: [db/compose.yaml]\n';
  const around = withFiles(INCLUDED);
  const own = containerOf(
    one(readCompose([`${include}services: { db: { image: mysql } }`], around)),
  );
  assert.deepEqual([own.image, own.mounts[0]?.source], ['mysql:latest', '/srv/shop/db/data']);
  const same = readCompose([`${include}services:\nnetworks: { back: }`], around);
  assert.equal(same.networks.length, 1);
  const changed = readCompose(
    [`${include}services:`, 'services: { db: { image: mysql } }'],
    around,
  );
  assert.equal(containerOf(one(changed)).image, 'mysql:latest');
  assert.deepEqual(problemLines(changed.notes), []);
});

test('files of variables may be missing where the file says so, and may be taken as they stand', () => {
  const around = withFiles({ 'a.env': 'A="one two" # note\n', 'raw.env': '# note\nB="x" # y\n' });
  const container = containerOf(
    one(
      readCompose(
        [
          'services: { a: { image: a, env_file: [a.env, { path: no.env, required: false }, { path: raw.env, format: raw }] } }',
        ],
        around,
      ),
    ),
  );
  assert.deepEqual(container.env, ['A=one two', 'B="x" # y']);
  assert.throws(
    () => readCompose(['services: { a: { image: a, env_file: [{ path: no.env }] } }'], around),
    /cannot read "no.env"/,
  );
});

const selfish = (b: string): string =>
  `services: { a: { extends: { file: 1.yaml, service: b } }, b: { image: b, ${b} } }`;

test('a service may extend one of the same file by its name; a circle is an error', () => {
  const around = withFiles({ '1.yaml': selfish(''), '2.yaml': 'include: [2.yaml, 2.yaml]' });
  const desired = readCompose([selfish('')], around);
  assert.deepEqual(
    desired.services.map((spec) => containerOf(spec).image),
    ['b:latest', 'b:latest'],
  );
  const circle = selfish('extends: { file: 1.yaml, service: a }');
  assert.throws(() => readCompose([circle], withFiles({ '1.yaml': circle })), /extends itself/);
  assert.throws(
    () => readCompose(['include: [2.yaml]\nservices:'], around),
    /2.yaml includes itself/,
  );
});
