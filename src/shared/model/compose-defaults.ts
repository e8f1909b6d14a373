/** Whether a service has Compose's defaults or Swarm's (MNG1). */
import { LABELS } from './labels/table.ts';

/** `compose` or `swarm`. A service without the label has Swarm's. */
export const DEFAULTS_LABEL = LABELS.defaults.key;
export const COMPOSE_DEFAULTS = 'compose';
export const DEFAULTS_VALUES: readonly string[] = [COMPOSE_DEFAULTS, 'swarm'];

/** @param annotations of a service spec, or a task's `serviceAnnotations` */
export const hasComposeDefaults = (annotations: {
  readonly labels: Readonly<Record<string, string>>;
}): boolean => annotations.labels[DEFAULTS_LABEL] === COMPOSE_DEFAULTS;
