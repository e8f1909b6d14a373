/** Services whose visitors appear with a private address (MNG32). */
import {
  type AddressLoss,
  addressLoss,
  visitedPorts,
} from '../../../../shared/client/client-address.ts';
import {
  nodeName,
  nodeNames,
  skeinCommand,
} from '../../../../shared/client/diagnosis/diagnosis.ts';
import { CLIENT_ADDRESS_LABEL } from '../../../../shared/model/networks/client-address.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Facts } from './facts.ts';
import type { Finding, Fix } from './finding.ts';

/** Mail, DNS and web servers commonly trust private addresses. */
const TRUSTING_PORTS: ReadonlySet<number> = new Set([25, 53, 80, 443, 465, 587, 8080, 8443]);
const HOST_MODE = 'publish the port with "mode: host"';

function fixOf(loss: AddressLoss, name: string): Fix {
  switch (loss.cause) {
    case 'old-default':
      return {
        commands: [
          skeinCommand('service', 'update', '--label-add', `${CLIENT_ADDRESS_LABEL}=keep`, name),
        ],
        compose: `deploy: { labels: { ${CLIENT_ADDRESS_LABEL}: keep } }`,
      };
    case 'process':
      return { advice: `Its tasks are not containers; ${HOST_MODE}` };
    case 'internal-networks':
      return { advice: 'All its networks are internal; add one that is not' };
    case 'old-nodes':
      return { advice: `Run this version of Skein on ${nodeNames(loss.nodes)}, or ${HOST_MODE}` };
    case 'unable-node':
      break;
  }
  return {
    advice: `Node ${nodeName(loss.node)} cannot keep addresses: ${loss.problem}. Fix that, or ${HOST_MODE}`,
  };
}

export function* ofClientAddresses({ services, networks, hosts }: Facts): Generator<Finding> {
  const specs = new Map(networks.map(({ id, spec }) => [id, spec]));
  for (const service of services) {
    const loss = addressLoss(service.spec, hosts.nodes, (id) => specs.get(id));
    if (loss === undefined) continue;
    const { name } = service.spec.annotations;
    const isTrusting = visitedPorts(service.spec).some(
      ({ publishedPort, targetPort }) =>
        TRUSTING_PORTS.has(publishedPort) || TRUSTING_PORTS.has(targetPort),
    );
    yield {
      code: 'client-address',
      severity: isTrusting ? 'risk' : 'note',
      kind: 'service',
      name,
      stack: stackOf(service) ?? '',
      hosts: [],
      text: `service ${name} sees the visitors of its published ports with a private address, so its rules for private networks let them in`,
      ...fixOf(loss, name),
    };
  }
}
