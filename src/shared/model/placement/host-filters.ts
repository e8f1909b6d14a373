/** The filters for tasks that use their host: devices, GPUs, privileged mode and pinned CPUs. */
import { hasCpus } from '../tasks/cpuset.ts';
import { type DeviceRequest, type HostAccess, isCdiName } from '../tasks/host-access.ts';
import type { HostNeeds } from './host-needs.ts';
import {
  type HostOffer,
  hostOfferOf,
  isListedDevice,
  type Listing,
  refuses,
} from './host-offer.ts';
import type { Refusable } from './host-refusals.ts';
import { FACTS } from '../nodes/facts.ts';
import type { Plugin } from '../nodes/plugins.ts';
import { canGetStoredImages } from '../images/stored-images.ts';

type NodeFacts = {
  readonly plugins: readonly Plugin[] | undefined;
  readonly subject: { readonly labels: Parameters<typeof canGetStoredImages>[1] };
};
type Needing = { readonly host?: HostNeeds | undefined };

/** A node's facts are replaced, never changed, so its offer is parsed once. */
const OFFERS = new WeakMap<NodeFacts, HostOffer | undefined>();

const offering =
  (fits: (offer: HostOffer, access: HostAccess) => boolean) =>
  (facts: NodeFacts, { host }: Needing): boolean => {
    if (host?.access === undefined) return true;
    if (!OFFERS.has(facts)) OFFERS.set(facts, hostOfferOf(facts.plugins));
    const offer = OFFERS.get(facts);
    return offer !== undefined && fits(offer, host.access);
  };

const allowing =
  (what: Refusable) =>
  ({ plugins }: NodeFacts, { host }: Needing): boolean =>
    host?.refusable.includes(what) !== true || !refuses(plugins, what);

const lists = (listing: Listing | undefined, name: string): boolean =>
  listing !== undefined && (listing === 'unknown' || listing.includes(name));

function hasDevice({ devices, drivers }: HostOffer, source: string): boolean {
  if (isCdiName(source)) return lists(drivers.get('cdi'), source);
  const [top, ...below] = source.split('/').filter((part) => part !== '' && part !== '.');
  const name = below.join('/');
  const isListed = top === 'dev' && name !== '' && !below.includes('..') && isListedDevice(name);
  return !isListed || lists(devices, name);
}

const isIndex = (id: string): boolean => /^\d+$/.test(id);

function hasGpus(gpus: Listing, { count, ids }: DeviceRequest): boolean {
  if (gpus === 'unknown') return true;
  // Partitions of a GPU are not listed, and neither are the UUIDs of some drivers.
  const hasUuids = !gpus.every(isIndex);
  const isListed = (id: string): boolean => isIndex(id) || (hasUuids && id.startsWith('GPU-'));
  return (
    gpus.filter(isIndex).length >= Math.max(1, count) &&
    ids.filter(isListed).every((id) => gpus.includes(id))
  );
}

function meets({ drivers }: HostOffer, request: DeviceRequest): boolean {
  if (request.driver === 'cdi') return request.ids.every((id) => lists(drivers.get('cdi'), id));
  return [...drivers].some(
    ([driver, gpus]) =>
      driver !== 'cdi' && [driver, ''].includes(request.driver) && hasGpus(gpus, request),
  );
}

function devicesText({ host }: Needing): string {
  const sources = (host?.access?.devices ?? []).map(({ source }) => source);
  const [first, ...others] = sources;
  if (others.length === 0) return first === undefined ? 'a device' : `device ${first}`;
  return `one of the devices ${sources.slice(0, 4).join(', ')}${sources.length > 4 ? ', ...' : ''}`;
}

/**
 * Rejects nodes that do not support host access. It runs before the constraints, because each such
 * task also has a generated constraint, whose message would be less clear.
 */
export const HOST_SUPPORT_FILTER = {
  name: 'hostSupport',
  asks: 'node',
  passes: offering(() => true),
  describe: (nodes: string) =>
    `host access needs a current Skein worker with Docker, missing on ${nodes}`,
} as const;

export const HOST_FILTERS = [
  {
    name: 'refusesPrivileged',
    asks: 'node',
    passes: allowing('privileged'),
    describe: (nodes: string) => `privileged tasks refused on ${nodes}`,
  },
  {
    name: 'refusesDevices',
    asks: 'node',
    passes: allowing('devices'),
    describe: (nodes: string) => `access to devices refused on ${nodes}`,
  },
  {
    name: 'device',
    asks: 'node',
    passes: offering((offer, { devices }) =>
      devices.every(({ source }) => hasDevice(offer, source)),
    ),
    describe: (nodes: string, profile: Needing) => `${devicesText(profile)} missing on ${nodes}`,
  },
  {
    name: 'gpu',
    asks: 'node',
    passes: offering((offer, { requests }) => requests.every((request) => meets(offer, request))),
    describe: (nodes: string) => `requested GPUs or their container runtime missing on ${nodes}`,
  },
  {
    name: 'cpuset',
    asks: 'node',
    passes: offering(({ cpus }, { cpuset }) => cpuset === '' || hasCpus(cpus, cpuset)),
    describe: (nodes: string, { host }: Needing) =>
      `cpuset ${host?.access?.cpuset ?? ''} not available on ${nodes}`,
  },
  {
    name: 'userns',
    asks: 'node',
    passes: offering(
      ({ isRemapped }, { privileged, pid, userns }) =>
        !isRemapped || userns === 'host' || (privileged === '' && pid === ''),
    ),
    describe: (nodes: string) => `userns-remap requires userns_mode: host on ${nodes}`,
  },
  {
    name: 'storedImage',
    asks: 'node',
    passes: ({ plugins, subject }: NodeFacts, { host }: Needing) =>
      host?.storedImage !== true || canGetStoredImages(plugins, subject.labels),
    describe: (nodes: string) =>
      `an image in the cluster's store needs a current Skein worker or a companion, missing on ${nodes}`,
  },
  {
    name: 'portAddress',
    asks: 'node',
    passes: ({ plugins }: NodeFacts, { host }: Needing) =>
      host?.portAddress !== true || plugins?.some(({ type }) => type === FACTS.runtime) !== false,
    describe: (nodes: string) => `a port with an address needs a Skein worker, missing on ${nodes}`,
  },
] as const;
