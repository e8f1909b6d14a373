/**
 * The only place that distinguishes Compose files from cluster files. It goes by content: a file is Compose unless
 * it uses something that only cluster files have.
 */
import { SERVICE } from '../schema.ts';
import type { Tree } from '../source/tree.ts';
import { treeOf } from '../source/yaml.ts';
import { SERVICE_KEYS } from './keys.ts';
import type { Source } from './project/project.ts';
import { entriesOf, wordOf } from './trees.ts';

/** Top-level keys that only one kind has. */
const CLUSTER_ONLY = ['manager', 'workers'];
const COMPOSE_ONLY = ['version', 'include', 'x-skein'];

export type FileKind = 'compose' | 'cluster';

const isOfCompose = (key: string): boolean => key === 'deploy' || Object.hasOwn(SERVICE_KEYS, key);
const isOfCluster = (key: string): boolean => Object.hasOwn(SERVICE.parts, key);

/** Undefined for a file that fits both kinds and is not called `cluster.yaml`. */
export function fileKind({ path, bytes }: Source): FileKind | undefined {
  const { tree } = treeOf(new TextDecoder().decode(bytes), path);
  const top = entriesOf(tree);
  const services = [...entriesOf(top.get('services')?.value).values()].map(({ value }) => value);
  const volumes = top.get('volumes')?.value;
  const isCompose =
    COMPOSE_ONLY.some((key) => top.has(key)) || (volumes !== undefined && !setsModes(volumes));
  if (isCompose || services.some(speaksCompose)) return 'compose';
  const isCluster = CLUSTER_ONLY.some((key) => top.has(key)) || services.some(speaksCluster);
  return isCluster || /(?:^|\/)cluster\.ya?ml$/i.test(path) ? 'cluster' : undefined;
}

/** Whether it is a cluster file for `cluster apply`. */
export const namesServers = ({ path, bytes }: Source): boolean =>
  entriesOf(treeOf(new TextDecoder().decode(bytes), path).tree).has('servers');

/** A cluster file lists volumes only to set their `mode`, which Compose has under `x-skein`. */
const setsModes = (volumes: Tree): boolean =>
  [...entriesOf(volumes).values()].some(({ value }) => entriesOf(value).has('mode'));

function speaksCompose(service: Tree): boolean {
  const restart = wordOf(entriesOf(service).get('restart')?.value) ?? '';
  const hasItsWord = /^(?:always|unless-stopped|no|on-failure:\d+)$/.test(restart);
  return (
    hasItsWord || [...entriesOf(service).keys()].some((k) => isOfCompose(k) && !isOfCluster(k))
  );
}

function speaksCluster(service: Tree): boolean {
  const restart = entriesOf(service).get('restart')?.value;
  const hasItsWord = restart?.kind === 'entries' || /^(?:any|none)$/.test(wordOf(restart) ?? '');
  return (
    hasItsWord || [...entriesOf(service).keys()].some((k) => isOfCluster(k) && !isOfCompose(k))
  );
}
