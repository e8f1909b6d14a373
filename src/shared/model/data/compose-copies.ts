/** How a host shows the state of a copy of Docker Compose's data. The cluster stores nothing about it. */
import { LABELS } from '../labels/table.ts';

export const COMPOSE_LABELS = {
  project: 'com.docker.compose.project',
  service: 'com.docker.compose.service',
  oneOff: 'com.docker.compose.oneoff',
  dependsOn: 'com.docker.compose.depends_on',
} as const;

/** The empty volume that exists from before a copy begins until it is complete. A volume's labels cannot change. */
export const unfinishedMarkerOf = (volume: string): string => `skein-unfinished-${volume}`;

/** When the project's containers had last started before the copy; 0 for a volume that is no copy. */
export function composeStartIn(labels: Readonly<Record<string, string>>): number {
  const text = labels[LABELS.fromCompose.key] ?? '';
  return /^\d{1,15}$/.test(text) ? Number(text) : 0;
}

/** @param startedAt as Docker prints it, which is the year 1 for a container that never ran */
export const startedMsOf = (startedAt: string): number => Math.max(0, Date.parse(startedAt) || 0);
