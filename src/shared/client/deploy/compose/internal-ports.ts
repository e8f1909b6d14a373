/** Compose publishes no port of a service that is only on internal networks. Skein keeps those on loopback (MNG172). */
import {
  addressesOf,
  portLabel,
  portOptionsOf,
  portOptionsText,
  withAddresses,
} from '../../../model/networks/port-options.ts';
import { isEngineNode, isLoopback } from '../../../model/nodes/engines.ts';
import { declaredTcpPorts, EXPOSED_LABEL } from '../../../model/services/declared-ports.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { type PortConfig, PortConfigPublishMode } from '../../../wire/gen/types.ts';
import { portTexts } from '../../diagnosis/published-ports.ts';
import type { Draft } from '../draft.ts';

function isOnlyInternal({ task: { networks } }: ServiceSpec, { desired, current }: Draft): boolean {
  const known = [...desired.networks, ...current.networks.map(({ spec }) => spec)];
  const isInternal = (name: string): boolean =>
    known.find(({ annotations }) => annotations.name === name)?.internal === true;
  return networks.length > 0 && networks.every(({ target }) => isInternal(target));
}

export function withoutInternalPorts(spec: ServiceSpec, draft: Draft): ServiceSpec {
  const { annotations, endpoint } = spec;
  if (endpoint === undefined || !isOnlyInternal(spec, draft)) return spec;
  const labels = { ...annotations.labels };
  const [ports, closed]: [PortConfig[], PortConfig[]] = [[], []];
  for (const port of endpoint.ports) {
    const options = portOptionsOf(annotations.labels, port);
    const local = addressesOf(options).filter(isLoopback);
    (local.length > 0 ? ports : closed).push(port);
    if (local.length > 0) labels[portLabel(port)] = portOptionsText(withAddresses(options, local));
    else delete labels[portLabel(port)];
  }
  if (closed.length > 0) {
    draft.notes.push(
      `service ${annotations.name} is only on internal networks, so other hosts cannot reach ${portTexts({ spec }, closed).join(', ')}; ` +
        'to allow that, add a network that is not internal',
    );
    // The service still listens on these ports, which decides its readiness and its update order.
    const declared = declaredTcpPorts(spec).join(',');
    if (declared !== '') labels[EXPOSED_LABEL] = declared;
  }
  return { ...spec, annotations: { ...annotations, labels }, endpoint: { ...endpoint, ports } };
}

const takesAddress = ({ publishMode, publishedPort }: PortConfig): boolean =>
  publishMode === PortConfigPublishMode.INGRESS && publishedPort > 0;

/**
 * Removing a port replaces a service's tasks, but a new address does not. This is `spec` with the ports that
 * `withoutInternalPorts` took from `written`, on loopback. Undefined if there are none, or an address cannot close them.
 */
export function withLoopbackPorts(
  spec: ServiceSpec,
  written: ServiceSpec,
  { current }: Draft,
): ServiceSpec | undefined {
  const kept = new Set(spec.endpoint?.ports.map(portLabel));
  const closed = (written.endpoint?.ports ?? []).filter((port) => !kept.has(portLabel(port)));
  if (closed.length === 0 || !closed.every(takesAddress) || current.nodes.some(isEngineNode))
    return undefined;
  const labels = { ...spec.annotations.labels };
  for (const port of closed) labels[portLabel(port)] = 'address=127.0.0.1';
  return { ...spec, annotations: { ...spec.annotations, labels }, endpoint: written.endpoint };
}
