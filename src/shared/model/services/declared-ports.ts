/** The container ports that a service's file declares: in routes, `ports` and `expose`. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { PortConfigProtocol } from '../../wire/gen/types.ts';
import { routedPorts } from '../routes/routed-ports.ts';
import { LABELS } from '../labels/table.ts';

/** The TCP ports of `expose`. Not below `com.skein.`, and stored services have it under this name. */
export const EXPOSED_LABEL = LABELS.exposedPorts.key;

/** A service's spec, or the copies in a task: its `serviceAnnotations` and `endpoint`. */
type Declaring = {
  readonly annotations: Pick<ServiceSpec['annotations'], 'labels'>;
  readonly endpoint: Pick<NonNullable<ServiceSpec['endpoint']>, 'ports'> | undefined;
};

export function declaredTcpPorts({ annotations: { labels }, endpoint }: Declaring): number[] {
  const published = (endpoint?.ports ?? []).flatMap(({ protocol, targetPort }) =>
    protocol === PortConfigProtocol.TCP ? targetPort : [],
  );
  const exposed = Array.from(labels[EXPOSED_LABEL]?.match(/\d+/g) ?? [], Number);
  return [...new Set([...routedPorts(labels), ...published, ...exposed])];
}

/** Also true for a published UDP port. */
export const declaresPort = (service: Declaring): boolean =>
  (service.endpoint?.ports.length ?? 0) > 0 || declaredTcpPorts(service).length > 0;
