/** Converts mounts to the engine's API (SPEC.md, rules DOC2, DOC4, DOC11, DOC152, DOC153). */
import { existsSync } from 'node:fs';
import type Docker from 'dockerode';
import { looksLikeFile } from '../../../../shared/model/data/host-paths.ts';
import { isTmpfsOption, mountLabel } from '../../../../shared/model/data/mount-labels.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountType, type Mount } from '../../../../shared/wire/gen/types.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';
import { hasSelinux } from './selinux.ts';

type HostConfig = NonNullable<Docker.ContainerCreateOptions['HostConfig']>;
type MountSettings = NonNullable<HostConfig['Mounts']>[number];
type BindSettings = NonNullable<MountSettings['BindOptions']>;

/** A host file that is mounted in the container. */
export type FileMount = {
  readonly source: string;
  readonly target: string;
  readonly isWritable?: boolean;
  /** Other containers mount it too. */
  readonly isShared?: boolean;
};

/** From API 1.42, the engine can create the source of a bind mount. */
const MAKES_SOURCES = 42;

/** Options that older engines silently ignore, with the versions that introduced them. */
const NEWS: readonly {
  readonly what: string;
  readonly api: number;
  readonly engine: string;
  readonly asksFor: (mount: Mount) => boolean;
}[] = [
  {
    what: 'a volume subpath',
    api: 45,
    engine: '26.0',
    asksFor: ({ volumeOptions }) => (volumeOptions?.subpath ?? '') !== '',
  },
  {
    what: 'a recursively read-only bind mount',
    api: 44,
    engine: '25.0',
    asksFor: ({ bindOptions }) => bindOptions?.readonlyforcerecursive === true,
  },
  {
    what: 'setting tmpfs options',
    api: 46,
    engine: '27.0',
    asksFor: ({ tmpfsOptions }) => tmpfsOptionsOf(tmpfsOptions?.options ?? '').length > 0,
  },
  {
    what: 'a non-recursive bind mount that creates its source',
    api: MAKES_SOURCES,
    engine: '23.0',
    asksFor: (mount) => makesSource(mount) && mount.bindOptions?.nonrecursive === true,
  },
];

export const makesSource = ({ type, bindOptions }: Mount): boolean =>
  type === MountType.BIND && bindOptions?.createmountpoint === true;

/**
 * @param api the minor number of the API version
 * @throws FatalError if the engine would ignore a mount option
 */
export function storage(
  spec: ContainerSpec,
  files: readonly FileMount[],
  api: number,
  relabels = hasSelinux,
): Pick<HostConfig, 'Binds' | 'Mounts' | 'Tmpfs'> {
  for (const mount of spec.mounts) {
    const unknown = NEWS.find((news) => api < news.api && news.asksFor(mount));
    if (unknown === undefined) continue;
    const { what, engine } = unknown;
    const text = `cannot mount ${mount.target}: ${what} requires Docker Engine ${engine} or later`;
    throw new FatalError(text);
  }
  const Binds: string[] = [];
  const tmpfs = new Map<string, string>();
  const mounts: MountSettings[] = [];
  for (const mount of spec.mounts) {
    const relabel = relabelOf(spec, mount, relabels);
    const options = mountLabel(spec.labels, 'tmpfs', mount.target);
    // Only the legacy `Binds` relabel a source, and on older engines only they create one.
    if (relabel !== undefined || (api < MAKES_SOURCES && makesSource(mount)))
      Binds.push(bindText(mount, relabel));
    else if (mount.type === MountType.TMPFS && options !== undefined)
      tmpfs.set(mount.target, tmpfsText(mount, options));
    else mounts.push(mountSettings(mount));
  }
  const fileMounts = files.map(({ source, target, isWritable = false }) => ({
    Type: 'bind' as const,
    Source: source,
    Target: target,
    ReadOnly: !isWritable,
  }));
  const Mounts = [...mounts, ...fileMounts];
  return { Binds, Mounts, ...(tmpfs.size > 0 && { Tmpfs: Object.fromEntries(tmpfs) }) };
}

/** `Binds` would create a missing source, so that one is left for the engine to refuse. */
function relabelOf(spec: ContainerSpec, mount: Mount, relabels: () => boolean): string | undefined {
  const { type, source, target, bindOptions } = mount;
  const option = mountLabel(spec.labels, 'relabel', target);
  if (type !== MountType.BIND || (option !== 'z' && option !== 'Z') || !relabels())
    return undefined;
  if (`${source}${target}`.includes(':') || bindOptions?.nonrecursive === true)
    throw new FatalError(
      `cannot mount ${target}: ":${option}" needs a recursive bind mount, and paths without a colon`,
    );
  return makesSource(mount) || existsSync(source) ? option : undefined;
}

