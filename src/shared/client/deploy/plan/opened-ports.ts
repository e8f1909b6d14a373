/** The lines of a plan that say which ports a service opens, and to whom (MNG171). */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { isWildcard, portAddresses } from '../../../model/networks/port-options.ts';
import { isLoopback } from '../../../model/nodes/engines.ts';
import { portText } from '../../../spec/syntax/ports.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { portTexts } from '../../diagnosis/published-ports.ts';

function audienceOf(addresses: readonly string[]): string {
  if (addresses.some(isWildcard)) return 'everyone';
  return addresses.every(isLoopback) ? 'its node only' : 'everyone who can reach that address';
}

const usesHostNetwork = (spec: ServiceSpec | undefined): boolean =>
  spec?.task.networks.some(({ target }) => target === 'host') === true;

/**
 * The lines have no `KEY: ` prefix, so the brief plan never shortens them.
 *
 * @param before undefined for a new service; both specs have the names of their networks
 */
export function openedPortLines(before: ServiceSpec | undefined, spec: ServiceSpec): string[] {
  const known = new Map(
    before?.endpoint?.ports.map((port) => [portText(port), portAddresses({ spec: before }, port)]),
  );
  const opened = (spec.endpoint?.ports ?? []).filter(
    (port) => !deepEqual(known.get(portText(port)), portAddresses({ spec }, port)),
  );
  const byAudience = Map.groupBy(opened, (port) => audienceOf(portAddresses({ spec }, port)));
  const lines = Array.from(byAudience, ([audience, ports]) => {
    const texts = portTexts({ spec }, ports, (port) =>
      port.publishedPort ? '' : 'on a free port',
    );
    return `open ${texts.join(', ')} to ${audience}`;
  });
  return usesHostNetwork(spec) && !usesHostNetwork(before)
    ? [...lines, 'open every port that it listens on to everyone (host network)']
    : lines;
}

export const isOpenedPortLine = (detail: string): boolean => detail.startsWith('open ');
