import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { containerOf } from '../spec/edit.ts';
import { readClusterFile } from './cluster-file.ts';
import { clusterName } from './cluster-name.ts';
import { problemLines } from './problems.ts';
import { CLUSTER, SERVICE } from './schema.ts';
import { around, PATH, problemsOf, read } from './testing/file-context.ts';

test('every key of a service does what the flag of its meaning does', () => {
  const { services, secrets, configs, networks } = read(`
networks: { front: {}, back: { driver: bridge, internal: true } }
secrets: { key: { file: key.txt }, token: { environment: TOKEN } }
configs: { site: { content: hi } }
services:
  web:
    image: nginx:1.27
    entrypoint: /run.sh
    command: nginx -g 'daemon off;'
    replicas: 3
    environment: [A=1, B=two]
    env_file: vars.env
    labels: { team: x }
    ports: ["8080:80", 9090, { target: 53, published: 53, protocol: udp, mode: host }]
    networks: { front: { aliases: [www] }, back: }
    secrets: [key, { source: token, target: /t, mode: "0400" }]
    configs: [{ source: site, target: /site }]
    volumes: ["data:/data:ro", "./web:/web", { type: tmpfs, target: /tmp, size: 1m }]
    constraints: [node.role == worker]
    spread: node.labels.zone
    max_replicas_per_node: 2
    resources:
      limits: { cpus: 0.5, memory: 64m, pids: 10 }
      reservations: { cpus: "0.25", memory: 32m, generic: { gpu: 1 } }
    restart: { condition: on-failure, delay: 2s, max_attempts: 3, window: 1m }
    update: { parallelism: 2, order: start-first, failure_action: rollback, max_failure_ratio: 0.5 }
    healthcheck: { test: [CMD, "true"], interval: 5s, retries: 3 }
    logging: { driver: json-file, options: { max-size: 10m } }
    stop_grace_period: 1m30s
    cap_add: [net_admin]
    ulimits: { nofile: { soft: 10, hard: 20 }, core: 0 }
    sysctls: { net.core.somaxconn: 1024 }
    dns: 8.8.8.8
    extra_hosts: ["db:10.0.0.5"]
    init: true
`);
  const [spec] = services;
  assert.ok(spec);
  const container = containerOf(spec);
  assert.deepEqual(container.command, ['/run.sh']);
  assert.deepEqual(container.args, ['nginx', '-g', 'daemon off;']);
  assert.deepEqual(container.env, ['A=1', 'B=two', 'C=from here']);
  assert.deepEqual(
    spec.endpoint?.ports.map((p) => [p.publishedPort, p.targetPort, p.protocol, p.publishMode]),
    [
      [8080, 80, 0, 0],
      [0, 9090, 0, 0],
      [53, 53, 1, 1],
    ],
  );
  assert.deepEqual(
    spec.task.networks.map(({ target, aliases }) => [target, aliases]),
    [
      ['front', ['www']],
      ['back', []],
    ],
  );
  assert.deepEqual(
    container.secrets.map((s) => s.target?.value),
    [
      { name: 'key', uid: '0', gid: '0', mode: 0o444 },
      { name: '/t', uid: '0', gid: '0', mode: 0o400 },
    ],
  );
  assert.deepEqual(
    container.mounts.map(({ type, source, target, readonly }) => [type, source, target, readonly]),
    [
      [1, 'data', '/data', true],
      [0, '/etc/skein/web', '/web', false],
      [2, '', '/tmp', false],
    ],
  );
  assert.deepEqual(spec.task.placement?.constraints, ['node.role == worker']);
  assert.equal(spec.task.placement?.maxReplicas, 2);
  assert.equal(spec.task.resources?.limits?.nanoCpus, 5e8);
  assert.equal(spec.task.resources?.reservations?.memoryBytes, 33_554_432);
  assert.equal(container.pidsLimit, 10);
  assert.deepEqual(spec.task.restart, {
    condition: 1,
    delay: { seconds: 2, nanos: 0 },
    maxAttempts: 3,
    window: { seconds: 60, nanos: 0 },
  });
  assert.deepEqual(
    [spec.update?.parallelism, spec.update?.order, spec.update?.failureAction],
    [2, 1, 2],
  );
  assert.deepEqual(container.healthcheck?.test, ['CMD', 'true']);
  assert.deepEqual(container.capabilityAdd, ['CAP_NET_ADMIN']);
  assert.equal(container.init?.value, true);
  assert.deepEqual(
    secrets.map(({ data }) => Buffer.from(data).toString()),
    ['sesame', 'from here'],
  );
  assert.equal(Buffer.from(configs[0]?.data ?? []).toString(), 'hi');
  assert.deepEqual(
    networks.map((n) => [n.annotations.name, n.driverConfig?.name, n.internal]),
    [
      ['front', 'overlay', false],
      ['back', 'bridge', true],
    ],
  );
});

