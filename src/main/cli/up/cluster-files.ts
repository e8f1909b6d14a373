/** Finds the files of `skein up` and `skein down`, and the state directory of their cluster. */
import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import type { BuildScope } from '../../../shared/stack/build.ts';
import type { DesiredCluster } from '../../../shared/stack/cluster-file.ts';
import { clusterName } from '../../../shared/stack/cluster-name.ts';
import { type FileKind, fileKind, namesServers } from '../../../shared/stack/compose/kind.ts';
import type { Source } from '../../../shared/stack/compose/project/project.ts';
import { machine } from '../machine.ts';
import { ConfigError } from '../../../shared/stack/problems.ts';
import { readDesired } from '../../../shared/stack/read.ts';
import { CommandError, reading } from '../command-error.ts';
import { type ClusterRecord, readRecord, stateDirFor } from './state.ts';
import { COMPOSE_NAMES, overridesOf } from '../project.ts';
import { fileSource, stackListIn } from '../project-sources.ts';

/** Looked for in the current directory if no file is named. */
const NAMES = ['cluster.yaml', ...COMPOSE_NAMES];

export type ClusterFiles = {
  /** The first file. */
  readonly path: string;
  readonly sources: readonly [Source, ...Source[]];
  readonly kind: FileKind;
  readonly stateDir: string;
};

/**
 * @param named the file; undefined to search the current directory
 * @param stateDir undefined for the default of this cluster's name
 * @throws CommandError if the file cannot be read
 */
export async function clusterFiles(
  named: string | undefined,
  stateDir: string | undefined,
): Promise<ClusterFiles> {
  const present = NAMES.filter((name) => existsSync(name));
  const path = named ?? present.find((name) => !namesServers(sourceAt(name))) ?? present[0];
  if (path === undefined) {
    throw new CommandError(
      `cannot find ${NAMES.slice(0, 2).join(' or ')} in the current directory; give the path of a file`,
    );
  }
  const first = sourceAt(path);
  if (namesServers(first)) {
    throw new CommandError(
      `${path} describes real servers, not a cluster on this machine; use "skein cluster apply"`,
    );
  }
  const others = named === undefined ? overridesOf(path).map(sourceAt) : [];
  const sources = [first, ...others] as const;
  const kind = fileKind(first) ?? (await kindSoFar(first, stateDir));
  const name = clusterName(first, machine, kind);
  return { path, sources, kind, stateDir: stateDir ?? (await stateDirFor(path, name)) };
}

function sourceAt(path: string): Source {
  return { path, bytes: reading(`the cluster file ${path}`, () => machine.readFile(path)) };
}

/** An ambiguous file keeps the kind with which its cluster was started; by default it is a Compose file. */
async function kindSoFar(source: Source, stateDir: string | undefined): Promise<FileKind> {
  const name = clusterName(source, machine, 'cluster');
  const record = await readRecord(stateDir ?? (await stateDirFor(source.path, name)));
  return record === undefined ? 'compose' : (record.kind ?? 'cluster');
}

/** Loads the desired cluster. @throws CommandError with all errors */
export function desiredCluster(
  { path, sources, kind }: ClusterFiles,
  builds?: BuildScope,
): DesiredCluster {
  const [first] = sources;
  const named = sources.map((source) => source.path);
  const list = stackListIn(first, { 'compose-file': named, 'env-file': [], isLocal: true });
  const { paths, around = machine } = list?.filesOf(undefined) ?? {};
  const all = paths ? ([first, ...paths.slice(1).map(fileSource)] as const) : sources;
  try {
    return readDesired(all, { ...around, stored: 'ignored' }, kind, builds);
  } catch (error) {
    if (error instanceof ConfigError)
      throw new CommandError([`${path} is invalid`, ...error.message.split('\n')]);
    throw error;
  }
}

/**
 * Two files of one folder that make a cluster of the same name would remove each other's services.
 *
 * @throws CommandError that names both
 */
export function refuseOtherFile({ path }: ClusterFiles, record: ClusterRecord | undefined): void {
  if (record === undefined || basename(record.file) === basename(path)) return;
  const other = join(dirname(resolve(path)), basename(record.file));
  if (!existsSync(other)) return;
  const source = sourceAt(other);
  const kind = fileKind(source) ?? record.kind ?? 'cluster';
  if (clusterName(source, machine, kind) !== record.name) return;
  throw new CommandError(
    `${basename(path)} and ${basename(record.file)} both define the cluster "${record.name}" ` +
      'and would remove each other\'s services; set a different "name:" in one of them, or ' +
      `delete ${basename(record.file)} if it is obsolete`,
  );
}
