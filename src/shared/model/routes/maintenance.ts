/** The hosts that serve a maintenance page. Each is a label of the cluster, so deploys do not change it. */
import type { ClusterSpec } from '../../wire/gen/specs.ts';
import { LABELS } from '../labels/table.ts';

export const MAINTENANCE_LABEL_PREFIX = LABELS.maintenance.key;

export const maintenanceHosts = ({ annotations }: ClusterSpec): string[] =>
  Object.keys(annotations.labels)
    .filter((key) => key.startsWith(MAINTENANCE_LABEL_PREFIX))
    .map((key) => key.slice(MAINTENANCE_LABEL_PREFIX.length))
    .toSorted();