test('a restart condition is always written down', () => {
  const { services } = read('services: { a: { image: x }, b: { image: x, mode: replicated-job } }');
  assert.deepEqual(
    services.map(({ task }) => task.restart?.condition),
    [2, 1],
  );
});

const workersOf = (text: string): readonly string[] =>
  read(`${text}\nservices: {}`).workers.map(({ name, executor }) => `${name} ${executor}`);

const nameOf = (text: string, path: string): string =>
  clusterName({ path, bytes: Buffer.from(text) }, around, 'cluster');

test('workers is a number, a count with settings or a list, and is one worker by default', () => {
  assert.deepEqual(workersOf(''), ['worker-1 undefined']);
  assert.deepEqual(workersOf('workers: 2'), ['worker-1 undefined', 'worker-2 undefined']);
  assert.deepEqual(workersOf('workers: { count: 1, executor: process }'), ['worker-1 process']);
  assert.deepEqual(workersOf('workers: [{ name: big, executor: simulated }, {}]'), [
    'big simulated',
    'worker-2 undefined',
  ]);
  const [big] = read(
    'workers: [{ resources: { cpus: 0.5, memory: 1g, generic: { gpu: [a, b], ssd: 2 } }, engine_labels: { disk: ssd } }]\nservices: {}',
  ).workers;
  assert.deepEqual(
    [big?.cpus, big?.memory, big?.generic, big?.engineLabels],
    ['0.5', '1g', 'gpu=a,gpu=b,ssd=2', { disk: 'ssd' }],
  );
  assert.match(
    problemsOf('workers: { count: 1, resources: { memory: much } }'),
    /1:35: "much" is not a size/,
  );
  assert.equal(read('services: {}').name, 'demo');
  assert.equal(nameOf('name: x', 'a/b.yaml'), 'x');
  assert.equal(nameOf(': :', 'a/Some File.yml'), 'some-file');
});

/** Each would be another value if YAML read it as a number, a date or a flag. */
const WRITTEN = [
  ['0123456', '1.10', '1234e56', '012', '0x1F', '0o17', '1085226389215858718'],
  ['2024-01-01', '22:22', '1_000', 'true', 'False', 'no', '.5', '+1', '.inf', '-0', '1.0'],
].flat();

const fileWith = (value: string): string => `
name: demo
workers: { count: 1, labels: { a: ${value} }, engine_labels: [b=${value}] }
networks: { front: { driver_opts: { a: ${value} }, labels: { a: ${value} } } }
secrets: { key: { content: ${value}, labels: { ${value}: ${value} } } }
configs: { site: { content: ${value} } }
services:
  web:
    image: nginx
    entrypoint: [${value}]
    command: [sleep, ${value}]
    environment: { A: ${value}, B${value}: x }
    labels: { a: ${value} }
    container_labels: { a: ${value} }
    networks: { front: { aliases: [${value}] } }
    constraints: [node.labels.rack == ${value}]
    hostname: ${value}
    user: ${value}
    logging: { driver: json-file, options: { tag: ${value} } }
    healthcheck: { test: [CMD, ${value}] }
    sysctls: { a.b: ${value} }
`;

test('an unquoted value keeps its spelling wherever a cluster file expects text', () => {
  for (const value of WRITTEN) {
    const { workers, networks, secrets, configs, services } = read(fileWith(value));
    const [spec] = services;
    assert.ok(spec);
    const container = containerOf(spec);
    const texts = [
      workers[0]?.labels['a'],
      workers[0]?.engineLabels['b'],
      networks[0]?.driverConfig?.options['a'],
      networks[0]?.annotations.labels['a'],
      Buffer.from(secrets[0]?.data ?? []).toString(),
      secrets[0]?.labels[value],
      Buffer.from(configs[0]?.data ?? []).toString(),
      container.command[0],
      container.args[1],
      container.env[0]?.slice('A='.length),
      container.env[1]?.slice('B'.length, -'=x'.length),
      spec.annotations.labels['a'],
      container.labels['a'],
      spec.task.networks[0]?.aliases[0],
      spec.task.placement?.constraints[0]?.slice('node.labels.rack == '.length),
      container.hostname,
      container.user,
      spec.task.logDriver?.options['tag'],
      container.healthcheck?.test[1],
      container.sysctls['a.b'],
    ];
    assert.deepEqual(
      texts,
      texts.map(() => value),
    );
  }
});