function tmpfsText({ target, readonly, tmpfsOptions }: Mount, label: string): string {
  const unknown = label.split(',').find((option) => !isTmpfsOption(option));
  if (unknown !== undefined)
    throw new FatalError(
      `cannot mount ${target}: ${JSON.stringify(unknown)} is not a supported tmpfs option`,
    );
  const { sizeBytes = 0, mode = 0 } = tmpfsOptions ?? {};
  return [
    label,
    ...(readonly ? ['ro'] : []),
    ...(sizeBytes > 0 ? [`size=${sizeBytes}`] : []),
    ...(mode > 0 ? [`mode=${mode.toString(8)}`] : []),
  ].join(',');
}

/** The engine's error for a missing bind source names neither the node nor a remedy. */
export function withBindHint(error: unknown, hostname: string): unknown {
  if (!(error instanceof Error) || !error.message.includes('bind source path does not exist'))
    return error;
  if (looksLikeFile(error.message))
    return new FatalError(
      `${error.message} on node ${hostname}. Create it there, or remove the mount`,
      { cause: error },
    );
  return new FatalError(
    `${error.message} on node ${hostname}. For data, use a named volume instead, which Skein can move and ` +
      'back up. Otherwise create the path on that node, or set create_host_path on the mount',
    { cause: error },
  );
}

/**
 * Indexed by the protobuf enum, which cannot tell `rprivate` from no choice. The engine's default is `rprivate` too,
 * except around its own directory, where it refuses that mode and uses `rslave`.
 */
const PROPAGATIONS = [undefined, 'private', 'rshared', 'shared', 'rslave', 'slave'] as const;
const CONSISTENCIES = [undefined, 'consistent', 'cached', 'delegated'] as const;

const propagationOf = ({ bindOptions }: Mount): Docker.MountPropagation | undefined =>
  PROPAGATIONS[bindOptions?.propagation ?? 0];

function bindText(mount: Mount, relabel: string | undefined): string {
  const options = [mount.readonly ? 'ro' : 'rw', propagationOf(mount), relabel];
  return `${mount.source}:${mount.target}:${options.filter(Boolean).join(',')}`;
}

function mountSettings(mount: Mount): MountSettings {
  const consistency = CONSISTENCIES[mount.consistency];
  const common = {
    Target: mount.target,
    ReadOnly: mount.readonly,
    ...(consistency !== undefined && { Consistency: consistency }),
  };
  switch (mount.type) {
    case MountType.BIND:
      return { ...common, Source: mount.source, Type: 'bind', BindOptions: bindSettings(mount) };
    case MountType.VOLUME: {
      const options = mount.volumeOptions;
      const driver = options?.driverConfig;
      const subpath = options?.subpath ?? '';
      return {
        ...common,
        Source: mount.source,
        Type: 'volume',
        VolumeOptions: {
          NoCopy: options?.nocopy ?? false,
          Labels: { ...options?.labels },
          DriverConfig: { Name: driver?.name ?? '', Options: { ...driver?.options } },
          ...(subpath !== '' && { Subpath: subpath }),
        },
      };
    }
    case MountType.TMPFS: {
      const options = mount.tmpfsOptions;
      const further = tmpfsOptionsOf(options?.options ?? '');
      return {
        ...common,
        Type: 'tmpfs',
        Source: '',
        TmpfsOptions: {
          SizeBytes: options?.sizeBytes ?? 0,
          Mode: options?.mode ?? 0,
          ...(further.length > 0 && { Options: further }),
        },
      };
    }
    case MountType.NPIPE:
    case MountType.CLUSTER:
      break;
  }
  throw new FatalError(`this node cannot mount ${mount.target}: unsupported mount type`);
}

function bindSettings(mount: Mount): BindSettings {
  const options = mount.bindOptions;
  const Propagation = propagationOf(mount);
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- dockerode's type requires Propagation, the engine does not
  return {
    ...(Propagation !== undefined && { Propagation }),
    ...(options?.nonrecursive === true && { NonRecursive: true }),
    ...(options?.createmountpoint === true && { CreateMountpoint: true }),
    // Engines that predate this option never make read-only binds recursive.
    ...(options?.readonlynonrecursive === true && { ReadOnlyNonRecursive: true }),
    ...(options?.readonlyforcerecursive === true && { ReadOnlyForceRecursive: true }),
  } as BindSettings;
}

/** Docker's clients encode the options as a JSON list of lists, or as `null` for none. */
function tmpfsOptionsOf(text: string): readonly (readonly string[])[] {
  if (text === '') return [];
  const refuse = (): never => {
    throw new FatalError(
      `invalid tmpfs options ${JSON.stringify(text)}: expected a list of lists of strings`,
    );
  };
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    return refuse();
  }
  if (parsed === null) return [];
  if (!Array.isArray(parsed)) return refuse();
  return parsed.map((option: unknown) =>
    Array.isArray(option) && option.every((word) => typeof word === 'string') ? option : refuse(),
  );
}
