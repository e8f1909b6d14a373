import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { hostOfferOf, hostOfferPlugins } from '../../../../shared/model/placement/host-offer.ts';
import { type HostInfo, hostInventory } from './host-inventory.ts';

const INFO: HostInfo = { ServerVersion: '28.5.0', NCPU: 2, CPUSet: true, DockerRootDir: '/data' };

/** The inventory of a host with these files, as the leader reads it. A null is a link, which stands in for a device. */
async function inventory(
  files: Readonly<Record<string, string | null>>,
  info: Partial<HostInfo> = {},
) {
  using root = mkdtempDisposableSync(join(tmpdir(), 'skein-host-'));
  for (const [name, text] of Object.entries(files)) {
    const path = join(root.path, name);
    mkdirSync(dirname(path), { recursive: true });
    if (text === null) symlinkSync('/dev/null', path);
    else writeFileSync(path, text);
  }
  return hostOfferOf(hostOfferPlugins(await hostInventory({ ...INFO, ...info }, root.path)));
}

test('[DOC51] a node lists its devices, GPUs and CPUs', async () => {
  const files = {
    'data/id': '',
    'dev/ttyUSB0': null,
    'dev/dri/renderD128': null,
    'dev/kfd': null,
    'dev/tty7': null,
    'dev/pts/3': null,
    'dev/note': '',
    'usr/bin/nvidia-container-runtime-hook': '',
    'proc/driver/nvidia/gpus/0000:01:00.0/information': 'Model: X\nGPU UUID: \t GPU-ab-12\n',
    'sys/devices/system/cpu/online': '0,2-3\n',
  };
  const info = {
    Runtimes: { amd: {} },
    SecurityOptions: ['name=userns'],
    CDISpecDirs: ['/etc/cdi'],
    DiscoveredDevices: [{ Source: 'cdi', ID: 'a.com/b=c' }],
  };
  assert.deepEqual(await inventory(files, info), {
    devices: ['dri', 'dri/renderD128', 'kfd', 'ttyUSB0'],
    drivers: new Map([
      ['nvidia', ['0', 'GPU-ab-12']],
      ['amd', ['0']],
      ['cdi', ['a.com/b=c']],
    ]),
    cpus: '0,2-3',
    isRemapped: true,
  });
});

test('[DOC51] a GPU runtime without a GPU offers none, and neither does a GPU without the runtime', async () => {
  const host = { 'data/id': '', 'dev/null': null };
  const idle = await inventory(host, { Runtimes: { nvidia: {} }, CPUSet: false });
  assert.deepEqual([idle?.drivers.get('nvidia'), idle?.cpus], [[], '']);
  const bare = await inventory({ ...host, 'proc/driver/nvidia/gpus/1/information': '' });
  assert.equal(bare?.drivers.size, 0);
});

test('[DOC51] what the worker cannot see or list is unknown, not missing', async () => {
  const info = { ServerVersion: '27.1.0', Runtimes: { nvidia: {} }, CDISpecDirs: ['/etc/cdi'] };
  assert.deepEqual(await inventory({ 'dev/null': null }, info), {
    devices: 'unknown',
    drivers: new Map([
      ['nvidia', 'unknown'],
      ['cdi', 'unknown'],
    ]),
    cpus: '0-1',
    isRemapped: false,
  });
  const many = Array.from({ length: 100 }, (_, at) => [`dev/${'d'.repeat(200)}${at}`, null]);
  assert.equal(
    (await inventory({ 'data/id': '', ...Object.fromEntries(many) }))?.devices,
    'unknown',
  );
});
