/** Converts mounts to the engine's API (SPEC.md, rules DOC2, DOC4, DOC11). */
import type Docker from 'dockerode';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountType, type Mount } from '../../../../shared/wire/gen/types.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';

type HostConfig = NonNullable<Docker.ContainerCreateOptions['HostConfig']>;
type MountSettings = NonNullable<HostConfig['Mounts']>[number];

/** A host file that is mounted read-only in the container. */
export type FileMount = { readonly source: string; readonly target: string };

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

const makesSource = ({ type, bindOptions }: Mount): boolean =>
  type === MountType.BIND && bindOptions?.createmountpoint === true;

/**
 * @param api the minor number of the API version
 * @throws FatalError if the engine would ignore a mount option
 */
export function storage(
  spec: ContainerSpec,
  files: readonly FileMount[],
  api: number,
): Pick<HostConfig, 'Binds' | 'Mounts'> {
  for (const mount of spec.mounts) {
    const unknown = NEWS.find((news) => api < news.api && news.asksFor(mount));
    if (unknown === undefined) continue;
    const { what, engine } = unknown;
    const text = `cannot mount ${mount.target}: ${what} requires Docker Engine ${engine} or later`;
    throw new FatalError(text);
  }
  // Older engines create a missing source only for the legacy `Binds`.
  const made = api < MAKES_SOURCES ? spec.mounts.filter(makesSource) : [];
  const mounts = spec.mounts.filter((mount) => !made.includes(mount)).map(mountSettings);
  const fileMounts = files.map(({ source, target }) => ({
    Type: 'bind' as const,
    Source: source,
    Target: target,
    ReadOnly: true,
  }));
  return { Binds: made.map(bindText), Mounts: [...mounts, ...fileMounts] };
}

/** The engine's error for a missing bind source names neither the node nor a remedy. */
export function withBindHint(error: unknown, hostname: string): unknown {
  if (!(error instanceof Error) || !error.message.includes('bind source path does not exist'))
    return error;
  return new FatalError(
    `${error.message} on node ${hostname}. For data, use a named volume instead, which Skein can move and ` +
      'back up. Otherwise create the path on that node, or set create_host_path on the mount',
    { cause: error },
  );
}

/** Indexed by the protobuf enum. */
const PROPAGATIONS = ['rprivate', 'private', 'rshared', 'shared', 'rslave', 'slave'] as const;
const CONSISTENCIES = [undefined, 'consistent', 'cached', 'delegated'] as const;

function propagation(mount: Mount): Docker.MountPropagation {
  return PROPAGATIONS[mount.bindOptions?.propagation ?? 0] ?? 'rprivate';
}

function bindText(mount: Mount): string {
  const options = [mount.readonly ? 'ro' : 'rw', propagation(mount)];
  return `${mount.source}:${mount.target}:${options.join(',')}`;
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

function bindSettings(mount: Mount): NonNullable<MountSettings['BindOptions']> {
  const options = mount.bindOptions;
  return {
    Propagation: propagation(mount),
    ...(options?.nonrecursive === true && { NonRecursive: true }),
    ...(options?.createmountpoint === true && { CreateMountpoint: true }),
    // Engines that predate this option never make read-only binds recursive.
    ...(options?.readonlynonrecursive === true && { ReadOnlyNonRecursive: true }),
    ...(options?.readonlyforcerecursive === true && { ReadOnlyForceRecursive: true }),
  };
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
