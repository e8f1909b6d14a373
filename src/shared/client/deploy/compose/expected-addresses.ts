/** Finds services whose settings expect the addresses of Compose's networks (MNG3). */
import { isRedis } from '../../../model/networks/peer-services.ts';
import { containerOf } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';

const BRIDGE_SUBNET = /\b172\.(?:1[6-9]|2\d|3[01])\.0\.0\/\d/;
/** It contains the default pool. */
const ALL_OF_TEN = /\b10\.0\.0\.0\/8\b/;
/** The image, flag, directive or variable that sets up a Sentinel. Its clients have none of them. */
const SENTINEL =
  /^\S*(?:redis|valkey)-sentinel(?![\w-])|--sentinel(?![\w-])|\bsentinel monitor\b|SENTINEL_QUORUM=|-sentinel \S+\.conf\b/;
const ANNOUNCES_NAMES = /announce[-_]hostnames\W+yes/i;
/** With this variable, Bitnami's images announce the container's own address, unless the next one is set. */
const ANNOUNCES_ITSELF = /^(?:REDIS|VALKEY)_REPLICATION_MODE=/;
const ANNOUNCED_ADDRESS = /^(?:REDIS|VALKEY)_REPLICA_IP=./;
const REPLICATES = /\b(?:replicaof|slaveof)\b|_REPLICATION_MODE=/i;
const REDIS_CLUSTER = /cluster-enabled\W+yes|^(?:REDIS|VALKEY)_NODES=/im;
const CLUSTER_NODES_MIN = 3;
const CLUSTER_ANNOUNCES = /cluster[-_](?:announce[-_]ip|preferred[-_]endpoint[-_]type\W+hostname)/i;
/** A setting that lists who may connect, or whose forwarded headers count. */
const TRUSTS =
  /trust|allow|white[-_]?list|real[-_]?ip|internal[-_]?prox|mynetworks|^\s*host(?:ssl)?\s|^\s*Require host/i;
/** Such a setting names what clients ask for, and not where they come from. */
const NAMES_ITSELF = /origin|domain|(?:allowed|trusted)[-_]?hosts/i;
const COMMENTS = /^#.*/gm;

/** Reads the variables, the command and the files, except those that travel as an archive. */
function settingsOf({ annotations }: ServiceSpec, { desired }: Draft): readonly string[] {
  const spec = desired.services.find((each) => each.annotations.name === annotations.name);
  if (spec === undefined) return [];
  const { env, command, args, secrets, configs } = containerOf(spec);
  const names = new Set([
    ...secrets.map(({ secretName }) => secretName),
    ...configs.map(({ configName }) => configName),
  ]);
  const files = [...desired.secrets, ...desired.configs]
    .filter(({ name }) => names.has(name))
    .map(({ data }) => Buffer.from(data).toString('latin1'));
  return [env.join('\n'), [...command, ...args].join(' '), ...files];
}

export function expectsBridgeSubnet(spec: ServiceSpec, draft: Draft): boolean {
  if (draft.desired.networks.some(({ ipam }) => ipam?.configs.length)) return false;
  return settingsOf(spec, draft).some((text) => BRIDGE_SUBNET.test(text) && !ALL_OF_TEN.test(text));
}

const textOf = (spec: ServiceSpec, draft: Draft): string =>
  settingsOf(spec, draft).join('\n').replaceAll(COMMENTS, '');

/** Whether a setting that looks like a list of trusted clients names another service of the stack. */
export function trustsByName(spec: ServiceSpec, draft: Draft): boolean {
  const lines = textOf(spec, draft).split('\n');
  const settings = lines.filter((line) => TRUSTS.test(line) && !NAMES_ITSELF.test(line));
  const words = new Set(settings.flatMap((line) => line.split(/[^\w.-]+/)));
  return draft.desired.services
    .filter(({ annotations }) => words.size > 0 && annotations.name !== spec.annotations.name)
    .some(({ task }) =>
      task.networks.some(({ aliases }) => aliases.some((each) => words.has(each))),
    );
}

/** One that announces host names is left out, because it stores no address. */
export function isSentinel(spec: ServiceSpec, draft: Draft): boolean {
  const text = `${containerOf(spec).image}\n${textOf(spec, draft)}`;
  return SENTINEL.test(text) && !ANNOUNCES_NAMES.test(text);
}

const SENTINEL_WORDS = new WeakMap<Draft, ReadonlySet<string>>();

/** The words in the settings of all Sentinels. */
function sentinelWords(draft: Draft): ReadonlySet<string> {
  return SENTINEL_WORDS.getOrInsertComputed(draft, () => {
    const sentinels = draft.desired.services.filter((spec) => isSentinel(spec, draft));
    return new Set(sentinels.flatMap((spec) => textOf(spec, draft).split(/[^\w.-]+/)));
  });
}

/** Whether a Sentinel identifies the service by address: it is a replica, or a Sentinel's settings name it. */
export function isMonitored(spec: ServiceSpec, draft: Draft): boolean {
  const words = sentinelWords(draft);
  if (words.size === 0 || isSentinel(spec, draft)) return false;
  const aliases = spec.task.networks.flatMap((network) => network.aliases);
  return REPLICATES.test(textOf(spec, draft)) || aliases.some((alias) => words.has(alias));
}

/** Its configuration is on a host, in an archive or in its image. */
function hasUnreadConfiguration(spec: ServiceSpec): boolean {
  const { command, args, secrets, configs } = containerOf(spec);
  const isNamed = [...command, ...args].some((word) => /\.conf\b/.test(word));
  return isNamed && secrets.length + configs.length === 0 && isRedis(spec);
}

const mayBeCluster = (draft: Draft): boolean =>
  sentinelWords(draft).size === 0 &&
  draft.desired.services.values().filter(hasUnreadConfiguration).take(CLUSTER_NODES_MIN).toArray()
    .length === CLUSTER_NODES_MIN;

/** A node of a Redis Cluster stores the first address of its container, and sends it to clients. */
export function storesOwnAddress(spec: ServiceSpec, draft: Draft): boolean {
  const text = textOf(spec, draft);
  if (!isRedis(spec) || CLUSTER_ANNOUNCES.test(text)) return false;
  return REDIS_CLUSTER.test(text) || (hasUnreadConfiguration(spec) && mayBeCluster(draft));
}

export const setsAddresses = ({ desired }: Draft): boolean =>
  Object.values(desired.composeOnly ?? {}).some(({ addresses }) => addresses.length > 0);

export function announcesOwnAddress(spec: ServiceSpec): boolean {
  const { env } = containerOf(spec);
  return (
    env.some((one) => ANNOUNCES_ITSELF.test(one)) && !env.some((one) => ANNOUNCED_ADDRESS.test(one))
  );
}
