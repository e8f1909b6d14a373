import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { MountType } from '../../wire/gen/types.ts';
import { Privileges } from '../../wire/gen/types.ts';
import { containerOf } from '../../spec/edit.ts';
import type { DesiredCluster } from '../cluster-file.ts';
import { clusterName } from '../cluster-name.ts';
import { ConfigError, problemLines } from '../problems.ts';
import { one, readCompose, withFiles } from '../testing/compose.ts';
import { readComposeFiles } from './compose-file.ts';
import { fileKind } from './kind.ts';

const around = withFiles(
  {
    '.env': 'TAG=1.27\n',
    'site.conf': 'listen 80',
    'base/web.yaml':
      'services: { web: { image: nginx, volumes: ["./html:/html"], env_file: a.env } }',
    'base/a.env': 'A=from the file\n',
  },
  { LEVEL: 'debug' },
);

const read = (
  texts: readonly [string, ...string[]],
  profiles: readonly string[] = [],
): DesiredCluster => readCompose(texts, around, profiles);

test('everything of a stack has its name in front and its label, and services reach each other by short names', () => {
  const desired = read([
    `
services:
  web:
    image: nginx:$TAG
    labels: [a=1]
    deploy: { replicas: 2, labels: { b: 2 } }
    volumes: ["data:/data:ro", "own:/own", "./html:/html"]
    configs: [site]
  db: { image: postgres, networks: { back: { aliases: [sql] } } }
networks: { back: , idle: }
volumes: { data: { driver: nfs, driver_opts: { o: "rw,addr=10.0.0.1" } }, own: { name: mine, external: true } }
configs: { site: { file: site.conf } }
`,
  ]);
  const [web, db] = desired.services;
  assert.ok(web && db);
  const stack = { 'com.docker.stack.namespace': 'shop' };
  assert.deepEqual(
    desired.networks.map(({ annotations }) => annotations),
    [
      { name: 'shop_back', labels: stack, indices: [] },
      { name: 'shop_default', labels: stack, indices: [] },
    ],
  );
  assert.equal(web.annotations.name, 'shop_web');
  assert.deepEqual(web.annotations.labels, {
    b: '2',
    ...stack,
    'com.docker.stack.image': 'nginx:1.27',
  });
  assert.deepEqual(containerOf(web).labels, { a: '1', ...stack });
  assert.deepEqual(
    web.task.networks.map(({ target, aliases }) => [target, aliases]),
    [['shop_default', ['web']]],
  );
  assert.deepEqual(
    db.task.networks.map(({ target, aliases }) => [target, aliases]),
    [['shop_back', ['sql', 'db']]],
  );
  const [data, own, html] = containerOf(web).mounts;
  assert.equal(data?.source, 'shop_data');
  assert.equal(data.readonly, true);
  assert.deepEqual(data.volumeOptions?.labels, stack);
  assert.deepEqual(data.volumeOptions.driverConfig, {
    name: 'nfs',
    options: { o: 'rw,addr=10.0.0.1' },
  });
  assert.deepEqual([own?.source, own?.volumeOptions?.labels], ['mine', {}]);
  assert.deepEqual([html?.type, html?.source], [MountType.BIND, '/srv/shop/html']);
  assert.equal(containerOf(web).configs[0]?.configName, 'shop_site');
});

test('the later file goes over the earlier: keys merge, lists grow, a port or mount is there once', () => {
  const spec = one(
    read([
      `services: { web: { image: nginx, command: [a, b], environment: [A=1, B=1], ports: ["80:80"], volumes: ["x:/data"] } }
volumes: { x: , y: }`,
      `services: { web: { command: [c], environment: { B: 2, LEVEL: }, ports: ["80:80", "81:81"], volumes: ["y:/data"] } }`,
    ]),
  );
  const container = containerOf(spec);
  assert.deepEqual(container.args, ['c']);
  assert.deepEqual(container.env, ['A=1', 'B=2', 'LEVEL=debug']);
  assert.deepEqual(
    spec.endpoint?.ports.map(({ publishedPort }) => publishedPort),
    [80, 81],
  );
  assert.deepEqual(
    container.mounts.map(({ source }) => source),
    ['shop_y'],
  );
});

test('extends and include bring other files, whose paths count from their own folders', () => {
  const extended = one(
    read(['services: { shop: { extends: { file: base/web.yaml, service: web }, hostname: a } }']),
  );
  const included = one(read(['include: [base/web.yaml]\nservices: {}']));
  for (const spec of [extended, included]) {
    const { image, mounts, env } = containerOf(spec);
    assert.deepEqual(
      [image, mounts[0]?.source, env],
      ['nginx:latest', '/srv/shop/base/html', ['A=from the file']],
    );
  }
});

test('services of a profile stay out until somebody asks for it', () => {
  const text = 'services: { a: { image: a }, b: { image: b, profiles: [debug] } }';
  assert.equal(read([text]).services.length, 1);
  assert.equal(read([text], ['debug']).services.length, 2);
});