test('names are free: what JavaScript keeps for itself is a name too', () => {
  const { services, secrets } = read(
    'secrets: { constructor: { content: a } }\nservices: { prototype: { image: a, environment: { __proto__: b } } }',
  );
  assert.deepEqual([secrets[0]?.name, services[0]?.annotations.name], ['constructor', 'prototype']);
  assert.deepEqual(services[0] && containerOf(services[0]).env, ['__proto__=b']);
});

test("a number is accepted in each of YAML's notations, with or without quotes", () => {
  for (const three of ['3', '"3"', '3.0', '03', '+3', '0x3', '0o3', '3e0']) {
    const { services, workers } = read(
      `workers: ${three}\nservices: { a: { image: x, replicas: ${three} } }`,
    );
    assert.equal(workers.length, 3, three);
    assert.deepEqual(services[0]?.mode, { case: 'replicated', value: { replicas: 3n } }, three);
  }
});

test('however a file was saved, it says the same', () => {
  const text = `
name: demo
x-more: { of: [no, interest] }
configs: { site: { content: "a\\nb" } }
services:
  web:
    image: a
    x-owner: \${NOBODY}
    volumes: ["./Müller & Söhne:/data"]
    command:
      - sh
      - |
        one
          two
`;
  const desired = read(text);
  for (const bytes of [Buffer.from(`\ufeff${text}`), Buffer.from(text.replaceAll('\n', '\r\n'))]) {
    assert.deepEqual(readClusterFile(bytes, PATH, around), desired);
  }
});

test('a cluster file accepts values with or without quotes, and empty sections', () => {
  const { services, workers } = read(`
workers: "2"
networks:
secrets: { key: { content: a } }
services:
  web:
    image: a
    environment:
    ports: [{ target: "80", published: "8080" }, 8081:81]
    command: [sleep, 3600]
    secrets: [{ source: key, mode: 0440 }, { source: key, target: /b, mode: "0440" }]
    ulimits: { nofile: "65535", nproc: { soft: "1", hard: 2 } }
    tty: "true"
    constraints:
      # - node.role == worker
`);
  assert.equal(workers.length, 2);
  const [spec] = services;
  assert.ok(spec);
  const container = containerOf(spec);
  assert.deepEqual([container.env, container.args, container.tty], [[], ['sleep', '3600'], true]);
  assert.ok(container.secrets.every(({ target }) => target?.value.mode === 0o440));
  assert.deepEqual(
    container.ulimits.map(({ name, soft, hard }) => [name, soft, hard]),
    [
      ['nofile', 65_535, 65_535],
      ['nproc', 1, 2],
    ],
  );
  assert.deepEqual(
    spec.endpoint?.ports.map((port) => [port.publishedPort, port.targetPort]),
    [
      [8080, 80],
      [8081, 81],
    ],
  );
});

test("paths resolve from the file's directory or the home directory, and a volume's name is no path", () => {
  const { services, secrets } = read(`
secrets: { key: { file: ./key.txt } }
services:
  web:
    image: a
    volumes:
      - ~/data:/a
      - ./my web:/b
      - ../x=y:/c
      - /abs:/d
      - data:/e
      - { source: ~/long, target: /f }
      - { type: bind, source: sub/folder, target: /g }
`);
  assert.equal(secrets.length, 1);
  assert.deepEqual(
    services[0] && containerOf(services[0]).mounts.map(({ type, source }) => [type, source]),
    [
      [0, '/home/me/data'],
      [0, '/etc/skein/my web'],
      [0, '/etc/x=y'],
      [0, '/abs'],
      [1, 'data'],
      [0, '/home/me/long'],
      [0, '/etc/skein/sub/folder'],
    ],
  );
});

