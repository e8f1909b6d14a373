/**
 * Computes a *succession*: the ports on which a new task must listen, and reply to HTTP, before it
 * counts as running. They derive from the ports that the old task served (SVC92).
 */
import { declaredTcpPorts } from '../../../../../shared/model/services/declared-ports.ts';
import {
  type Succession,
  SUCCESSION_PORTS_MAX,
} from '../../../../../shared/model/services/succession.ts';
import type { InspectPortsResponse } from '../../../../../shared/wire/gen/routes.ts';
import type { ServiceSpec } from '../../../../../shared/wire/gen/specs.ts';
import { PortConfigProtocol } from '../../../../../shared/wire/gen/types.ts';

export type Declaring = Parameters<typeof declaredTcpPorts>[0];
export type Served = Pick<InspectPortsResponse, 'ports' | 'httpPorts'> &
  Pick<Succession, 'workingPorts'>;

const fixedTcpPorts = ({ endpoint }: Declaring) =>
  (endpoint?.ports ?? []).filter(
    ({ protocol, publishedPort }) => protocol === PortConfigProtocol.TCP && publishedPort !== 0,
  );

/**
 * Returns the container ports of the old spec (`before`) that match `port` in the new spec. One is
 * `port` itself. The others had the same published port: if `80:3000` became `80:8000`, port 8000
 * matches both 8000 and 3000.
 */
function formerPorts(port: number, spec: ServiceSpec, before: Declaring): number[] {
  const published = fixedTcpPorts(spec)
    .filter(({ targetPort }) => targetPort === port)
    .map(({ publishedPort }) => publishedPort);
  const former = fixedTcpPorts(before).filter((each) => published.includes(each.publishedPort));
  return [port, ...former.map(({ targetPort }) => targetPort)];
}

/**
 * Returns the ports on which the replacement of a running task must listen and reply to HTTP.
 * Returns undefined if the old task listened on no port, or only on ports that the Compose file no
 * longer declares.
 *
 * @param before the old task's spec
 */
export function successionAfter(
  served: Served,
  spec: ServiceSpec,
  before: Declaring,
): Succession | undefined {
  const declared = declaredTcpPorts(spec);
  const replacing = (old: readonly number[]): number[] =>
    declared.filter((port) => formerPorts(port, spec, before).some((each) => old.includes(each)));
  const kept = replacing(served.ports);
  const dropped = declared.length === 0 ? declaredTcpPorts(before) : [];
  const isAnywhere = kept.length === 0;
  const all = isAnywhere ? served.ports.filter((port) => !dropped.includes(port)) : kept;
  const ports = all.slice(0, SUCCESSION_PORTS_MAX);
  const replying = isAnywhere ? served.httpPorts : replacing(served.httpPorts);
  const httpPorts = ports.filter((port) => replying.includes(port));
  const { workingPorts = [] } = served;
  const ofMove = workingPorts.length > 0 && { workingPorts };
  return ports.length === 0
    ? undefined
    : { ports, httpPorts, isAnywhere, isRequired: true, ...ofMove };
}

/**
 * Returns the ports for a new task that replaces no running task. The task waits until it listens
 * on the ports that an earlier task did (`known`), but does not fail if it never does.
 */
export function successionOfKnown(known: Served, spec: ServiceSpec): Succession | undefined {
  const succession = successionAfter(known, spec, spec);
  return succession && { ...succession, isRequired: false };
}
