import type { Task } from '../../wire/gen/objects.ts';
import { type PortConfig, PortConfigPublishMode } from '../../wire/gen/types.ts';

/** The ports of a task that are published on every node. */
export const ingressPorts = ({ endpoint }: Task): readonly PortConfig[] =>
  (endpoint?.ports ?? []).filter(
    ({ publishMode }) => publishMode === PortConfigPublishMode.INGRESS,
  );
