/**
 * How a node reports that its Docker Engine is down: with entries in the plugin list of its description.
 * The node times the grace period itself, so a new leader has nothing to remember.
 */
import { RUNTIME_NONE, RUNTIME_PLUGIN } from './plugins.ts';
import type { NodeDescription, PluginDescription } from '../wire/gen/types.ts';

/** Plugin types during and after the grace period. The plugin's name is the reason. */
const DOWN_PLUGIN = 'EngineDown';
const LOST_PLUGIN = 'EngineLost';

export type EngineOutage = {
  /** Such as `connection refused at /var/run/docker.sock`. */
  readonly reason: string;
  /** The grace period is over: the node's tasks are to be replaced. */
  readonly isLost: boolean;
};

export const isOutagePlugin = ({ type }: PluginDescription): boolean =>
  type === DOWN_PLUGIN || type === LOST_PLUGIN;

export function engineOutageOf(description: NodeDescription | undefined): EngineOutage | undefined {
  const plugin = description?.engine?.plugins.find(isOutagePlugin);
  return plugin && { reason: plugin.name, isLost: plugin.type === LOST_PLUGIN };
}

/** Adds the outage to a description. The runtime `none` stops older leaders from placing tasks on the node. */
export function withEngineOutage(
  description: NodeDescription,
  { reason, isLost }: EngineOutage,
): NodeDescription {
  const { engine = { engineVersion: '', labels: {}, plugins: [] } } = description;
  const plugins = [
    ...engine.plugins,
    { type: RUNTIME_PLUGIN, name: RUNTIME_NONE },
    { type: isLost ? LOST_PLUGIN : DOWN_PLUGIN, name: reason },
  ];
  return { ...description, engine: { ...engine, plugins } };
}

/** How a node's status message begins during an outage. It is stored, so it must not change. */
export const OUTAGE_PREFIX = 'Docker Engine is down: ';

export const outageMessage = ({ reason }: EngineOutage): string => OUTAGE_PREFIX + reason;
