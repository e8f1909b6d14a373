/** Chooses the Skein binary for a benchmark with real nodes. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { run } from '../../test/support/run.ts';
import { skeinCommand } from '../../test/support/skein-command.ts';
import type { Session } from '../kit/bench.ts';
import { CannotRun } from '../kit/cannot-run.ts';
import { select } from '../kit/flags.ts';

/**
 * Returns the binary to measure, and builds it if none is given. Undefined for a tiny run, which
 * uses the source.
 */
export function skeinBinary(binary: string | undefined, session: Session): string | undefined {
  if (binary !== undefined) {
    if (!existsSync(binary)) throw new CannotRun(`--binary ${binary} does not exist`);
    return resolve(binary);
  }
  if (session.size === 'tiny') return undefined;
  session.note('building the single file ...');
  return run(process.execPath, join(import.meta.dirname, '../../tools/binary/build.ts')).trim();
}

export type Tool = {
  readonly name: string;
  /** The command line that runs Skein. Undefined for the peer. */
  readonly skein?: readonly string[];
  /** Undefined if Skein runs from source. */
  readonly binary?: string | undefined;
};

export const TOOL_OPTIONS = {
  subjects: { type: 'string' },
  binary: { type: 'string' },
  'base-binary': { type: 'string' },
} as const;

/** The subjects that the flags choose of `skein`, `base` and the peer with this name. */
export function toolsOf(
  flags: Partial<Record<keyof typeof TOOL_OPTIONS, string>>,
  session: Session,
  peer: string,
): Tool[] {
  const base = flags['base-binary'];
  if (base !== undefined && !existsSync(base))
    throw new CannotRun(`--base-binary ${base} does not exist`);
  const all = ['skein', ...(base === undefined ? [] : ['base']), peer];
  return select('subjects', flags.subjects ?? all.join(','), all).map((name) => {
    if (name === peer) return { name };
    const binary = skeinBinary(name === 'base' ? base : flags.binary, session);
    return { name, binary, skein: binary === undefined ? skeinCommand() : [binary] };
  });
}
