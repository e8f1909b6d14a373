/** The store's objects as Docker's API returns them. Every API version gets every field, as from a Docker Engine. */
import { hasImpliedOrder, withImpliedConfig } from '../model/services/routed-updates.ts';
import { withDefaults } from '../model/services/service-defaults.ts';
import { Cluster, Config, type Network, Node, Secret, Service, Task } from '../wire/gen/objects.ts';
import { NetworkSpec, ServiceSpec } from '../wire/gen/specs.ts';
import type { Codec } from '../wire/runtime.ts';
import { subjectAndKeyOf } from './certificate.ts';
import { compile, type JsonObject, type Table } from './field.ts';
import { CLUSTER, CONFIG, NETWORK_SPEC, NODE, SECRET, SERVICE, TASK } from './object-fields.ts';
import { SERVICE_SPEC } from './spec-fields.ts';
import { timeJson, writer } from './write.ts';

const writerOf = <T>({ name }: Codec<T>, table: Table): ((message: T) => JsonObject) =>
  writer(compile(name, table));

export const serviceSpecJson = writerOf(ServiceSpec, SERVICE_SPEC);
export const taskJson = writerOf(Task, TASK);
export const nodeJson = writerOf(Node, NODE);
export const secretJson = writerOf(Secret, SECRET);
export const configJson = writerOf(Config, CONFIG);

const serviceFields = writerOf(Service, SERVICE);
const clusterFields = writerOf(Cluster, CLUSTER);
const networkFields = writerOf(NetworkSpec, NETWORK_SPEC);

/**
 * Clients send back what they read, and fill a missing update config with zeros. So Skein's own defaults
 * are always shown (SVC97), and an order that nobody has named is empty (SVC94).
 */
function serviceJsonWith(service: Service, shown: ServiceSpec): JsonObject {
  const implied = withImpliedConfig(service.spec);
  const json = serviceFields({ ...service, spec: shown });
  if (!hasImpliedOrder(implied)) return json;
  const spec = serviceSpecJson({ ...shown, update: shown.update ?? implied.update });
  const UpdateConfig = Object.assign({}, spec['UpdateConfig'], { Order: '' });
  return { ...json, Spec: { ...spec, UpdateConfig } };
}

export const serviceJson = (service: Service): JsonObject => serviceJsonWith(service, service.spec);

/** A job gets the defaults of updates too, as it does from Docker. */
export function serviceJsonWithDefaults(service: Service): JsonObject {
  const { spec } = service;
  const isJob = spec.mode?.case === 'replicatedJob' || spec.mode?.case === 'globalJob';
  const filled = withDefaults(isJob ? { ...spec, mode: undefined } : spec);
  return serviceJsonWith(service, { ...filled, mode: spec.mode });
}

/** The cluster without its join tokens, as `/info` has it. */
export function clusterJson(cluster: Cluster): JsonObject {
  const { caCert, rootRotation } = cluster.rootCa;
  const { DefaultAddrPool, SubnetSize, DataPathPort, ...first } = clusterFields(cluster);
  const TrustRoot = Buffer.from(caCert).toString();
  const issuer = subjectAndKeyOf(TrustRoot);
  return {
    ...first,
    TLSInfo: { TrustRoot, CertIssuerSubject: issuer?.subject, CertIssuerPublicKey: issuer?.key },
    RootRotationInProgress: rootRotation !== undefined,
    // The control API fills in the default pool, and Docker does not.
    DefaultAddrPool: cluster.defaultAddressPool.join() === '10.0.0.0/8' ? null : DefaultAddrPool,
    SubnetSize,
    DataPathPort,
  };
}

/** The spec with the driver and the addresses that the allocator chose, once it has. */
export function allocatedSpec({ spec, driverState, ipam }: Network): NetworkSpec {
  const driverConfig = driverState && {
    ...driverState,
    name: driverState.name || (spec.driverConfig?.name ?? ''),
  };
  return { ...spec, driverConfig: driverConfig ?? spec.driverConfig, ipam: ipam ?? spec.ipam };
}

/** A network as `/networks` shows it. */
export function networkJson(network: Network): JsonObject {
  const { Name, ...rest } = networkFields(allocatedSpec(network));
  const Created = timeJson(network.meta.createdAt);
  return { Name, Id: network.id, Created, Scope: 'swarm', ...rest };
}
