/** The user's contexts: names for remote clusters, in `~/.config/skein/contexts.yaml`. */
import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { writeFileAtomic } from '../../../shared/host/files.ts';
import { codeOf, whyOf } from '../../../shared/kit/why.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import type { Context, Contexts } from './contexts-format.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** The context of this host's own node. It is not stored. */
export const LOCAL_CONTEXT = 'default';
export const CONTEXT_NAME_MAX = 64;

export function contextsFile(environment: Environment = process.env): string {
  const config = environment['XDG_CONFIG_HOME'] ?? '';
  const home = environment['HOME'] ?? homedir();
  return join(config.startsWith('/') ? config : join(home, '.config'), 'skein', 'contexts.yaml');
}

/** @throws CommandError for a file that exists and is not valid: its current context may be the one that is meant */
export async function readContexts(path = contextsFile()): Promise<Contexts> {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    // EACCES on the directory: a home that belongs to another user, as after `su`.
    const isAbsent = codeOf(error) === 'EACCES' ? !canResolve(path) : isMissing(error);
    if (isAbsent) return { current: LOCAL_CONTEXT, all: new Map() };
    throw new CommandError(`cannot read ${path}: ${whyOf(error)}`);
  }
  // Loaded only for users who have contexts.
  const { parseContexts } = await import('./contexts-format.ts');
  return parseContexts(text, path, LOCAL_CONTEXT);
}

const isMissing = (error: unknown): boolean =>
  codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR';

function canResolve(path: string): boolean {
  try {
    realpathSync(path);
    return true;
  } catch {
    return false;
  }
}

const WRITE_ATTEMPTS = 5;

class Overtaken extends Error {}

let queue: Promise<unknown> = Promise.resolve();

/**
 * Reads the file, and replaces it in one step with what `change` returns, unless that is its argument.
 * Any command may refresh a context, so `change` runs again if another process has written meanwhile.
 */
export function updateContexts(
  change: (contexts: Contexts) => Contexts,
  path = contextsFile(),
): Promise<void> {
  const updated = queue.then(() => update(change, path));
  queue = Promise.allSettled([updated]);
  return updated;
}

async function update(change: (contexts: Contexts) => Contexts, path: string): Promise<void> {
  const { formatContexts } = await import('./contexts-format.ts');
  const version = (): string => {
    const stat = canResolve(path) ? statSync(path, { throwIfNoEntry: false }) : undefined;
    return `${stat?.ino} ${stat?.ctimeMs}`;
  };
  for (let attempt = 1; ; attempt += 1) {
    const read = version();
    const before = await readContexts(path);
    const after = change(before);
    if (after === before) return;
    try {
      mkdirSync(dirname(path), { recursive: true });
      // The file may be a link into a repository of dotfiles.
      const file = canResolve(path) ? realpathSync(path) : path;
      const beforeRename = (): void => {
        if (version() !== read) throw new Overtaken('other commands keep changing it');
      };
      const uniqueSuffix = `.${randomUUID()}`;
      return await writeFileAtomic(file, formatContexts(after), { uniqueSuffix, beforeRename });
    } catch (error) {
      if (error instanceof Overtaken && attempt < WRITE_ATTEMPTS) continue;
      throw new CommandError(`cannot write ${path}: ${whyOf(error)}`);
    }
  }
}

/** @throws CommandError */
export function checkContextName(name: string): void {
  if (name !== LOCAL_CONTEXT && name.length <= CONTEXT_NAME_MAX && /^\w[\w.-]*$/.test(name)) return;
  throw new CommandError(
    name === LOCAL_CONTEXT
      ? `the context name ${LOCAL_CONTEXT} is reserved for this host's node`
      : `invalid context name "${name}": use up to ${CONTEXT_NAME_MAX} letters, digits, ".", "-" and "_"`,
    ExitCode.USAGE,
  );
}

/** @param source what named the context, such as `SKEIN_CONTEXT` @throws CommandError */
export function findContext({ all }: Contexts, name: string, source?: string): Context {
  const found = all.get(name);
  if (found !== undefined) return found;
  throw new CommandError(
    `context "${name}"${source === undefined ? '' : ` (from ${source})`} not found; list ` +
      'contexts with "skein context ls", or add it with "skein context add"',
  );
}
