/** Finds services whose settings expect the addresses of Compose's networks (MNG3). */
import { containerOf } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';

const BRIDGE_SUBNET = /\b172\.(?:1[6-9]|2\d|3[01])\.0\.0\/\d/;
/** It contains the default pool. */
const ALL_OF_TEN = /\b10\.0\.0\.0\/8\b/;
/** The flag, the directive, or the variable that sets up a Sentinel. Its clients have none of them. */
const SENTINEL = /--sentinel(?![\w-])|\bsentinel monitor\b|SENTINEL_QUORUM=|-sentinel \S+\.conf\b/;
const ANNOUNCES_NAMES = /announce[-_]hostnames\W+yes/i;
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

const isSentinel = (spec: ServiceSpec, draft: Draft): boolean =>
  settingsOf(spec, draft).some((text) => SENTINEL.test(text));

/** The services that a Sentinel identifies by address: those that its settings name, or else possibly any. */
export function monitoredByAddress(spec: ServiceSpec, draft: Draft): readonly ServiceSpec[] {
  if (!isSentinel(spec, draft)) return [];
  const settings = settingsOf(spec, draft).join('\n').replaceAll(COMMENTS, '');
  if (ANNOUNCES_NAMES.test(settings)) return [];
  const words = new Set(settings.split(/[^\w.-]+/));
  const servers = draft.desired.services.filter((each) => !isSentinel(each, draft));
  const named = servers.filter(({ task }) =>
    task.networks.flatMap(({ aliases }) => aliases).some((alias) => words.has(alias)),
  );
  return named.length > 0 ? named : servers;
}
