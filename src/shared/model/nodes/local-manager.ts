/** The node labels of a Docker Engine that shares its host with a Skein manager. That manager maintains them. */
import type { ClusterSpec, NodeSpec } from '../../wire/gen/specs.ts';
import { withLabel } from '../cluster-labels.ts';
import { LABELS } from '../labels/table.ts';

export const LOCAL_MANAGER_LABEL = LABELS.localManager.key;
const SOCKETS_LABEL = LABELS.localManagerSockets.key;

export type LocalManager = {
  readonly nodeId: string;
  /** The directory of its sockets for containers; undefined if it has none that the engine can mount. */
  readonly sockets: string | undefined;
};

export function localManagerOf({ annotations: { labels } }: NodeSpec): LocalManager | undefined {
  const nodeId = labels[LOCAL_MANAGER_LABEL];
  return nodeId === undefined ? undefined : { nodeId, sockets: labels[SOCKETS_LABEL] };
}

export function withLocalManager(spec: NodeSpec, manager: LocalManager | undefined): NodeSpec {
  const { [LOCAL_MANAGER_LABEL]: _id, [SOCKETS_LABEL]: _path, ...others } = spec.annotations.labels;
  const labels = {
    ...others,
    ...(manager && { [LOCAL_MANAGER_LABEL]: manager.nodeId }),
    ...(manager?.sockets !== undefined && { [SOCKETS_LABEL]: manager.sockets }),
  };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

/** A cluster label, set while `skein takeover --back` runs: new tasks on engines get the engine's socket. */
const HANDING_BACK_LABEL = LABELS.handingBack.key;

export const isHandingBack = (spec: ClusterSpec): boolean =>
  spec.annotations.labels[HANDING_BACK_LABEL] === 'true';

export const withHandingBack = (spec: ClusterSpec, isOn: boolean): ClusterSpec =>
  withLabel(spec, HANDING_BACK_LABEL, isOn ? 'true' : undefined);
