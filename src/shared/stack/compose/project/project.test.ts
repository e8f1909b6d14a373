/** Includes, `extends`, profiles and the forms that only Compose files have. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf } from '../../../spec/edit.ts';
import type { DesiredCluster } from '../../cluster-file.ts';
import { one, readCompose, withFiles } from '../../testing/compose.ts';

const names = ({ services }: DesiredCluster): readonly string[] =>
  services.map(({ annotations }) => annotations.name);

test('a service extends an included one, and of two included files the first wins', () => {
  const around = withFiles({
    'a.yaml': 'services: { db: { image: a, user: a } }',
    'b.yaml': 'services: { db: { image: b, hostname: b } }',
  });
  const { services } = readCompose(
    ['include: [a.yaml, b.yaml]\nservices: { copy: { extends: db } }'],
    around,
  );
  assert.deepEqual(
    services.map(containerOf).map(({ image, user, hostname }) => [image, user, hostname]),
    [
      ['a:latest', 'a', 'b'],
      ['a:latest', 'a', 'b'],
    ],
  );
});

test('null clears a command, labels merge in both forms, and a service may be named like a key', () => {
  const stack = readCompose(
    [
      'services: { command: { image: a, command: x, entrypoint: y, networks: [n], labels: [a=1, b=2] } }\nnetworks: { n: { labels: [a=1] } }',
      'services: { command: { command: null, labels: { a: !reset } } }\nnetworks: { n: { labels: { b: 2 } } }',
    ],
    withFiles({}),
  );
  const { args, command, labels } = containerOf(one(stack));
  const owner = { 'com.docker.stack.namespace': 'shop' };
  assert.deepEqual([args, command, labels], [[], ['y'], { b: '2', ...owner }]);
  assert.deepEqual(stack.networks[0]?.annotations.labels, { a: '1', b: '2', ...owner });
});

const PROFILES = `
services:
  web: { image: a, secrets: [shared] }
  mail: { image: a, profiles: [mail] }
  search: { image: a, profiles: [search] }
  backup: { image: a, profiles: [live], secrets: [key, shared], env_file: absent.env }
secrets: { key: { file: absent }, shared: { content: a }, unused: { content: b } }
`;

test('profiles: spaces are ignored, the flag replaces the variable, and files of inactive services may be missing', () => {
  const around = withFiles({}, { COMPOSE_PROFILES: 'search, mail' });
  const stack = readCompose([PROFILES], around);
  assert.deepEqual(names(stack), ['shop_web', 'shop_mail', 'shop_search']);
  assert.deepEqual(
    stack.secrets.map(({ name }) => name),
    ['shop_shared', 'shop_unused'],
  );
  assert.deepEqual(names(readCompose([PROFILES], around, ['mail'])), ['shop_web', 'shop_mail']);
  assert.throws(
    () => readCompose([PROFILES], around, ['live']),
    /cannot read "absent.env"[^]*cannot read "absent"/,
  );
});

test('a published range, an empty published port and the booleans of YAML 1.1 are accepted', () => {
  const stack = readCompose(
    [
      'services: { a: { image: a, tty: yes, networks: [n], ports: [{ target: 80, published: 8000-8001 }, { target: 81, published: "" }] } }\nnetworks: { n: { external: yes } }',
    ],
    withFiles({}),
  );
  const ports = one(stack).endpoint?.ports.map(
    (port) => `${port.publishedPort}:${port.targetPort}`,
  );
  assert.deepEqual(
    [ports, containerOf(one(stack)).tty, stack.networks],
    [['0:81', '8000:80', '8001:80'], true, []],
  );
});

test('an override replaces a subnet and a tmpfs; a mode may be decimal, and the last of ro and rw counts', () => {
  const mounts =
    '["/a:/a:ro,rw", { type: tmpfs, target: /b, tmpfs: { mode: 1023 } }, { type: tmpfs, target: /c, tmpfs: { mode: 1777 } }]';
  const stack = readCompose(
    [
      `services: { a: { image: a, tmpfs: "/d:mode=700", volumes: ${mounts} } }\nnetworks: { default: { ipam: { config: [{ subnet: 10.1.0.0/16 }] } } }`,
      'services: { a: { tmpfs: "/d:mode=770" } }\nnetworks: { default: { ipam: { config: [{ subnet: 10.2.0.0/16 }] } } }',
    ],
    withFiles({}),
  );
  assert.deepEqual(
    stack.networks[0]?.ipam?.configs.map(({ subnet }) => subnet),
    ['10.2.0.0/16'],
  );
  assert.deepEqual(
    containerOf(one(stack)).mounts.map((mount) => mount.tmpfsOptions?.mode ?? mount.readonly),
    [false, 0o1777, 0o1777, 0o770],
  );
});

test('short-form binds are listed for skein up, and their specs do not ask for the directory', () => {
  const around = withFiles({
    'db/c.yaml':
      'services: { a: { image: a, volumes: ["./short:/a", "v:/b", { type: bind, source: long, target: /c }] } }\nvolumes: { v: }',
  });
  const stack = readCompose(['include: [db/c.yaml]'], around);
  assert.deepEqual(stack.shortBindSources, ['/srv/shop/db/short']);
  const [short, , long] = containerOf(one(stack)).mounts;
  assert.deepEqual([short?.bindOptions, long?.source], [undefined, '/srv/shop/db/long']);
});
