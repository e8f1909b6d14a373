/**
 * Listed stacks share a checkout, and a file that Git does not track may have one stack's passwords. So each such file
 * has owners, and the other stacks cannot use it (MNG260).
 */
import { existsSync, statSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { isPattern } from '../../../shared/model/previews.ts';
import { type NamedFile, namedFiles } from '../../../shared/stack/compose/named-files.ts';
import type { Source } from '../../../shared/stack/compose/project/project.ts';
import { textOf } from '../../../shared/stack/compose/trees.ts';
import { type FileContext, FOREIGN_FILE } from '../../../shared/stack/outside.ts';
import { ConfigError } from '../../../shared/stack/problems.ts';
import { textOf as decoded } from '../../../shared/stack/source/encoding.ts';
import { documentsOf } from '../../../shared/stack/source/yaml.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { isTracked } from '../git.ts';
import type { ListedEntry, ProjectFiles } from '../project.ts';
import { fileSource, subjectOf, whole } from '../project-sources.ts';
import { mayHaveSecrets, realPathOf } from './key-files.ts';

type Sources = readonly [Source, ...Source[]];

type Use = {
  readonly key: string;
  /** Without symbolic links. */
  readonly path: string;
  /** Whether the entry or one of its own files names it. */
  readonly isOwn: boolean;
  /** What names another file in its place. */
  readonly line: string;
};

const ENTRY_LINE = '"env_file: FILE" to its entry';
const INCLUDE_LINE = '"env_file: ${COMPOSE_PROJECT_NAME}.env" to the include';

function filesIn(sources: Sources, around: FileContext): readonly NamedFile[] {
  try {
    return namedFiles(sources, around);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    // Not everyone can read every stack's env file, which matters only for paths with variables.
    return namedFiles(sources, { ...around, envFiles: [] });
  }
}

function usesOf(entry: ListedEntry, sources: Sources): readonly Use[] {
  const { key, composeFiles: own, envFiles, dotEnv, around } = entry;
  // A stack cannot take a file from the others that it may not read itself (MNG233).
  const refused = around.listed?.foreignEnvFiles.map(realPathOf) ?? [];
  const place = own.at(-1) ?? 'a Compose file in the "files" of its entry';
  return [
    ...envFiles.map((path) => ({ path, isOwn: true, line: ENTRY_LINE })),
    ...(dotEnv === undefined ? [] : [{ path: dotEnv, isOwn: false, line: ENTRY_LINE }]),
    ...filesIn(sources, around).map(({ path, by }) => ({
      path,
      isOwn: by !== undefined && own.includes(by.source),
      line: by === undefined ? INCLUDE_LINE : `"${by.line}" to ${place}`,
    })),
  ]
    .map((use) => ({ ...use, key, path: realPathOf(resolve(use.path)) }))
    .filter(({ path }) => !refused.includes(path));
}

/**
 * The stacks that name the file themselves, or else one of those that inherit it, which is never a preview.
 * @param name the project's
 */
function ownersOf(uses: readonly Use[], name: string | undefined): readonly string[] {
  const named = uses.filter(({ isOwn }) => isOwn).map(({ key }) => key);
  if (named.length > 0) return [...new Set(named)];
  const heirs = uses.map(({ key }) => key).filter((key) => !isPattern(key));
  return name !== undefined && heirs.includes(name) ? [name] : heirs.slice(0, 1);
}

async function isPrivate(path: string, isDotEnv: boolean): Promise<boolean> {
  if (isDotEnv) return mayHaveSecrets(path);
  const stats = existsSync(path) ? statSync(path) : undefined;
  // Such as /dev/null.
  const isEmpty = stats?.size === 0 && !stats.isFIFO();
  return !isEmpty && !(await isTracked(path));
}

function causeText(key: string, uses: readonly Use[], owners: readonly string[]): string {
  const lines = uses.filter((use) => use.key === key).map(({ line }) => line);
  const line =
    [...new Set(lines)].slice(0, 2).join(', and ') || `${ENTRY_LINE}, or mount another file`;
  const whose = owners.length === 0 ? `is not given to ${key}` : `belongs to ${owners.join(', ')}`;
  return (
    `Git does not track it, and ${FOREIGN_FILE} it ${whose}. To give ${key} a file of its own, add ${line}. ` +
    'To share the file, name it in that way for each stack, or commit it if it has no secrets'
  );
}

/** The context of `files`, with the files that belong to other stacks. @throws CommandError if one of them is among its env files */
export async function withFileOwners(
  { around, listing }: Pick<ProjectFiles, 'around' | 'listing'>,
  sources: Sources,
): Promise<FileContext> {
  if (listing === undefined || around.listed === undefined) return around;
  const [first] = sources;
  const { key, entries } = listing;
  const uses = entries().flatMap((entry) => {
    if (entry.key === key)
      return whole(subjectOf(first.path, around), () => usesOf({ ...entry, around }, sources));
    // A file that this checkout lacks names nothing.
    const own = entry.composeFiles.filter(existsSync).map(fileSource);
    const subject = `cannot tell which files belong to stack ${entry.key}: its configuration`;
    return whole(subject, () => usesOf(entry, [first, ...own]));
  });
  const name = textOf(documentsOf(decoded(first.bytes, first.path), first.path).tree, 'name');
  const dotEnv = realPathOf(resolve(first.path, '../.env'));
  const foreignFiles = new Map<string, string>();
  for (const [path, ofFile] of Map.groupBy(uses, (use) => use.path)) {
    const owners = ownersOf(ofFile, name);
    if (!owners.includes(key) && (await isPrivate(path, path === dotEnv)))
      foreignFiles.set(path, causeText(key, ofFile, owners));
  }
  for (const path of around.envFiles ?? []) {
    const cause = foreignFiles.get(realPathOf(path));
    if (cause !== undefined)
      throw new CommandError(`cannot use ${relative('.', path)}: ${cause}`, ExitCode.USAGE);
  }
  return { ...around, listed: { ...around.listed, foreignFiles } };
}
