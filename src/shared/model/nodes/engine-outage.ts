/**
 * How a node reports that its Docker Engine is down, or that the engine's disk has failed: with entries in the
 * plugin list of its description.
 * The node times the grace period itself, so a new leader has nothing to remember.
 */
import { FACTS } from './facts.ts';
import { RUNTIME_NONE } from './plugins.ts';
import type { Node } from '../../wire/gen/objects.ts';
import type { NodeDescription, PluginDescription } from '../../wire/gen/types.ts';

const DISK_PLUGIN = { type: FACTS.engineFault, name: 'disk' } as const;

export type EngineOutage = {
  /** Such as `connection refused at /var/run/docker.sock`. */
  readonly reason: string;
  /** The grace period is over: the node's tasks are to be replaced. */
  readonly isLost: boolean;
  /** The disk with its volumes has failed, whether or not the engine responds. */
  readonly isDisk?: true;
};

export const isOutagePlugin = ({ type }: PluginDescription): boolean =>
  type === FACTS.engineDown || type === FACTS.engineLost;

export const isDiskFailurePlugin = ({ type, name }: PluginDescription): boolean =>
  type === DISK_PLUGIN.type && name === DISK_PLUGIN.name;

export function engineOutageOf(description: NodeDescription | undefined): EngineOutage | undefined {
  const plugins = description?.engine?.plugins ?? [];
  const plugin = plugins.find(isOutagePlugin);
  if (plugin === undefined) return undefined;
  const outage = { reason: plugin.name, isLost: plugin.type === FACTS.engineLost };
  return plugins.some(isDiskFailurePlugin) ? { ...outage, isDisk: true } : outage;
}

/** Adds the outage to a description. The runtime `none` stops the leader from placing tasks on the node. */
export function withEngineOutage(
  description: NodeDescription,
  { reason, isLost, isDisk }: EngineOutage,
): NodeDescription {
  const { engine = { engineVersion: '', labels: {}, plugins: [] } } = description;
  const plugins = [
    ...engine.plugins,
    { type: FACTS.runtime, name: RUNTIME_NONE },
    { type: isLost ? FACTS.engineLost : FACTS.engineDown, name: reason },
    ...(isDisk ? [DISK_PLUGIN] : []),
  ];
  return { ...description, engine: { ...engine, plugins } };
}

/** How a node's status message begins during an outage. These are stored, so they must not change. */
export const OUTAGE_PREFIXES = {
  engine: 'Docker Engine is down: ',
  disk: 'disk has failed: ',
} as const;

export const outageMessage = ({ reason, isDisk }: EngineOutage): string =>
  OUTAGE_PREFIXES[isDisk ? 'disk' : 'engine'] + reason;

export const hasFailedDisk = (node: Node | undefined): boolean =>
  engineOutageOf(node?.description)?.isDisk === true;