test('what has no effect is told with its place; what is wrong is an error', () => {
  const { notes } = read(['services:\n  a:\n    image: a$NOPE\n    uts: host\n']);
  const lines = problemLines(notes);
  assert.match(lines[0] ?? '', /^\/srv\/shop\/1.yaml:3:12: the variable NOPE is not set/);
  assert.match(lines[1] ?? '', /^\/srv\/shop\/1.yaml:4:5: "uts" is ignored; use hostname/);
  for (const [text, problem] of [
    ['services: { a: { image: a, imagee: b } }', /unknown key "imagee"; did you mean "image"\?/],
    [
      'services: { a: { image: a, volumes: ["x:/x"] } }',
      /"x" is not defined under the top-level volumes/,
    ],
    ['services: { a: { build: . } }', /"image" is missing; build the image and push it/],
    ['services: { a: { extends: a } }', /extends itself/],
  ] as const) {
    assert.throws(
      () => read([text]),
      (error) => error instanceof ConfigError && problem.test(error.message),
      text,
    );
  }
});

test('no key of volumes, networks and mounts falls silently', () => {
  const service = 'services: { a: { image: a, networks: [n], volumes: [v:/v] } }';
  const whole = (volume: string, network = ''): string =>
    `${service}\nvolumes: { v: ${volume} }\nnetworks: { n: ${network} }`;
  for (const [text, note] of [
    [
      whole('{ external: true, driver: nfs }'),
      /"driver" is ignored; external objects are not modified/,
    ],
    [whole('{ x-cluster-spec: {} }'), /"x-cluster-spec" is ignored/],
    [
      whole('', '{ driver: bridge, driver_opts: { com.docker.network.bridge.name: br0 } }'),
      /^[^\n]*"driver_opts" is ignored; the network is an overlay, not a bridge$/,
    ],
    [whole('', '{ ipam: { driver: dhcp } }'), /"ipam.driver" is ignored/],
    [whole('', '{ ipam: { options: { a: b } } }'), /"ipam.options" is ignored/],
    [
      whole('', '{ ipam: { config: [{ aux_addresses: { a: b } }] } }'),
      /"aux_addresses" is ignored/,
    ],
    [
      'services: { a: { image: a, tmpfs: "/run:size=1m,rbind,uid=app" } }',
      /"rbind" is ignored[^]*"uid=app" is ignored/,
    ],
    [
      'services: { a: { image: a, volumes: [{ type: tmpfs, target: /a, tmpfs: { uid: 5 } }] } }',
      /"tmpfs\.uid" is ignored; a tmpfs supports only size and mode/,
    ],
  ] as const) {
    assert.match(problemLines(read([text]).notes).join('\n'), note, text);
  }
  for (const [text, problem] of [
    [whole('{ drivr: nfs }'), /:2:17: unknown key "drivr"; did you mean "driver"\?/],
    [whole('nfs'), /:2:15: expected driver, driver_opts/],
    [
      'services: { a: { image: a } }\nvolumes: [v]',
      /:2:10: expected a mapping; use "NAME:" for each volume/,
    ],
    [whole('', '{ ipam: { confg: [] } }'), /unknown key "confg"; did you mean "config"\?/],
    [whole('', '{ ipam: { config: { subnet: 10.1.0.0/16 } } }'), /expected a list/],
    [whole('', '{ ipam: { config: [{ subnt: 10.1.0.0/16 }] } }'), /did you mean "subnet"\?/],
    ['services: { a: { image: a } }\nnetworks: { idle: { drivr: a } }', /unknown key "drivr"/],
  ] as const) {
    assert.throws(
      () => read([text]),
      (error) => error instanceof ConfigError && problem.test(error.message),
      text,
    );
  }
  const quiet =
    'services: { a: { image: a, tmpfs: ["/run:rw,noexec,size=1m,mode=1777", "/b:ro"] } }';
  const spec = read([quiet]);
  assert.deepEqual(spec.notes, []);
  assert.deepEqual(
    containerOf(one(spec)).mounts.map(({ target, readonly }) => [target, readonly]),
    [
      ['/run', false],
      ['/b', true],
    ],
  );
});

