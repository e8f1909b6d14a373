/** Changes that open a port to clients which Docker would keep out (MNG35). */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { HOST_BINDING_PLUGIN } from '../../../model/networks/default-address.ts';
import { TUNNEL_PLUGIN } from '../../../model/nodes/engines.ts';
import { pluginOf } from '../../../model/nodes/plugins.ts';
import { labelledRoutes } from '../../../model/routes/http-routes.ts';
import type { Network, Node } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import {
  NodeStatusState,
  type PortConfig,
  PortConfigPublishMode,
} from '../../../wire/gen/types.ts';
import { type Finding, warning } from '../../consequences/facts.ts';
import { nodeName, skeinCommand } from '../../diagnosis/diagnosis.ts';
import {
  exposuresOf,
  exposuresText,
  type Hosts,
  isOpenInMesh,
} from '../../diagnosis/exposed-ports.ts';
import { portAddresses } from '../../diagnosis/published-ports.ts';
import { type Draft, nameOf } from '../draft.ts';

const portsOf = (spec: ServiceSpec): readonly PortConfig[] => spec.endpoint?.ports ?? [];

/** An older Skein on its engine's host, which reports neither the default address nor DOCKER-USER. */
const isUnchecked = (node: Node): boolean =>
  node.status.state === NodeStatusState.READY &&
  pluginOf(node, TUNNEL_PLUGIN) !== undefined &&
  pluginOf(node, HOST_BINDING_PLUGIN) === undefined;

const entrancesOf = (spec: ServiceSpec): readonly string[] => [
  ...portsOf(spec).flatMap((port) =>
    isOpenInMesh(spec, port) ? `${port.publishedPort}/${port.protocol}` : [],
  ),
  ...(labelledRoutes(spec.annotations.labels).length > 0 ? ['routes'] : []),
];

/** A container's bindings cannot change, and a label alone replaces no task. */
const keepsOldBinding = (before: ServiceSpec, spec: ServiceSpec): boolean =>
  deepEqual([before.task, before.endpoint], [spec.task, spec.endpoint]) &&
  portsOf(spec).some(
    (port) =>
      port.publishMode === PortConfigPublishMode.HOST &&
      !deepEqual(portAddresses({ spec: before }, port), portAddresses({ spec }, port)),
  );

/** A port that is exposed already is a problem, and does not hold up other changes. */
function* dangersOf(
  before: ServiceSpec | undefined,
  spec: ServiceSpec,
  hosts: Hosts,
): Iterable<string> {
  const known = new Set(
    before && exposuresOf(before, portsOf(before), hosts).map(({ reason }) => reason),
  );
  const added = exposuresOf(spec, portsOf(spec), hosts).filter(({ reason }) => !known.has(reason));
  if (added.length > 0) yield exposuresText(added);
  const open = new Set(before && entrancesOf(before));
  const older = entrancesOf(spec).every((each) => open.has(each))
    ? undefined
    : hosts.nodes.find(isUnchecked);
  if (older !== undefined)
    yield `cannot check whether Docker restricts its new ports: ${nodeName(older)} runs an older version of Skein; upgrade the cluster first`;
  if (before !== undefined && keepsOldBinding(before, spec))
    yield `its ports with mode: host keep their old address until you run "${skeinCommand('service', 'restart', spec.annotations.name)}"`;
}

export function* portDangers(
  { current, change }: Draft,
  networks: readonly Network[],
): Iterable<Finding> {
  const stored = new Map(current.services.map((service) => [nameOf(service), service.spec]));
  const byId = new Map(networks.map(({ id, spec }) => [id, spec]));
  const hosts: Hosts = {
    nodes: current.nodes,
    reported: current.ports ?? [],
    networkOf: (id) => byId.get(id),
  };
  for (const spec of change.specs) {
    const { name } = spec.annotations;
    for (const text of dangersOf(stored.get(name), spec, hosts))
      yield warning('port-exposed', name, '', `service ${name}: ${text}`);
  }
}
