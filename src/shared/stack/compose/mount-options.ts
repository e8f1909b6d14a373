/** What a Compose file says about mounts beyond the service spec. A deploy applies it to services with Compose's defaults. */
import { posix } from 'node:path';
import { isTmpfsOption, type KeptFile } from '../../model/data/mount-labels.ts';
import type { Tree } from '../source/tree.ts';
import { entriesOf, itemsOf, textOf, wordOf } from './trees.ts';

export type MountOptions = {
  /** Its name in the cluster. */
  readonly service: string;
  readonly target: string;
  /** Compose creates the source of a bind mount unless this is set. */
  readonly needsSource?: true;
  readonly relabel?: string;
  /** The options of a tmpfs besides its size, its mode and the defaults. */
  readonly tmpfs?: readonly string[];
  /** A secret or config that the container's user must be able to read. */
  readonly file?: { readonly mode?: number; readonly kept?: KeptFile };
};

type Options = Omit<MountOptions, 'service'>;

/** Those that every tmpfs has, and those that the spec has fields for. */
const IN_SPEC = /^(?:r[ow]|no(?:exec|suid|dev)|defaults|mode=.*|size=[^%]*)$/;

function ofVolume(item: Tree): Options | readonly [] {
  if (item.kind === 'text') {
    const [, target = '', options = ''] = item.text.split(':');
    const relabel = options.split(',').findLast((option) => /^z$/i.test(option));
    return relabel === undefined ? [] : { target, relabel };
  }
  const bind = entriesOf(item).get('bind')?.value;
  const relabel = textOf(bind, 'selinux');
  const creates = textOf(bind, 'create_host_path') ?? textOf(item, 'create_host_path');
  const options = {
    ...(relabel !== undefined && /^z$/i.test(relabel) && { relabel }),
    ...(creates?.toLowerCase() === 'false' && { needsSource: true as const }),
  };
  return Object.keys(options).length === 0
    ? []
    : { target: textOf(item, 'target') ?? '', ...options };
}

function ofTmpfs(item: Tree): Options | readonly [] {
  const [target = '', options = ''] = (wordOf(item) ?? '').split(':');
  // The last of `exec` and `noexec` counts.
  const last = new Map(options.split(',').map((option) => [option.replace(/^no/, ''), option]));
  const tmpfs = [...last.values()].filter((each) => isTmpfsOption(each) && !IN_SPEC.test(each));
  return tmpfs.length === 0 ? [] : { target, tmpfs };
}

/** Compose ignores the `mode` of a file, so there it never locks the container's user out. */
function ofPayload(item: Tree, directory: string): Options | readonly [] {
  const keys = entriesOf(item);
  if (!keys.has('mode') || keys.has('uid') || keys.has('gid')) return [];
  const target = textOf(item, 'target') ?? textOf(item, 'source') ?? '';
  return { target: posix.resolve(directory, target), file: {} };
}

/** @param services by their names in the cluster */
export const mountOptionsIn = (services: ReadonlyMap<string, Tree>): readonly MountOptions[] =>
  [...services].flatMap(([service, value]) => {
    const items = (key: string): readonly Tree[] => itemsOf(entriesOf(value).get(key)?.value);
    return [
      ...items('volumes').flatMap(ofVolume),
      ...items('tmpfs').flatMap(ofTmpfs),
      ...items('secrets').flatMap((item) => ofPayload(item, '/run/secrets')),
      ...items('configs').flatMap((item) => ofPayload(item, '/')),
    ].map((options) => ({ service, ...options }));
  });