test('what the programs of a service may do, and as whom, is in its spec', () => {
  const files = { 'chrome.json': '{ "defaultAction": "SCMP_ACT_ALLOW" }', 'bad.json': '{' };
  const reading = (keys: string, more = ''): DesiredCluster =>
    readCompose([`services: { a: { image: a, ${keys} } }\n${more}`], withFiles(files));
  const options =
    'no-new-privileges, "seccomp=./chrome.json", "apparmor:unconfined", "label:type:svirt_t", "label:user:u"';
  const { privileges } = containerOf(one(reading(`security_opt: [${options}]`)));
  assert.deepEqual(
    privileges,
    Privileges.create({
      noNewPrivileges: true,
      seccomp: { mode: 2, profile: Buffer.from(files['chrome.json']) },
      apparmor: { mode: 1 },
      selinuxContext: { type: 'svirt_t', user: 'u' },
    }),
  );
  const spec = one(
    reading('credential_spec: { config: gmsa }', 'configs: { gmsa: { content: "{}" } }'),
  );
  const container = containerOf(spec);
  assert.deepEqual(container.privileges?.credentialSpec?.source, {
    case: 'config',
    value: 'shop_gmsa',
  });
  assert.deepEqual(
    container.configs.map(({ configName, target }) => [configName, target?.case]),
    [['shop_gmsa', 'runtime']],
  );
  const lost = reading('security_opt: ["systempaths=unconfined"]').notes;
  assert.match(problemLines(lost).join(), /"security_opt" is ignored; set it in the Docker Engine/);
  for (const [keys, problem] of [
    ['security_opt: ["seccomp:bad.json"]', /bad.json is not a seccomp profile/],
    ['security_opt: ["seccomp:none.json"]', /cannot read "none.json"/],
    ['security_opt: ["no-new-privileges:yes"]', /expected true or false/],
    ['credential_spec: { file: a, registry: b }', /set exactly one of config, file and registry/],
    ['credential_spec: { config: gmsa }', /"gmsa" is not defined under the top-level configs/],
  ] as const) {
    assert.throws(() => reading(keys), problem, keys);
  }
});

test('links give names, label files labels, and limits of swap go with those of memory', () => {
  const texts = `
services:
  web: { image: a, links: [db, "db:mysql"], label_file: ./web.labels, labels: { a: "2" }, networks: [back] }
  db: { image: b, networks: [back], mem_limit: 1g, memswap_limit: 3g, mem_swappiness: 0 }
networks: { back: }`;
  const { services, notes } = readCompose([texts], withFiles({ 'web.labels': 'a=1\nb="x y"\n' }));
  const [web, db] = services;
  assert.ok(web && db);
  assert.deepEqual(notes, []);
  assert.deepEqual(db.task.networks[0]?.aliases, ['db', 'mysql']);
  const { 'com.docker.stack.namespace': _, ...labels } = containerOf(web).labels;
  assert.deepEqual(labels, { a: '2', b: 'x y' });
  const { swapBytes, memorySwappiness } = db.task.resources ?? {};
  assert.deepEqual([swapBytes, memorySwappiness], [{ value: 2 ** 31 }, { value: 0 }]);
  for (const keys of ['memswap_limit: 1g', 'mem_limit: 2g, memswap_limit: 1g']) {
    const text = `services: { a: { image: a, ${keys} } }`;
    assert.throws(() => read([text]), /requires a memory limit, and must not be less than it/);
  }
  const reported = read([
    'services: { a: { image: a, links: [nobody], pull_policy: daily } }',
  ]).notes;
  assert.match(
    problemLines(reported).join('\n'),
    /use always, missing or never[^]*"nobody" is not defined/,
  );
});

const kindOf = (text: string, path = '/srv/shop/x.yaml'): string =>
  fileKind({ path, bytes: Buffer.from(text) }) ?? 'either';

test('a file is a Compose file unless it says what only cluster files say', () => {
  for (const [text, kind] of [
    ['services: { a: { image: a, replicas: 2 } }', 'cluster'],
    ['services: { a: { image: a, restart: { condition: any } } }', 'cluster'],
    ['workers: 2\nservices: { a: { image: a } }', 'cluster'],
    ['version: "3.8"\nservices: { a: { image: a } }', 'compose'],
    ['services: { a: { image: a, deploy: { replicas: 2 } } }', 'compose'],
    ['services: { a: { image: a, restart: always } }', 'compose'],
    ['services: { a: { image: a, labels: { b: c }, ports: ["80:80"] } }', 'either'],
  ] as const) {
    assert.equal(kindOf(text), kind, text);
    assert.equal(kindOf(text, 'cluster.yaml'), kind === 'either' ? 'cluster' : kind, text);
  }
});

const inMyShop = (text: string): Parameters<typeof clusterName>[0] => ({
  path: '/srv/My shop!/x.yaml',
  bytes: Buffer.from(text),
});

test('a stack is called as the environment says, as its file says, or as its folder', () => {
  assert.equal(clusterName(inMyShop('services:'), around, 'compose'), 'myshop');
  assert.equal(clusterName(inMyShop('name: a${NO:-b}'), around, 'compose'), 'ab');
  const named = withFiles({}, { COMPOSE_PROJECT_NAME: 'other' });
  assert.equal(clusterName(inMyShop('name: a'), named, 'compose'), 'other');
});

test('examples/hello.yaml is read without notes', () => {
  const path = 'examples/hello.yaml';
  const sources = [{ path, bytes: readFileSync(path) }] as const;
  const desired = readComposeFiles(sources, around, { profiles: [] });
  assert.deepEqual([desired.name, desired.workers.length, desired.notes], ['hello', 2, []]);
  assert.deepEqual(one(desired).mode, { case: 'replicated', value: { replicas: 3n } });
});
