import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serviceProblems } from '../../model/checks/service-checks.ts';
import { replacesRunningTasks } from '../../model/services/dirty.ts';
import { serviceNeeds } from '../../model/features.ts';
import { HOST_ACCESS_CONSTRAINT } from '../../model/tasks/host-access.ts';
import { containerOf, withContainer, withPlacement } from '../../spec/edit.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { one, readCompose, withFiles } from '../testing/compose.ts';

const read = (keys: string) =>
  readCompose([`services: { a: { image: a, ${keys} } }`], withFiles({}));
const specOf = (keys: string): ServiceSpec => one(read(keys));
const problemsOf = (spec: ServiceSpec): string =>
  [...serviceProblems(spec)].map(({ text }) => text).join('\n');

test('host access is stored as container labels, with a constraint that every leader honors', () => {
  const spec =
    specOf(`privileged: true, pid: host, ipc: shareable, userns_mode: host, cpuset: 0-1, network_mode: none,
    devices: [/dev/a, "/dev/b:r", "/dev/by-path/0:1.0:/dev/c:rw", { source: /dev/d, target: /e }, a.com/gpu=all],
    gpus: all,
    deploy: { resources: { reservations: { devices: [
      { driver: nvidia, device_ids: ["0", "3"], capabilities: [gpu, utility], options: { a: b } } ] } } }`);
  assert.deepEqual(containerOf(spec).labels, {
    'com.docker.stack.namespace': 'shop',
    'com.skein.host.privileged': 'true',
    'com.skein.host.pid': 'host',
    'com.skein.host.ipc': 'shareable',
    'com.skein.host.userns': 'host',
    'com.skein.host.cpuset': '0-1',
    'com.skein.host.network': 'none',
    'com.skein.host.device./dev/a': 'rwm:/dev/a',
    'com.skein.host.device./dev/b': 'r:/dev/b',
    'com.skein.host.device./dev/c': 'rw:/dev/by-path/0:1.0',
    'com.skein.host.device./e': 'rwm:/dev/d',
    'com.skein.host.device.a.com/gpu=all': 'rwm:a.com/gpu=all',
    'com.skein.host.request.0': 'count=-1&capability=gpu',
    'com.skein.host.request.1':
      'driver=nvidia&id=0&id=3&capability=gpu&capability=utility&option.a=b',
  });
  assert.deepEqual(spec.task.placement?.constraints, ['engine.labels.com.skein.host-access==true']);
  assert.deepEqual(spec.task.networks, []);
  assert.equal(problemsOf(spec), '');
});

test('keys that ask for nothing leave the spec as it was, so nothing restarts', () => {
  for (const keys of [
    'privileged: false, pid: "", ipc: , cpuset: "", devices: [], gpus: []',
    'gpus: [{ count: 0 }]',
  ]) {
    assert.deepEqual(specOf(keys), specOf(''), keys);
  }
});

test("with the host's IPC namespace, shm_size does not hide the host's /dev/shm", () => {
  assert.equal(containerOf(specOf('shm_size: 1g, ipc: private')).mounts.length, 1);
  assert.deepEqual(containerOf(specOf('shm_size: 1g, ipc: host')).mounts, []);
});

test('invalid values are refused with their place', () => {
  const many = Array.from({ length: 257 }, (_, at) => `/dev/d${at}`).join();
  for (const [keys, why] of [
    ['devices: [sda]', /1:38: .*"sda" is not a device/],
    ['devices: ["/dev/a:/dev/a:rx"]', /"rx" are not device permissions/],
    [`devices: [${many}]`, /at most 256 devices/],
    ['cpuset: 3-1', /"3-1" is not a set of CPUs/],
    ['pid: "service:db"', /"db" is not defined/],
    ['ipc: "container:x"', /cannot use container x/],
    ['pid: all', /"all" is not valid; use host/],
    ['gpus: [{ count: 1, device_ids: ["0"] }]', /either a count or device IDs/],
    [
      'deploy: { resources: { reservations: { devices: [{ count: 1 }] } } }',
      /"capabilities" is missing/,
    ],
    ['network_mode: none, ports: ["80:80"]', /"none" cannot publish ports/],
  ] as const) {
    assert.throws(() => read(keys), why, keys.slice(0, 60));
  }
});

test('a manager refuses unknown or malformed labels, and labels without the constraint', () => {
  const spec = specOf('privileged: true');
  for (const [name, value, why] of [
    ['uts', 'host', /has no setting "uts"/],
    ['privileged', 'false', /"false" is not valid/],
    ['device./dev/a', '/dev/a', /malformed/],
    ['request.0', 'count=1&capability=gpu&exclusive=true', /malformed/],
  ] as const) {
    assert.match(
      problemsOf(withContainer(spec, { labels: { [`com.skein.host.${name}`]: value } })),
      why,
    );
  }
  assert.ok(problemsOf(withPlacement(spec, { constraints: [] })).includes(HOST_ACCESS_CONSTRAINT));
});

test('a change of host access replaces the tasks, and needs managers that implement it', () => {
  const [plain, a, b] = [specOf(''), specOf('devices: [/dev/a]'), specOf('devices: [/dev/b]')];
  assert.ok(replacesRunningTasks(a, b) && replacesRunningTasks(a, plain));
  assert.deepEqual(serviceNeeds(b, a), [{ feature: 'host-access', of: 'managers' }]);
  assert.deepEqual([...serviceNeeds(a, a), ...serviceNeeds(plain, a)], []);
  assert.deepEqual(serviceNeeds(withPlacement(a, { constraints: [] }), a), [
    { feature: 'host-access', of: 'leader' },
  ]);
});

test('pids_limit: -1 means no limit, as it does to Docker', () => {
  assert.deepEqual(specOf('pids_limit: -1'), specOf(''));
  assert.throws(() => read('pids_limit: -2'), /"-2" is not a whole number/);
});
