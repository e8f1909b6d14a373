/** Keeps key files out of a sent directory, and finds those that an earlier deploy has sent (KEYF4, KEYF5). */
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { pathsText } from '../../../shared/client/consequences/sent-files.ts';
import { holds } from '../../../shared/client/deploy/versions.ts';
import { dataDigestOf } from '../../../shared/host/file-archive.ts';
import { bytesEqual } from '../../../shared/kit/deep-equal.ts';
import type { LocalProject } from '../../../shared/stack/outside.ts';
import { exclusionTest, ignoreAdvice } from '../images/dockerignore.ts';
import { contentIfFile, type KeyFile, keyFilesOf, pathBelow } from '../key-files/key-files.ts';
import type { BindSource } from './bind-sources.ts';
import { reading } from './local-files.ts';
import { isCovered } from './sent-files.ts';
import type { StoredBinds } from './stored-binds.ts';

type Withheld = {
  /** Below the source. They need not exist on this machine. */
  readonly paths: ReadonlySet<string>;
  readonly refusal: readonly string[];
};

/** The deployed files that this machine lacks, and that have the content of a key, which has moved since. */
function movedKeys(source: BindSource, keys: readonly KeyFile[], stored: StoredBinds): string[] {
  const archives = stored.archives.of(source);
  if (archives.length + stored.files.length === 0) return [];
  const contents = keys
    .flatMap(({ path, isDotEnv }) => (isDotEnv ? [] : (contentIfFile(path) ?? [])))
    .filter((data) => data.length > 0);
  const digests = contents.map(dataDigestOf);
  const archived = archives
    .flatMap(({ outline }) => outline)
    .filter(({ kind, data }) => kind === 'file' && digests.some((it) => bytesEqual(it, data)))
    .map(({ path }) => path);
  const single = stored.files
    .filter(({ name }) => name.startsWith(`${source.name}/`))
    .filter(({ secret }) => contents.some((data) => holds(secret.spec.annotations.labels, data)))
    .map(({ name }) => name.slice(source.name.length + 1));
  return [...archived, ...single].filter((path) => !existsSync(join(source.path, path)));
}

/** @throws Unsendable, CommandError */
export async function withheldIn(
  source: BindSource,
  project: LocalProject,
  stored: StoredBinds,
): Promise<Withheld> {
  const { name, path, uses } = source;
  if (reading(name, () => statSync(path, { throwIfNoEntry: false }))?.isDirectory() === false)
    return { paths: new Set(), refusal: [] };
  const keys = await keyFilesOf(project, path);
  const paths = new Set([
    ...keys.flatMap((key) => pathBelow(path, key) ?? []),
    ...movedKeys(source, keys, stored),
    // Earlier releases still have a key that has left the project.
    ...stored.withheldOf(source).filter((below) => !existsSync(join(path, below))),
  ]);
  const rules = { context: project.directory, dockerfile: undefined, dockerfileInline: '' };
  const refusal = keys.flatMap((key) => {
    const below = key.isDotEnv ? pathBelow(path, key) : undefined;
    if (below === undefined || uses.every((use) => isCovered(use, below))) return [];
    const line = pathBelow(project.directory, key) ?? '.env';
    const isPresent = existsSync(key.path) || stored.hasSent(source, below);
    if (!isPresent || exclusionTest(rules)(line)) return [];
    return [
      `cannot send ${name} to the cluster: it contains the secrets in ${below}, which the stored variables replace`,
      ...ignoreAdvice(rules, [line]),
      '  A program that reads the file needs "env_file: .env" instead',
    ];
  });
  return { paths, refusal };
}

export function withheldDetails({ path, withheld = new Set() }: BindSource): readonly string[] {
  const present = [...withheld].filter((below) => existsSync(join(path, below)));
  return present.length === 0 ? [] : [`leave out the secrets in ${pathsText(present.toSorted())}`];
}

/** @param deleted for a volume: the paths that its node will delete */
export function rotationWarnings(
  source: BindSource,
  stored: StoredBinds,
  deleted?: readonly string[],
): readonly string[] {
  const sent = [...(source.withheld ?? [])]
    .filter((below) => stored.hasSent(source, below) || deleted?.includes(below) === true)
    .toSorted();
  if (sent.length === 0) return [];
  const staying = sent.filter((below) => deleted?.includes(below) === false);
  return [
    `an earlier deploy sent ${source.name} with the secrets in ${pathsText(sent)}. Rotate them: the services ` +
      'could read and serve them, and earlier releases still contain them',
    ...(staying.length === 0
      ? []
      : [
          `volume ${stored.volumeOf(source)} may keep ${pathsText(staying)} if a container has changed the ` +
            'file, or the node is down or needs an upgrade. Delete it with "skein exec"',
        ]),
  ];
}
