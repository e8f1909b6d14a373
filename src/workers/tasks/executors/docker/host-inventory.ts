/** Finds the devices, GPUs and CPUs that the engine can give to containers. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import {
  type HostOffer,
  isListedDevice,
  type Listing,
} from '../../../../shared/model/placement/host-offer.ts';

/** The part of the engine's description that is used. Older engines lack some fields. */
export type HostInfo = {
  readonly ServerVersion: string;
  readonly NCPU: number;
  readonly CPUSet?: boolean;
  readonly DockerRootDir?: string;
  readonly Runtimes?: Readonly<Record<string, unknown>> | null;
  readonly SecurityOptions?: readonly string[] | null;
  readonly CDISpecDirs?: readonly string[] | null;
  readonly DiscoveredDevices?: readonly { readonly Source: string; readonly ID: string }[] | null;
};

/** @param root the host's root directory */
export async function hostInventory(info: HostInfo, root = '/'): Promise<HostOffer> {
  // An engine in a virtual machine, or outside this worker's container, has other devices than the worker.
  const isLocal =
    info.DockerRootDir !== undefined && (await exists(join(root, info.DockerRootDir)));
  const devices = isLocal ? await devicesIn(join(root, 'dev')) : 'unknown';
  const drivers = new Map<string, Listing>();
  const hasToolkit = async (runtime: string, program: string): Promise<boolean> =>
    Object.hasOwn(info.Runtimes ?? {}, runtime) || (isLocal && (await isInstalled(root, program)));
  if (await hasToolkit('nvidia', 'nvidia-container-runtime-hook')) {
    drivers.set('nvidia', devices === 'unknown' ? devices : await nvidiaGpus(root, devices));
  }
  if (await hasToolkit('amd', 'amd-container-runtime')) drivers.set('amd', amdGpus(devices));
  if ((info.CDISpecDirs ?? []).length > 0) drivers.set('cdi', cdiDevices(info));
  const cpus = (isLocal ? await cpusIn(root) : undefined) ?? `0-${info.NCPU - 1}`;
  return {
    devices,
    drivers,
    cpus: info.CPUSet === true ? cpus : '',
    isRemapped: (info.SecurityOptions ?? []).includes('name=userns'),
  };
}

/** What is missing or may not be read is undefined: an inventory is made of what the worker can see. */
const optional = <T>(reading: Promise<T>): Promise<T | undefined> =>
  reading.catch((error: NodeJS.ErrnoException) => {
    if (['ENOENT', 'ENOTDIR', 'EACCES', 'EPERM', 'ELOOP'].includes(error.code ?? ''))
      return undefined;
    throw error;
  });

const exists = async (path: string): Promise<boolean> => (await optional(stat(path))) !== undefined;

async function isInstalled(root: string, program: string): Promise<boolean> {
  const directories = ['usr/bin', 'usr/local/bin', 'usr/sbin', 'usr/local/sbin'];
  return (await Promise.all(directories.map((each) => exists(join(root, each, program))))).includes(
    true,
  );
}

/** Sorted, so that an unchanged host gives an unchanged description. */
async function devicesIn(dev: string): Promise<Listing> {
  const names: string[] = [];
  const directories = [''];
  for (const directory of directories) {
    const entries = await optional(readdir(join(dev, directory), { withFileTypes: true }));
    if (entries === undefined) return 'unknown';
    for (const entry of entries) {
      const name = join(directory, entry.name);
      if (!isListedDevice(name) || entry.isFile() || entry.isSocket()) continue;
      names.push(name);
      if (entry.isDirectory()) directories.push(name);
    }
  }
  return names.toSorted();
}

const indexes = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at));

async function nvidiaGpus(root: string, devices: readonly string[]): Promise<Listing> {
  const directory = join(root, 'proc/driver/nvidia/gpus');
  const cards = ((await optional(readdir(directory))) ?? []).toSorted();
  // WSL and Jetson have GPUs without that directory.
  if (cards.length === 0) {
    return ['dxg', 'nvgpu', 'nvhost-gpu'].some((name) => devices.includes(name)) ? 'unknown' : [];
  }
  const texts = await Promise.all(
    cards.map((card) => optional(readFile(join(directory, card, 'information'), 'utf8'))),
  );
  const uuids = texts.flatMap(
    (text = '') => /^GPU UUID:\s*(GPU-[\da-f-]+)$/m.exec(text)?.[1] ?? [],
  );
  return [...indexes(cards.length), ...(uuids.length === cards.length ? uuids : [])];
}

function amdGpus(devices: Listing): Listing {
  if (devices === 'unknown') return devices;
  const cards = devices.filter((name) => name.startsWith('dri/renderD'));
  return devices.includes('kfd') ? indexes(cards.length) : [];
}

/** Engines list their CDI devices from 28.2 on. */
function cdiDevices({ ServerVersion, DiscoveredDevices }: HostInfo): Listing {
  const [major = 0, minor = 0] = ServerVersion.split('.').map(Number);
  const ids = (DiscoveredDevices ?? [])
    .filter(({ Source }) => Source === 'cdi')
    .map(({ ID }) => ID);
  return major > 28 || (major === 28 && minor >= 2) ? ids.toSorted() : 'unknown';
}

async function cpusIn(root: string): Promise<string | undefined> {
  for (const path of [
    'sys/fs/cgroup/cpuset.cpus.effective',
    'sys/fs/cgroup/cpuset/cpuset.cpus',
    'sys/devices/system/cpu/online',
  ]) {
    const text = (await optional(readFile(join(root, path), 'utf8')))?.trim() ?? '';
    if (text !== '') return text;
  }
  return undefined;
}
