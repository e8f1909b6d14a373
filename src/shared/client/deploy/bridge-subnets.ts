/** Finds services whose settings expect the addresses of Compose's networks (MNG3). */
import { containerOf } from '../../spec/edit.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { Draft } from './draft.ts';

const BRIDGE_SUBNET = /\b172\.(?:1[6-9]|2\d|3[01])\.0\.0\/\d/;
/** It contains the default pool. */
const ALL_OF_TEN = /\b10\.0\.0\.0\/8\b/;

/** Reads the variables, the command and the files, except those that travel as an archive. */
export function expectsBridgeSubnet({ annotations }: ServiceSpec, { desired }: Draft): boolean {
  const spec = desired.services.find((each) => each.annotations.name === annotations.name);
  if (spec === undefined || desired.networks.some(({ ipam }) => ipam?.configs.length)) return false;
  const { env, command, args, secrets, configs } = containerOf(spec);
  const names = new Set([
    ...secrets.map(({ secretName }) => secretName),
    ...configs.map(({ configName }) => configName),
  ]);
  const files = [...desired.secrets, ...desired.configs]
    .filter(({ name }) => names.has(name))
    .map(({ data }) => Buffer.from(data).toString('latin1'));
  return [env.join('\n'), [...command, ...args].join(' '), ...files].some(
    (text) => BRIDGE_SUBNET.test(text) && !ALL_OF_TEN.test(text),
  );
}
