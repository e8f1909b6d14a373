/**
 * Peers are services that identify each other by address. A task connects from its own address, but its service's name
 * resolves to the virtual IP, so Redis Sentinel would list one server twice and make it a replica of itself. Peers
 * therefore see each other under their virtual IPs, which also outlast a restart (VIP17).
 */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { serviceKey } from '../stack-names.ts';
import { LABELS } from '../labels/table.ts';

export const PEER_LABEL = LABELS.peer.key;
export const PEER_VALUES: readonly string[] = ['true', 'false'];

const REDIS = /redis|valkey/i;
const REDIS_SERVER = /(?:redis|valkey)-server/;
const REDIS_PORT = 6379;

export function isRedis({ annotations, task, endpoint }: ServiceSpec): boolean {
  if (task.runtime?.case !== 'container') return false;
  const { image, command, args } = task.runtime.value;
  return (
    REDIS.test(image) ||
    REDIS.test(serviceKey(annotations, task.networks)) ||
    [...command, ...args].some((word) => REDIS_SERVER.test(word)) ||
    (endpoint?.ports ?? []).some(({ targetPort }) => targetPort === REDIS_PORT)
  );
}

export function isPeer(spec: ServiceSpec): boolean {
  const value = spec.annotations.labels[PEER_LABEL];
  if (value !== undefined) return value === 'true';
  return hasComposeDefaults(spec.annotations) && isRedis(spec);
}

/** Several replicas keep their own addresses, because their peers must tell them apart. */
export const isSinglePeer = (spec: ServiceSpec): boolean =>
  spec.mode?.case === 'replicated' && spec.mode.value.replicas <= 1n && isPeer(spec);
