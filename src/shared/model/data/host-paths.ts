/** What a path on a host is, by its name and by what a node finds there. */
import type { Node } from '../../wire/gen/objects.ts';
import { hasRuntime } from '../nodes/node-fit.ts';

/**
 * - `empty`, `content`: a directory on the node's own disks.
 * - `portable`: a file, a socket, a device, or a directory on a network file system.
 */
export const PATH_STATES = ['missing', 'empty', 'content', 'portable', 'unknown'] as const;
export type PathState = (typeof PATH_STATES)[number];

/** A missing source with such a name is a forgotten file or a socket. A directory in its place would be in the way. */
export const looksLikeFile = (path: string): boolean =>
  /(?:\.(?:conf|cnf|cfg|ini|json|ya?ml|toml|env|xml|properties|sh|sql|php|py|html|txt|log|pem|key|crt|db|sqlite3?|sock|pid)|[/._]socket|\/Caddyfile|\/etc\/(?:localtime|timezone|machine-id))$/.test(
    path,
  );

/** Other executors have no bind mounts. */
export const runsContainers = ({ description }: Pick<Node, 'description'>): boolean =>
  description?.engine !== undefined && hasRuntime(description.engine.plugins, 'docker');
