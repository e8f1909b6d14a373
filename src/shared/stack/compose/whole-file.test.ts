import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { containerOf, withContainer, withTask } from '../../spec/edit.ts';
import { withoutOwner } from '../labels.ts';
import type { DesiredCluster } from '../cluster-file.ts';
import { readClusterFile } from '../cluster-file.ts';
import { SERVICE } from '../schema.ts';
import { FOLDER, readCompose, withFiles } from '../testing/compose.ts';
import { treeOf } from '../source/yaml.ts';
import { asDockerWrites } from './docker-form.ts';
import { PLACES, SERVICE_KEYS } from './keys.ts';
import { wholeFile } from './whole-file.ts';

const around = withFiles(
  { 'key.txt': 'sesame', 'vars.env': 'A=1\n', '.env': 'TAG=1.10\n' },
  { TOKEN: 'from here', HOME: '/home/me' },
);

const printed = (text: string, path = `${FOLDER}/1.yaml`, keepsVariables = false): string =>
  wholeFile([{ path, bytes: Buffer.from(text) }], around, { profiles: [], keepsVariables }).text;

const CLUSTER = `
workers: { count: 2, labels: { zone: a } }
networks: { front: { subnet: 10.5.0.0/24 }, back: { internal: true } }
secrets: { key: { file: key.txt }, token: { environment: TOKEN } }
configs: { site: { content: "a $uri \${TAG}" }, run: { content: "#!/bin/sh\\necho \${HOME} $1" } }
services:
  web:
    image: nginx:\${TAG}
    entrypoint: /run.sh
    command: [sh, -c, "echo $A \${B}"]
    replicas: 3
    environment: { A: 012, PW: pa$word, LATER: "$\${TAG}", B: 1.10 }
    env_file: vars.env
    labels: { team: x }
    container_labels: { on: yes }
    ports: ["8080:80", 9090, { target: 53, published: 53, protocol: udp, mode: host }]
    networks: { front: { aliases: [www] }, back: }
    secrets: [key, { source: token, target: /t, mode: 0400 }]
    configs: [{ source: site, target: /site }]
    volumes:
      - "data:/data:ro"
      - "./web:/web"
      - { type: tmpfs, target: /tmp, size: 1m, mode: 0700 }
      - { source: nfs, target: /nfs, driver: local, driver_opts: { o: addr=a }, nocopy: true }
    constraints: [node.role == worker]
    spread: node.labels.zone
    prefer: [affinity=node.labels.disk==ssd, pack]
    max_replicas_per_node: 2
    resources:
      limits: { cpus: 0.5, memory: 64m, pids: 10 }
      reservations: { cpus: "0.25", memory: 32m, generic: { gpu: 1 } }
    restart: { condition: on-failure, delay: 2s, max_attempts: 3, window: 1m }
    update: { parallelism: 2, order: start-first, failure_action: rollback }
    healthcheck: { test: [CMD, "true"], interval: 5s, retries: 3 }
    logging: { driver: json-file, options: { max-size: 10m } }
    ulimits: { nofile: { soft: 10, hard: 20 }, core: 0 }
    sysctls: { net.core.somaxconn: 1024 }
    extra_hosts: ["db:10.0.0.5"]
    no_new_privileges: true
    depends_on: [tidy:completed]
  tidy: { image: a, networks: [front], mode: replicated-job, replicas: 4, max_concurrent: 2 }
  often: { image: a, networks: [front], schedule: "0 3 * * *" }
`;

const short = (text: string): string => text.replace(/^shop_/, '');

