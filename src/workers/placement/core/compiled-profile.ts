/** A prepared profile: constraints parsed, rooms computed, requests summed by kind. */
import type { GenericRequest, Platform, Profile } from '../../../shared/lanes/placement.ts';
import type { NetworkLimit } from '../../../shared/model/placement/network-limits.ts';
import type { Plugin } from '../../../shared/model/nodes/plugins.ts';
import { parseConstraints, type Constraint } from '../../../shared/model/placement/constraints.ts';
import type { HostNeeds } from '../../../shared/model/placement/host-needs.ts';
import { architectureName } from '../../../shared/model/nodes/node-fit.ts';
import { type Preference, preferenceOf } from '../../../shared/model/placement/preferences.ts';
import { roomsFor, type RoomMask } from './room.ts';

/** A preference that divides nodes into branches. */
export type Level = Exclude<Preference, { readonly by: 'pack' }>;

export type CompiledProfile = {
  readonly constraints: readonly Constraint[];
  readonly platforms: readonly Platform[];
  readonly plugins: readonly Plugin[];
  readonly runtime: string;
  readonly homes: readonly string[] | undefined;
  readonly dataNode?: string | undefined;
  readonly outlastsDrain?: true;
  readonly networkLimits?: readonly NetworkLimit[];
  readonly host?: HostNeeds | undefined;
  /** Its preferences, outermost first. */
  readonly levels: readonly Level[];
  /** Whether its tasks are packed together within those preferences. */
  readonly isPacked: boolean;
  /** Whether a service's first task ranks branches and nodes only by their load. */
  readonly isEven: boolean;
  readonly prefersNothing: boolean;
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly GenericRequest[];
  readonly rooms: RoomMask;
  readonly hostPorts: readonly number[];
  /** Whether it needs generic resources or host ports. */
  readonly takesMore: boolean;
  /** Infinity for no limit. */
  readonly replicasMax: number;
  /** Equal for profiles that find the same nodes eligible and prefer the same. */
  readonly poolKey: string;
  /** Equal for profiles that also request the same resources and host ports. */
  readonly narrowKey: string;
  /** The same keys without the preferences. */
  readonly flatKey: string;
  readonly flatNarrowKey: string;
  /** How often a walk reached a node without enough room; updated by the walks. */
  wasted: number;
  /** Journal position at which no node could take a task of any service, -1 before. */
  exhaustedAt: number;
};

export function compileProfile(profile: Profile): CompiledProfile {
  const parsed = parseConstraints(profile.constraints);
  const constraints = parsed.ok ? parsed.constraints : [];
  const platforms = profile.platforms.map(({ os, architecture }) => ({
    os,
    architecture: architectureName(architecture),
  }));
  const preferences = profile.preferences.flatMap((text) => preferenceOf(text) ?? []);
  const levels = preferences.filter((preference) => preference.by !== 'pack');
  const isPacked = levels.length < preferences.length;
  const { plugins, runtime, homes, host, networkLimits = [], nanoCpus, memoryBytes } = profile;
  const generic = summed(profile.generic);
  const hostPorts = [...new Set(profile.hostPorts)];
  const ofFacts = [
    constraints,
    platforms,
    plugins,
    runtime,
    homes,
    host,
    networkLimits,
    profile.outlastsDrain,
    profile.dataNode,
  ];
  const ofTaking = [nanoCpus, memoryBytes, generic, hostPorts];
  return {
    constraints,
    platforms,
    plugins,
    runtime,
    homes,
    dataNode: profile.dataNode,
    ...(profile.outlastsDrain && { outlastsDrain: true }),
    networkLimits,
    host,
    levels,
    isPacked,
    isEven: !isPacked && levels.every(({ by }) => by === 'label'),
    prefersNothing: preferences.length === 0,
    nanoCpus,
    memoryBytes,
    generic,
    rooms: roomsFor(nanoCpus, memoryBytes),
    hostPorts,
    takesMore: generic.length > 0 || hostPorts.length > 0,
    replicasMax: profile.replicasMax === 0 ? Infinity : profile.replicasMax,
    poolKey: JSON.stringify([ofFacts, preferences]),
    narrowKey: JSON.stringify([ofFacts, preferences, ofTaking]),
    flatKey: JSON.stringify([ofFacts, []]),
    flatNarrowKey: JSON.stringify([ofFacts, [], ofTaking]),
    wasted: 0,
    exhaustedAt: -1,
  };
}

function summed(requests: readonly GenericRequest[]): GenericRequest[] {
  const counts = new Map<string, number>();
  for (const { kind, count } of requests) counts.set(kind, (counts.get(kind) ?? 0) + count);
  return [...counts].filter(([, count]) => count > 0).map(([kind, count]) => ({ kind, count }));
}