test('variables come from the environment and from .env beside the file', () => {
  const { name, services, secrets, configs, notes } = read(`
name: \${NAME:-demo}
x-common: &common
  image: nginx:\${TAG}
  environment: { A: "\${TOKEN}", TOKEN: , TAG: , NO: , PW: pa$word, D: $TOKEN, B: "$\${TOKEN}" }
secrets: { key: { content: "\${TOKEN}" }, tag: { environment: TAG } }
configs:
  site: { content: "tag=\${TAG} $uri" }
  spring: { content: "tag=\${TAG} port=\${server.port}" }
  run.sh: { content: "#!/bin/sh\\necho \${HOME}" }
services:
  web:
    <<: *common
    replicas: \${REPLICAS:-2}
    volumes: ["\${HOME}/d:/d"]
    command: [--tag, "\${TAG}"]
  shell:
    <<: *common
    command: [sh, -ec, "echo \${TAG} $TAG $$ $(date)"]
    healthcheck: { test: "curl \${URL}" }
  both:
    <<: *common
    entrypoint: /bin/bash -c
    command: ["echo \${TAG}", "\${TAG}"]
`);
  assert.deepEqual(
    problemLines(notes).map((line) => line.replace('/etc/skein/demo.yaml:', '')),
    [
      '5:71: $TOKEN is not interpolated; use ${TOKEN} for the variable',
      '9:22: variables in this config are not interpolated: "${" does not begin a valid variable; use ${NAME}, or $${ for the literal text',
    ],
  );
  const [web, shell, both] = services.map(containerOf);
  assert.equal(name, 'demo');
  assert.equal(web?.image, 'nginx:1.10');
  assert.deepEqual(web?.env, [
    'A=from here',
    'TOKEN=from here',
    'TAG=1.10',
    'PW=pa$word',
    'D=$TOKEN',
    'B=${TOKEN}',
  ]);
  assert.deepEqual(services[0]?.mode, { case: 'replicated', value: { replicas: 2n } });
  assert.equal(web?.mounts[0]?.source, '/home/me/d');
  assert.deepEqual(web?.args, ['--tag', '1.10']);
  assert.deepEqual(shell?.args, ['sh', '-ec', 'echo ${TAG} $TAG $$ $(date)']);
  assert.deepEqual(shell?.healthcheck?.test, ['CMD-SHELL', 'curl ${URL}']);
  assert.deepEqual(both?.args, ['echo ${TAG}', '1.10']);
  assert.deepEqual(
    [...secrets, ...configs].map(({ data }) => Buffer.from(data).toString()),
    [
      'from here',
      '1.10',
      'tag=1.10 $uri',
      'tag=${TAG} port=${server.port}',
      '#!/bin/sh\necho ${HOME}',
    ],
  );
  assert.equal(nameOf('name: ${TAG:-x}-${NO:-y}', PATH), '1.10-y');
});

test('the reference names every key that there is', () => {
  const words = new Set(
    [...readFileSync('docs/reference/cluster-file.md', 'utf8').matchAll(/`([a-z_]+)`/g)].map(
      (m) => m[1] ?? '',
    ),
  );
  const keys = [...Object.keys(CLUSTER.parts), ...Object.keys(SERVICE.parts)];
  assert.deepEqual(
    keys.filter((key) => !words.has(key)),
    [],
  );
});

const labelsOf = (text: string): readonly Readonly<Record<string, string>>[] =>
  read(text).services.map(({ annotations }) => annotations.labels);

test('depends_on is read in both of Compose’s forms', () => {
  const label = 'com.skein.depends-on.';
  const [, short, long] = labelsOf(`
services:
  db: { image: x }
  web: { image: x, depends_on: [db], labels: { a: b } }
  late:
    image: x
    depends_on:
      db: { condition: service_healthy, restart: false }
      web: { condition: service_completed_successfully, required: true }
      other: { condition: service_started, required: false }
`);
  assert.deepEqual(short, { a: 'b', [`${label}db`]: 'started' });
  assert.deepEqual(long, { [`${label}db`]: 'healthy', [`${label}web`]: 'completed' });
});

test('what depends_on cannot mean is said where it stands', () => {
  const problems = problemsOf(`
services:
  db: { image: x }
  a: { image: x, depends_on: [dd] }
  b: { image: x, depends_on: { db: { condition: well } } }
  c: { image: x, depends_on: { db: { restart: true } } }
  d: { image: x, depends_on: [e] }
  e: { image: x, depends_on: [d] }
  f: { image: x, depends_on: [db: service_healthy] }
`);
  assert.deepEqual(problems.split('\n'), [
    '4:31: "dd" is not defined under services; did you mean "db"?',
    '5:32: "well" is not a dependency condition; use service_started, service_healthy or service_completed_successfully',
    '6:38: running tasks are not restarted when a dependency restarts; remove this key',
    '7:18: circular dependency: d waits for e, e waits for d',
    '9:31: use "- db", or remove the dash and use db: { condition: ... }',
  ]);
});

test('what has a schedule is a job, and a wrong one is refused where it stands', () => {
  const { services } = read('services: { tidy: { image: x, schedule: "0 3 * * *" } }');
  assert.equal(services[0]?.mode?.case, 'replicatedJob');
  assert.equal(services[0]?.annotations.labels['com.skein.schedule'], '0 3 * * *');
  assert.match(
    problemsOf('services: { tidy: { image: x, schedule: "0 3 *" } }'),
    /^1:\d+: a schedule needs 5 fields, but this one has 3/,
  );
});