/** Without what every stack adds to what its file says. */
function plain(spec: ServiceSpec): ServiceSpec {
  const own = withoutOwner(spec);
  const { 'com.docker.stack.image': _, ...labels } = own.annotations.labels;
  const { 'com.docker.stack.namespace': __, ...containerLabels } = containerOf(spec).labels;
  const { mounts, secrets, configs } = containerOf(spec);
  const container = withContainer(own, {
    labels: containerLabels,
    mounts: mounts.map((mount) => {
      const { 'com.docker.stack.namespace': ___, ...rest } = mount.volumeOptions?.labels ?? {};
      const { volumeOptions } = mount;
      const isPlain = volumeOptions?.driverConfig === undefined && !volumeOptions?.nocopy;
      return {
        ...mount,
        volumeOptions: isPlain || !volumeOptions ? undefined : { ...volumeOptions, labels: rest },
      };
    }),
    secrets: secrets.map((item) => ({ ...item, secretName: short(item.secretName) })),
    configs: configs.map((item) => ({ ...item, configName: short(item.configName) })),
  });
  const name = short(spec.annotations.name);
  const needs = Object.entries(labels).map(([key, value]) => [key.replace('shop_', ''), value]);
  return {
    ...withTask(container, {
      networks: spec.task.networks.map(({ target, aliases, ...rest }) => ({
        ...rest,
        target: short(target),
        aliases: aliases.filter((alias) => alias !== name),
      })),
    }),
    annotations: { ...own.annotations, name, labels: Object.fromEntries(needs) },
  };
}

const payloads = ({ secrets, configs }: DesiredCluster): readonly string[] =>
  [...secrets, ...configs].map(({ name, data }) => `${name}=${Buffer.from(data).toString()}`);

test('a cluster file as a Compose file means the same', () => {
  const before = readClusterFile(Buffer.from(CLUSTER), `${FOLDER}/shop.yaml`, around);
  const text = printed(CLUSTER, `${FOLDER}/shop.yaml`);
  assert.match(text, /^name: shop\n/);
  const after = readCompose([text], around);
  assert.deepEqual(after.notes, []);
  const description = treeOf('restart: on-failure', 'web').tree;
  const written = before.services.map((spec) =>
    asDockerWrites(spec, spec.annotations.name === 'web' ? description : undefined),
  );
  assert.deepEqual(after.services.map(plain), written.map(plain));
  assert.deepEqual(
    payloads(after).map((each) => each.replace('shop_', '')),
    payloads(before),
  );
  assert.deepEqual([after.manager, after.workers], [before.manager, before.workers]);
  assert.deepEqual(
    after.networks.map(({ ipam, internal }) => [ipam, internal]),
    before.networks.map(({ ipam, internal }) => [ipam, internal]),
  );
});

test('every key of a cluster file has a place in a Compose file', () => {
  const known = new Set([...Object.keys(SERVICE_KEYS), ...PLACES.keys(), 'spread', 'resources']);
  assert.deepEqual(
    Object.keys(SERVICE.parts).filter((key) => !known.has(key)),
    [],
  );
});

const COMPOSE = `
x-common: &common { environment: { A: 1.10, B: yes, C: "$$HOME", D: "\${TAG}" } }
services:
  a:
    <<: *common
    image: x
    secrets: [{ source: s, mode: 0440 }]
    deploy: { replicas: 3, resources: { limits: { cpus: 0.5 } } }
    depends_on: [b]
    volumes: [./a:/a]
  b: { image: b, extends: { service: a }, depends_on: !reset }
secrets: { s: { file: key.txt } }
`;

test('Compose files are printed as one that means the same, to Docker too', () => {
  const text = printed(COMPOSE);
  for (const line of ['A: "1.10"', 'B: "yes"', 'C: $$HOME', 'mode: 0440', 'cpus: "0.5"']) {
    assert.ok(text.includes(` ${line}\n`), `${line}\n${text}`);
  }
  assert.ok(text.includes(`- ${FOLDER}/a:/a`), text);
  assert.doesNotMatch(text, /x-common|extends|reset/);
  // The printed file has values in place of its variables, and absolute paths, which errors quote.
  const absolute = COMPOSE.replace('key.txt', `${FOLDER}/key.txt`);
  const { serviceVariables: _, ...expected } = readCompose([absolute], around);
  assert.deepEqual(readCompose([text], around), expected);
  assert.match(printed(COMPOSE, undefined, true), /D: \$\{TAG\}/);
});

test('a file mode such as 0o440 is printed as a number: Docker Compose refuses it in quotes', () => {
  const secret = 'secrets: [{ source: key, mode: 0o440 }]';
  const text = `services: { a: { image: a, ${secret} } }\nsecrets: { key: { file: key.txt } }`;
  assert.match(printed(text), /mode: 0o440$/m);
});
