/** Mounts: `type=volume,source=data,target=/data,readonly`, and the short `data:/data:ro` of files. */
import {
  Mount,
  type MountBindOptions,
  MountBindOptionsPropagation,
  MountConsistency,
  MountType,
} from '../../wire/gen/types.ts';
import type { Init } from '../../wire/runtime.ts';
import { pairOf, readFields } from './fields.ts';
import { booleanOf, SyntaxProblem, wordOf } from './problem.ts';
import { bytesOf } from './quantities.ts';

export const MOUNT_TYPES = {
  bind: MountType.BIND,
  volume: MountType.VOLUME,
  tmpfs: MountType.TMPFS,
  npipe: MountType.NPIPE,
  cluster: MountType.CLUSTER,
} as const;
const PROPAGATIONS = {
  rprivate: MountBindOptionsPropagation.RPRIVATE,
  private: MountBindOptionsPropagation.PRIVATE,
  rshared: MountBindOptionsPropagation.RSHARED,
  shared: MountBindOptionsPropagation.SHARED,
  rslave: MountBindOptionsPropagation.RSLAVE,
  slave: MountBindOptionsPropagation.SLAVE,
} as const;
/** What becomes of the mounts below a folder that is bound. */
const RECURSIONS = {
  enabled: {},
  disabled: { nonrecursive: true },
  writable: { readonlynonrecursive: true },
  readonly: { readonlyforcerecursive: true },
} as const;
const CONSISTENCIES = {
  default: MountConsistency.DEFAULT,
  consistent: MountConsistency.CONSISTENT,
  cached: MountConsistency.CACHED,
  delegated: MountConsistency.DELEGATED,
} as const;
const EXAMPLE = 'type=volume,source=data,target=/data';

export function mountTypeOf(text: string): MountType {
  if (text !== 'image') return wordOf(MOUNT_TYPES, text, 'a mount type');
  throw new SyntaxProblem(
    'cannot mount an image: the type "image" is not supported; add its files to the service\'s image with "COPY --from=IMAGE" in a Dockerfile',
  );
}

export const propagationOf = (text: string): MountBindOptionsPropagation =>
  wordOf(PROPAGATIONS, text, 'a propagation mode');

export const recursionOf = (text: string): Init<MountBindOptions> =>
  wordOf(RECURSIONS, text, 'a recursive bind mode');

export function tmpfsModeOf(text: string): number {
  if (/^[0-7]{1,5}$/.test(text)) return Number.parseInt(text, 8);
  throw new SyntaxProblem(`"${text}" is not a file mode; for example: 1777`);
}

/** A source that is a path is bound, another is a volume. */
export const mountTypeFor = (source: string): MountType =>
  /^[./~]/.test(source) ? MountType.BIND : MountType.VOLUME;

type Draft = {
  -readonly [K in keyof Init<Mount>]: Init<Mount>[K];
};

/** A mount of fields. */
export function mountOf(text: string): Mount {
  const mount: Draft = { type: MountType.VOLUME };
  const set = (change: Init<Mount>): void => void Object.assign(mount, change);
  const volume = (change: Init<NonNullable<Mount['volumeOptions']>>): void =>
    set({ volumeOptions: { ...mount.volumeOptions, ...change } });
  const driver = (change: Init<NonNullable<Mount['volumeOptions']>>['driverConfig']): void =>
    volume({ driverConfig: { ...mount.volumeOptions?.driverConfig, ...change } });
  const source = (value: string): void => set({ source: value });
  const target = (value: string): void => set({ target: value });
  const readonly = (value: string): void => set({ readonly: booleanOf(value) });
  const bind = (change: Init<MountBindOptions>): void =>
    set({ bindOptions: { ...mount.bindOptions, ...change } });
  const readers = {
    type: (value: string) => set({ type: mountTypeOf(value) }),
    source,
    src: source,
    target,
    dst: target,
    destination: target,
    readonly,
    ro: readonly,
    consistency: (value: string) =>
      set({ consistency: wordOf(CONSISTENCIES, value, 'a consistency mode') }),
    'bind-propagation': (value: string) => bind({ propagation: propagationOf(value) }),
    'bind-nonrecursive': (value: string) => bind({ nonrecursive: booleanOf(value) }),
    'bind-recursive': (value: string) => bind(recursionOf(value)),
    'bind-create-src': (value: string) => bind({ createmountpoint: booleanOf(value) }),
    'volume-nocopy': (value: string) => volume({ nocopy: booleanOf(value) }),
    'volume-subpath': (value: string) => volume({ subpath: value }),
    'volume-label': (value: string) => {
      const [key, label] = pairOf(value);
      volume({ labels: { ...mount.volumeOptions?.labels, [key]: label } });
    },
    'volume-driver': (value: string) => driver({ name: value }),
    'volume-opt': (value: string) => {
      const [key, option] = pairOf(value);
      const options = mount.volumeOptions?.driverConfig?.options;
      driver({ options: { ...options, [key]: option } });
    },
    'tmpfs-size': (value: string) =>
      set({ tmpfsOptions: { ...mount.tmpfsOptions, sizeBytes: bytesOf(value) } }),
    'tmpfs-mode': (value: string) =>
      set({ tmpfsOptions: { ...mount.tmpfsOptions, mode: tmpfsModeOf(value) } }),
  };
  const bare = ['readonly', 'ro', 'volume-nocopy', 'bind-nonrecursive', 'bind-create-src'];
  readFields(text, readers, { bare, example: EXAMPLE });
  return checked(Mount.create(mount), text);
}

/** `SOURCE:TARGET[:ro]` or a target alone. */
export function shortMountOf(text: string): Mount {
  if (/^[a-z-]+=/.test(text)) return mountOf(text);
  const parts = text.split(':');
  const [source = '', target = '', options = ''] = parts.length === 1 ? ['', text] : parts;
  if (parts.length > 3 || !['', 'ro', 'rw'].includes(options)) {
    throw new SyntaxProblem(`"${text}" is not a mount; for example: data:/data or ./web:/web:ro`);
  }
  const type = mountTypeFor(source);
  if (type === MountType.VOLUME && source.includes('/')) {
    const meant = source.startsWith('$') ? source.replace(/^\$(\w+)/, '${$1}') : `./${source}`;
    throw new SyntaxProblem(
      `"${text}": a volume name cannot contain "/"; for a directory, use ${meant}:${target}`,
    );
  }
  return checked(Mount.create({ type, source, target, readonly: options === 'ro' }), text);
}

/** What is wrong with a mount, as the end of a sentence about it. */
export function mountFlaw({ type, source, target }: Mount): string | undefined {
  if (target === '') return 'has no target';
  if (type === MountType.BIND && source === '') return 'is a bind mount without a source';
  return type === MountType.TMPFS && source !== '' ? 'is a tmpfs with a source' : undefined;
}

function checked(mount: Mount, text: string): Mount {
  const flaw = mountFlaw(mount);
  if (flaw !== undefined) throw new SyntaxProblem(`"${text}" ${flaw}, e.g. ${EXAMPLE}`);
  return mount;
}
