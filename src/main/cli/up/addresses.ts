/** Where the services of a cluster on this machine are found: the last thing that `skein up` says. */
import { protocolWord, portAddresses } from '../../../shared/model/networks/port-options.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { PortConfigProtocol, type PortConfig } from '../../../shared/wire/gen/types.ts';
import { portsOfService } from '../../../shared/client/diagnosis/published-ports.ts';

/** By the port that the program has: what a browser is not made for is shown without a scheme. */
const NOT_HTTP = new Set([
  21, 22, 25, 53, 110, 143, 389, 1433, 1521, 1883, 2181, 3306, 4222, 5432, 5672, 6379, 9042, 9092,
  11_211, 27_017,
]);
const HTTPS = new Set([443, 8443]);

function linkOf(service: Service, port: PortConfig): string {
  const [address = ''] = portAddresses(service, port);
  const bracketed = address.includes(':') ? `[${address}]` : address;
  const place = `${bracketed === '' ? 'localhost' : bracketed}:${port.publishedPort}`;
  if (port.protocol !== PortConfigProtocol.TCP) return `${place}/${protocolWord(port.protocol)}`;
  if (NOT_HTTP.has(port.targetPort)) return place;
  return `${HTTPS.has(port.targetPort) ? 'https' : 'http'}://${place}`;
}

/** `web  http://localhost:8080`, a line for each port and each route. */
export function addressLines(
  services: readonly Service[],
  routes: readonly (readonly [service: string, url: string])[] = [],
): string {
  const ports = services.flatMap((service) =>
    portsOfService(service)
      .filter(({ publishedPort }) => publishedPort > 0)
      .map((port) => [service.spec.annotations.name, linkOf(service, port)] as const),
  );
  const lines = [...ports, ...routes];
  const width = Math.max(0, ...lines.map(([name]) => name.length));
  return lines.map(([name, link]) => `    ${name.padEnd(width)}  ${link}\n`).join('');
}
