/**
 * Precomputes what the scheduler needs from a profile (a task spec's filters and preferences):
 * parsed constraints, summed resource requests and cache keys.
 */
import type { Profile } from '../../../shared/model/placement/profile.ts';
import { architectureName } from '../../../shared/model/nodes/node-fit.ts';
import { type Preference, preferenceOf } from '../../../shared/model/placement/preferences.ts';
import { roomsFor, type RoomMask } from './room.ts';
import { type Requirements, requirementsOf } from '../../../shared/model/placement/filters.ts';

/**
 * A spread or affinity preference. Each one divides the nodes into groups (branches), and so forms
 * one level of the scheduler's decision tree.
 */
export type Level = Exclude<Preference, { readonly by: 'pack' }>;

export type CompiledProfile = Requirements & {
  /** The spread and affinity preferences, outermost first. */
  readonly levels: readonly Level[];
  /** Whether the `pack` preference applies, which puts tasks on as few nodes as possible. */
  readonly isPacked: boolean;
  /**
   * Whether the task spec has neither a `pack` nor an affinity preference. The nodes' load alone
   * then decides where a service's first task goes.
   */
  readonly isEven: boolean;
  readonly prefersNothing: boolean;
  readonly rooms: RoomMask;
  /** Whether a task needs generic resources or host ports. */
  readonly takesMore: boolean;
  /**
   * The cache key for the set of eligible nodes (`Pool`). It is equal for task specs with the same
   * node filters and preferences.
   */
  readonly poolKey: string;
  /**
   * The cache key for a *narrow* pool, which also omits full nodes: `poolKey` plus the reserved
   * resources and host ports.
   */
  readonly narrowKey: string;
  /** `poolKey` and `narrowKey` without the preferences. */
  readonly flatKey: string;
  readonly flatNarrowKey: string;
  /** How often a search for these tasks has visited a node with too few free resources. */
  wasted: number;
  /**
   * The position in the log of node changes (`Journal`) at which no node could take such a task;
   * initially -1.
   */
  exhaustedAt: number;
};

export function compileProfile(profile: Profile): CompiledProfile {
  const { constraints, generic, replicasMax } = requirementsOf(profile);
  const platforms = profile.platforms.map(({ os, architecture }) => ({
    os,
    architecture: architectureName(architecture),
  }));
  const preferences = profile.preferences.flatMap((text) => preferenceOf(text) ?? []);
  const levels = preferences.filter((preference) => preference.by !== 'pack');
  const isPacked = levels.length < preferences.length;
  const { plugins, runtime, homes, host, networkLimits = [], nanoCpus, memoryBytes } = profile;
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
    replicasMax,
    poolKey: JSON.stringify([ofFacts, preferences]),
    narrowKey: JSON.stringify([ofFacts, preferences, ofTaking]),
    flatKey: JSON.stringify([ofFacts, []]),
    flatNarrowKey: JSON.stringify([ofFacts, [], ofTaking]),
    wasted: 0,
    exhaustedAt: -1,
  };
}
