/** The version of Skein that a node runs. */
import type { Node } from '../../wire/gen/objects.ts';
import { RUNTIME_PLUGIN } from './plugins.ts';

/** Type of the plugin that names it. Every leader stores a node's plugins, also a Docker Engine. */
export const VERSION_PLUGIN = 'Skein';

/** For a build from before nodes reported their version. */
export const OLDER_VERSION = 'older';

/** Undefined for a Docker Engine, and for a node that has not registered. */
export function nodeVersion({ description }: Pick<Node, 'description'>): string | undefined {
  const plugins = description?.engine?.plugins ?? [];
  const reported = plugins.find(({ type }) => type === VERSION_PLUGIN)?.name.slice(0, 64);
  if (reported !== undefined) return reported;
  return plugins.some(({ type }) => type === RUNTIME_PLUGIN) ? OLDER_VERSION : undefined;
}
