/** Checks of a service's access to its host. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import {
  containerLabelsOf,
  hasAccessConstraint,
  HOST_ACCESS_CONSTRAINT,
  hostLabelProblems,
  hostSetting,
  usesHostAccess,
} from '../tasks/host-access.ts';
import { invalid, type Problems } from './problem.ts';

export function* hostAccessProblems({ task, endpoint, networks }: ServiceSpec): Problems {
  const labels = containerLabelsOf(task);
  if (!usesHostAccess(labels)) return;
  for (const text of hostLabelProblems(labels)) {
    yield invalid(['task', 'runtime', 'container', 'labels'], text);
  }
  if (!hasAccessConstraint(task)) {
    yield invalid(
      ['task', 'placement', 'constraints'],
      `a service with devices or other host access needs the constraint ${HOST_ACCESS_CONSTRAINT}, ` +
        'which keeps its tasks off nodes that would ignore the settings',
    );
  }
  const mode = hostSetting(labels, 'network');
  if (mode === '') return;
  if (task.networks.length + networks.length > 0) {
    yield invalid(
      ['task', 'networks'],
      `the network "${mode}" cannot be combined with other networks`,
    );
  }
  if ((endpoint?.ports.length ?? 0) > 0) {
    yield invalid(['endpoint', 'ports'], `a service on the network "${mode}" cannot publish ports`);
  }
}
