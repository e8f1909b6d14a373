/** Where the client keeps files that the user may delete at any time. */
import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';

export function cachePath(...parts: readonly string[]): string {
  const cache = process.env['XDG_CACHE_HOME'] ?? '';
  return join(isAbsolute(cache) ? cache : join(homedir(), '.cache'), 'skein', ...parts);
}
