/** Finds services whose settings expect the addresses of Compose's networks (MNG3). */
import { containerOf } from '../../../spec/edit.ts';
import { EndpointSpecResolutionMode, type ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';

const BRIDGE_SUBNET = /\b172\.(?:1[6-9]|2\d|3[01])\.0\.0\/\d/;
/** It contains the default pool. */
const ALL_OF_TEN = /\b10\.0\.0\.0\/8\b/;

export const hasVirtualIp = ({ endpoint, task }: ServiceSpec): boolean =>
  endpoint?.mode !== EndpointSpecResolutionMode.DNSRR &&
  // The host's network has no aliases, and no virtual IP.
  task.networks.some(({ aliases }) => aliases.length > 0);

/** The spec as the files have it. A service that the deploy leaves out stays as it is. */
export const asWritten = (spec: ServiceSpec, { desired }: Draft): ServiceSpec =>
  desired.services.find(({ annotations }) => annotations.name === spec.annotations.name) ?? spec;

export function commandLineOf(spec: ServiceSpec): string {
  const { command, args } = containerOf(spec);
  return [...command, ...args].join(' ');
}

/** Reads the variables, the command and the files, except those that travel as an archive. */
export function settingsOf(spec: ServiceSpec, draft: Draft): readonly string[] {
  const { desired } = draft;
  const written = asWritten(spec, draft);
  const { env, secrets, configs } = containerOf(written);
  const names = new Set([
    ...secrets.map(({ secretName }) => secretName),
    ...configs.map(({ configName }) => configName),
  ]);
  const files = [...desired.secrets, ...desired.configs]
    .filter(({ name }) => names.has(name))
    .map(({ data }) => Buffer.from(data).toString('latin1'));
  return [env.join('\n'), commandLineOf(written), ...files];
}

export function expectsBridgeSubnet(spec: ServiceSpec, draft: Draft): boolean {
  if (draft.desired.networks.some(({ ipam }) => ipam?.configs.length)) return false;
  return settingsOf(spec, draft).some((text) => BRIDGE_SUBNET.test(text) && !ALL_OF_TEN.test(text));
}
