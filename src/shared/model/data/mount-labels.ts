/** Settings of mounts for which SwarmKit's spec has no field. Each label's key ends with the mount's target. */
import type { Node } from '../../wire/gen/objects.ts';
import type { TaskSpec } from '../../wire/gen/specs.ts';
import { cleanPath } from '../tasks/docker-socket.ts';
import { LABELS } from '../labels/table.ts';
import { FACTS, hasFact } from '../nodes/facts.ts';

type Labels = Readonly<Record<string, string>>;

export const MOUNT_LABELS = {
  /** On a service, `true`: the leader may have the bind mount's source created (BIND8). */
  createPath: LABELS.createPath.key,
  /** On a container: the options of a tmpfs, as `mount` takes them. */
  tmpfs: LABELS.tmpfs.key,
  /** On a container: `z` or `Z`. */
  relabel: LABELS.relabel.key,
  /** On a container: `OWNED`, or a `KeptFile`. */
  file: LABELS.file.key,
} as const;

export type MountLabel = keyof typeof MOUNT_LABELS;

export const mountLabelKey = (kind: MountLabel, target: string): string =>
  MOUNT_LABELS[kind] + cleanPath(target);

export const mountLabel = (labels: Labels, kind: MountLabel, target: string): string | undefined =>
  labels[mountLabelKey(kind, target)];

export const hasMountLabel = (labels: Labels, kind: MountLabel): boolean =>
  Object.keys(labels).some((key) => key.startsWith(MOUNT_LABELS[kind]));

/** An engine also takes options such as `bind` and `shared`, which reach beyond the container. */
export const isTmpfsOption = (option: string): boolean =>
  /^(?:(?:uid|gid|mode)=\d+|(?:size|nr_inodes|nr_blocks)=\d+[kmgt%]?|(?:no)?(?:exec|suid|dev|(?:dir|rel|strict)?atime)|r[ow]|a?sync|dirsync|defaults)$/i.test(
    option,
  );

/** The secret or config belongs to the user that the container runs as. */
export const OWNED = 'owned';

/** On the secret of a writable file, `true`: Git ignores the file, so what a container writes to it is data. */
export const IGNORED_LABEL = LABELS.sentFileIgnored.key;

/** On the secret of a file: its owner in a container that starts as root, as `UID:GID` or `ANY_OWNER`. */
export const OWNER_LABEL = LABELS.sentFileOwner.key;

/** The file is from a machine on which Docker Desktop lets every user of a container use it. */
export const ANY_OWNER = 'any';

/** A sent file that some service can write to. Its node keeps one copy for all tasks of the stack. */
export type KeptFile = {
  /** As in the Compose file, such as `./acme.json`. */
  readonly name: string;
  /** Whether this mount is writable. */
  readonly writes: boolean;
  /** The file exists to be written, so its tasks stay on the node that has it. */
  readonly isState: boolean;
};

export const keptFileText = ({ name, writes, isState }: KeptFile): string =>
  `${writes ? 'rw' : 'ro'}${isState ? ',state' : ''}:${name}`;

export function keptFileAt(labels: Labels, target: string): KeptFile | undefined {
  const [, access, state, name] =
    /^(rw|ro)(,state)?:(.+)$/s.exec(mountLabel(labels, 'file', target) ?? '') ?? [];
  return name === undefined
    ? undefined
    : { name, writes: access === 'rw', isState: state !== undefined };
}

/** A secret is one version of a sent file, for all services of its stack. */
export type KeptVersion = KeptFile & { readonly secretId: string; readonly target: string };

const NONE: readonly KeptVersion[] = [];

export function keptVersionsOf(spec: TaskSpec): readonly KeptVersion[] {
  if (spec.runtime?.case !== 'container' || spec.runtime.value.secrets.length === 0) return NONE;
  const { secrets, labels } = spec.runtime.value;
  return secrets.flatMap(({ secretId, target: reference }) => {
    const target = reference?.value.name ?? '';
    const kept = keptFileAt(labels, target);
    return kept === undefined ? [] : { ...kept, secretId, target };
  });
}

/**
 * - `options`: it applies the labels `tmpfs` and `relabel`.
 * - `paths`: it sees its engine's file system, so it can examine paths.
 * - `files`: it also runs as root, so it applies the label `file` in full.
 * - `file-copies`: it can give a changed file to the leader, take one, and delete one.
 * - `file-volumes`: it can back up and restore a changed file.
 * - `previews`: it can say what a sent archive would change in a volume.
 * - `layers`: a restarted task gets the files that its last container wrote outside its mounts.
 * - `selinux`: its host enforces SELinux on containers.
 */
export type MountAbility =
  | 'options'
  | 'paths'
  | 'files'
  | 'file-copies'
  | 'file-volumes'
  | 'previews'
  | 'layers'
  | 'selinux';

export const hasMountAbility = (node: Pick<Node, 'description'>, ability: MountAbility): boolean =>
  hasFact(node, FACTS.mounts, ability);
