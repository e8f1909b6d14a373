import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Plugin } from '../../../shared/model/nodes/plugins.ts';
import { hostNeedsOf } from '../../../shared/model/placement/host-needs.ts';
import {
  type HostOffer,
  hostOfferPlugins,
  refusalPlugin,
} from '../../../shared/model/placement/host-offer.ts';
import {
  IMAGE_ENDPOINT_LABEL,
  IMAGE_ENDPOINT_PLUGIN,
} from '../../../shared/model/images/stored-images.ts';
import { one, readCompose, withFiles } from '../../../shared/stack/testing/compose.ts';
import { compileProfile } from './compiled-profile.ts';
import { explanation, PASSES, verdict } from '../../../shared/model/placement/filters.ts';
import { nodeFacts, profile } from './testing/fixtures.ts';

function compiled(keys: string) {
  const { task } = one(readCompose([`services: { a: { image: a, ${keys} } }`], withFiles({})));
  const host = hostNeedsOf(task);
  return compileProfile(profile(host && { host }));
}

/**
 * Returns why a node with these plugins cannot run a service with these Compose keys, or `fits`.
 */
function reason(keys: string, plugins: readonly Plugin[]): string {
  const needs = compiled(keys);
  const at = verdict(needs, nodeFacts({ plugins }));
  return at === PASSES ? 'fits' : explanation({ length: at + 1, [at]: 1 }, needs);
}

const offer = (parts: Partial<HostOffer> = {}): readonly Plugin[] =>
  hostOfferPlugins({
    devices: ['dri', 'net/tun'],
    drivers: new Map(),
    cpus: '0-3,8',
    isRemapped: false,
    ...parts,
  });

test('[PL80] host access needs a node that supports it, but added capabilities work on any node', () => {
  for (const keys of ['privileged: true', 'ipc: private', 'network_mode: none', 'cpuset: "0"']) {
    assert.match(reason(keys, []), /^host access needs a current Skein worker/);
    assert.equal(reason(keys, offer()), 'fits');
  }
  assert.equal(reason('cap_add: [SYS_ADMIN]', []), 'fits');
});

test('[PL80] a node must have the devices and the cpuset that a task requests', () => {
  assert.equal(reason('devices: [/dev/dri/, "/dev/net/tun:/x:r"]', offer()), 'fits');
  assert.equal(reason('devices: [/dev/sdb]', offer()), 'device /dev/sdb missing on 1 node');
  assert.match(reason('devices: [/dev/sdb, /dev/dri]', offer()), /^one of the devices .* missing/);
  assert.equal(reason('devices: [/dev/sdb]', offer({ devices: 'unknown' })), 'fits');
  assert.equal(reason('devices: [/dev/tty1, /srv/node]', offer()), 'fits');
  assert.equal(reason('cpuset: "1-3,8"', offer()), 'fits');
  assert.equal(reason('cpuset: 3-8', offer()), 'cpuset 3-8 not available on 1 node');
  assert.notEqual(reason('cpuset: "0"', offer({ cpus: '' })), 'fits');
  assert.match(reason('pid: host', offer({ isRemapped: true })), /requires userns_mode: host/);
  assert.equal(reason('pid: host, userns_mode: host', offer({ isRemapped: true })), 'fits');
  assert.notEqual(compiled('devices: [/dev/a]').poolKey, compiled('devices: [/dev/b]').poolKey);
});

test('[PL80] a node must have the requested GPUs and GPU driver', () => {
  const drivers = new Map([
    ['nvidia', ['0', '1', 'GPU-a', 'GPU-b']],
    ['cdi', ['a.com/b=c']],
  ]);
  for (const [keys, fits] of [
    ['gpus: all', true],
    ['gpus: [{ count: 2, driver: nvidia }]', true],
    ['gpus: [{ count: 3 }]', false],
    ['gpus: [{ driver: amd }]', false],
    ['gpus: [{ device_ids: ["1", GPU-a, MIG-x] }]', true],
    ['gpus: [{ device_ids: ["2"] }]', false],
    ['gpus: [{ device_ids: [GPU-c] }]', false],
    ['gpus: [{ driver: cdi, device_ids: [a.com/b=c] }]', true],
    ['devices: [a.com/b=c]', true],
    ['devices: [a.com/b=d]', false],
  ] as const) {
    assert.equal(reason(keys, offer({ drivers })) === 'fits', fits, keys);
    assert.match(reason(keys, offer()), /missing on 1 node$/, keys);
  }
  assert.notEqual(reason('gpus: all', offer({ drivers: new Map([['nvidia', []]]) })), 'fits');
});

test('[PL81] a node that refuses privileged tasks or devices gets none, whichever Compose key requests them', () => {
  const noPrivileged = [...offer(), refusalPlugin('privileged')];
  const noDevices = [...offer(), refusalPlugin('devices')];
  for (const keys of [
    'privileged: true',
    'pid: host',
    'ipc: host',
    'userns_mode: host',
    'cap_add: [ALL]',
    'cap_add: [chown, sys_admin]',
    'security_opt: ["seccomp:unconfined"]',
    'security_opt: ["apparmor:unconfined"]',
    'security_opt: ["label:type:spc_t"]',
  ]) {
    assert.equal(reason(keys, noPrivileged), 'privileged tasks refused on 1 node', keys);
  }
  for (const keys of ['privileged: true', 'devices: [/dev/dri]', 'gpus: all']) {
    assert.equal(reason(keys, noDevices), 'access to devices refused on 1 node', keys);
  }
  const ofDocker =
    'audit_write, chown, dac_override, fowner, fsetid, kill, mknod, net_bind_service, net_raw, setfcap, setgid, setpcap, setuid, sys_chroot';
  const ordinary = `cap_add: [${ofDocker}, IPC_LOCK, CAP_SYS_NICE], security_opt: [no-new-privileges], cpuset: "0"`;
  assert.equal(reason(ordinary, [...noPrivileged, ...noDevices]), 'fits');
});

test('[IMG9] an image stored in the cluster needs a node that can fetch it from there', () => {
  const image = `127.0.0.1:7949/web@sha256:${'0'.repeat(64)}`;
  const { task } = one(readCompose([`services: { a: { image: "${image}" } }`], withFiles({})));
  const needs = compileProfile(profile({ host: hostNeedsOf(task) ?? assert.fail() }));
  const fits = (plugins: readonly Plugin[], labels = new Map<string, string>()): boolean => {
    const facts = nodeFacts({ plugins });
    return verdict(needs, { ...facts, subject: { ...facts.subject, labels } }) === PASSES;
  };
  const worker = { type: 'Runtime', name: 'docker' };
  assert.deepEqual([fits([]), fits([worker])], [false, false]);
  assert.ok(fits([worker, IMAGE_ENDPOINT_PLUGIN]));
  assert.ok(fits([], new Map([[IMAGE_ENDPOINT_LABEL, 'companion']])));
});
