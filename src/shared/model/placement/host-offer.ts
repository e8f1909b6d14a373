/** What a node has for tasks with host access, as entries in the plugin list of its description. */
import { FACTS } from '../nodes/facts.ts';
import type { PluginDescription } from '../../wire/gen/types.ts';
import type { Refusable } from './host-refusals.ts';

/** Names, or `unknown` if the node cannot list them. Placement then assumes any name, and the engine decides. */
export type Listing = readonly string[] | 'unknown';

export type HostOffer = {
  /** Device files and their directories, relative to /dev. */
  readonly devices: Listing;
  /** The engine's device drivers, each with the IDs of its devices. A GPU has an index, and may have a UUID too. */
  readonly drivers: ReadonlyMap<string, Listing>;
  /** The CPUs that a container can be pinned to; empty for none. */
  readonly cpus: string;
  /** The engine runs with `--userns-remap`. */
  readonly isRemapped: boolean;
};

type Plugins = readonly PluginDescription[];

const UNKNOWN = '*';

/** The description is stored in the raft log and sent to every client that lists nodes. */
const LISTING_LENGTH_MAX = 16_384;

/**
 * Devices that are left out of the listing: those that change constantly or repeat for each CPU or
 * console, and names that its format cannot hold.
 */
const UNLISTED =
  /^(?:(?:pts|shm|mqueue|hugepages|fd|char|block|cpu|disk\/by-diskseq)(?:\/|$)|(?:tty\d+|vcs[au]?\d*|std(?:in|out|err)|core|log)$)|\s/;

/** Whether a node's listing says if this path below /dev exists. */
export const isListedDevice = (name: string): boolean => !UNLISTED.test(name);

function listingText(listing: Listing): string {
  const text = listing === 'unknown' ? UNKNOWN : listing.join(' ');
  return text.length > LISTING_LENGTH_MAX ? UNKNOWN : text;
}

const listingOf = (text: string): Listing =>
  text === UNKNOWN ? 'unknown' : text.split(' ').filter((name) => name !== '');

export function hostOfferPlugins({ devices, drivers, cpus, isRemapped }: HostOffer): Plugins {
  return [
    { type: FACTS.devices, name: listingText(devices) },
    ...[...drivers].map(([driver, ids]) => ({
      type: FACTS.deviceDriver,
      name: `${driver} ${listingText(ids)}`,
    })),
    ...(cpus === '' ? [] : [{ type: FACTS.cpus, name: cpus }]),
    ...(isRemapped ? [{ type: FACTS.userNamespace, name: 'remapped' }] : []),
  ];
}

/** Undefined for a node that does not support host access. */
export function hostOfferOf(plugins: Plugins = []): HostOffer | undefined {
  const names = (wanted: string): readonly string[] =>
    plugins.filter(({ type }) => type === wanted).map(({ name }) => name);
  const [devices] = names(FACTS.devices);
  if (devices === undefined) return undefined;
  const drivers = names(FACTS.deviceDriver).map((name) => {
    const [driver = ''] = name.split(' ', 1);
    return [driver, listingOf(name.slice(driver.length + 1))] as const;
  });
  return {
    devices: listingOf(devices),
    drivers: new Map(drivers),
    cpus: names(FACTS.cpus)[0] ?? '',
    isRemapped: names(FACTS.userNamespace).length > 0,
  };
}

export const refusalPlugin = (name: Refusable): PluginDescription => ({
  type: FACTS.refuses,
  name,
});

export const refuses = (plugins: Plugins | undefined, what: Refusable): boolean =>
  plugins?.some(({ type, name }) => type === FACTS.refuses && name === what) ?? false;
