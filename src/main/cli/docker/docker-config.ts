/** What Docker's own command line keeps of this user. */
import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

type Environment = Readonly<Record<string, string | undefined>>;

/** A file below its folder, as JSON. @throws Error when there is none */
export function dockerFile(environment: Environment, ...path: string[]): unknown {
  const folder = environment['DOCKER_CONFIG'] ?? join(environment['HOME'] ?? homedir(), '.docker');
  return JSON.parse(readFileSync(join(folder, ...path), 'utf8'));
}

export const field = (value: unknown, name: string): unknown =>
  typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined;

/** Marks the contexts of `skein context docker`, which lead to Skein and not to an engine. */
export const SKEIN_CONTEXT_DESCRIPTION = 'Skein cluster';
