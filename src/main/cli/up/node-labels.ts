/** The labels that a cluster file gives to its workers. */
import type { Control } from '../../../shared/client/cluster.ts';
import { findNode } from '../../../shared/client/lookup.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { retryingConflicts } from '../../../shared/rpc/errors.ts';

type Labels = Readonly<Record<string, string>>;

/** Adds the file's labels to those of a node. */
export const labelNode = (control: Control, nodeId: string, wanted: Labels): Promise<void> =>
  retryingConflicts(async () => {
    const node = await findNode(control, nodeId);
    const { annotations } = node.spec;
    const labels = { ...annotations.labels, ...wanted };
    if (deepEqual(labels, annotations.labels)) return;
    const spec = { ...node.spec, annotations: { ...annotations, labels } };
    await control.UpdateNode({ nodeId, nodeVersion: node.meta.version, spec });
  });
