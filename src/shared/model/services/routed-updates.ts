/**
 * How a service with a route (SVC98) or with Compose's defaults (SVC90) is updated if its spec does not say. The spec
 * stores only a label, so the order follows every later change of its mounts and ports, whichever client makes it.
 */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import {
  UpdateConfig,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
} from '../../wire/gen/types.ts';
import { asksForOverlap, forbidsOverlap } from '../data/data-sharing.ts';
import { declaredSpecData, UNREPORTED } from '../data/data.ts';
import { routedPorts } from '../routes/routed-ports.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { defaultStopCauseOf, type OrderFacts, type StopCause } from './update-order.ts';
import { LABELS } from '../labels/table.ts';

const DEFAULTS_LABEL = LABELS.updateDefaults.key;
const ROUTED = 'routed';
/** The spec has an update config, and its failure action is a default. */
const ROUTED_ACTION = 'routed-action';
/** The order of its update config is a default. This word stands alone, or follows another after a comma. */
const ORDER = 'order';

const { ROLLBACK } = UpdateConfigFailureAction;
const { START_FIRST, STOP_FIRST } = UpdateConfigUpdateOrder;

function defaultsOf(order: UpdateConfigUpdateOrder): Record<'update' | 'rollback', UpdateConfig> {
  const rollback = UpdateConfig.create({ parallelism: 1, order });
  return { rollback, update: { ...rollback, failureAction: ROLLBACK } };
}

const OVERLAPPING = defaultsOf(START_FIRST);
const EXCLUSIVE = defaultsOf(STOP_FIRST);

const wordsOf = ({ annotations }: ServiceSpec): readonly string[] =>
  annotations.labels[DEFAULTS_LABEL]?.split(',') ?? [];

const labelOf = (spec: ServiceSpec): string | undefined =>
  wordsOf(spec).find((word) => word !== ORDER);

const isLabelled = (spec: ServiceSpec): boolean =>
  labelOf(spec) === ROUTED || labelOf(spec) === ROUTED_ACTION;

function withWords(spec: ServiceSpec, words: readonly string[]): ServiceSpec {
  const { [DEFAULTS_LABEL]: _, ...others } = spec.annotations.labels;
  const labels = words.length === 0 ? others : { [DEFAULTS_LABEL]: words.join(','), ...others };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

const withLabel = (spec: ServiceSpec, word: string): ServiceSpec =>
  labelOf(spec) === undefined ? withWords(spec, [word, ...wordsOf(spec)]) : spec;

function withoutWord(spec: ServiceSpec, word: string): ServiceSpec {
  const others = wordsOf(spec).filter((each) => each !== word);
  return withWords(spec, others);
}

export const hasImpliedOrder = (spec: ServiceSpec): boolean =>
  spec.update?.order === STOP_FIRST && wordsOf(spec).includes(ORDER);

/** For a spec whose author has named no order. A stored update config cannot show that. */
export const withImpliedOrder = (spec: ServiceSpec): ServiceSpec =>
  spec.update === undefined || hasImpliedOrder(spec)
    ? spec
    : withWords(spec, [...wordsOf(spec), ORDER]);

const withoutImpliedOrder = (spec: ServiceSpec): ServiceSpec =>
  wordsOf(spec).includes(ORDER) ? withoutWord(spec, ORDER) : spec;

const hasUpdates = ({ mode }: ServiceSpec): boolean =>
  mode?.case === 'replicated' || mode?.case === 'global';

const isRouted = (spec: ServiceSpec): boolean =>
  hasUpdates(spec) && routedPorts(spec.annotations.labels).length > 0;

export const isUnroutedCompose = (spec: ServiceSpec): boolean =>
  hasComposeDefaults(spec.annotations) && hasUpdates(spec) && !isRouted(spec);

const wantsDefaults = (spec: ServiceSpec): boolean => spec.update === undefined && isRouted(spec);

/** As far as the spec shows. */
const canOverlap = (spec: ServiceSpec): boolean =>
  (isRouted(spec) || isUnroutedCompose(spec)) && defaultStopCauseOf(spec) === undefined;

/** Undefined where Swarm's defaults apply. */
export function updateConfigOf(
  spec: ServiceSpec,
  part: 'update' | 'rollback',
): UpdateConfig | undefined {
  if (spec.update !== undefined && hasImpliedOrder(spec)) {
    const { rollback } = canOverlap(spec) ? OVERLAPPING : EXCLUSIVE;
    if (part === 'rollback') return spec.rollback ?? rollback;
    return { ...spec.update, order: rollback.order };
  }
  if (spec[part] !== undefined || spec.update !== undefined) return spec[part];
  if (!isUnroutedCompose(spec) && !(isLabelled(spec) && isRouted(spec))) return undefined;
  return (canOverlap(spec) ? OVERLAPPING : EXCLUSIVE)[part];
}

/** The order of a result of `updateConfigOf`, unless that is one of the spec's own configs. */
const defaultOrderOf = (
  spec: ServiceSpec,
  config: UpdateConfig | undefined,
): UpdateConfigUpdateOrder | undefined =>
  config === spec.update || config === spec.rollback ? undefined : config?.order;

/** Whether a result of `updateConfigOf` is start-first without the user having chosen that. */
export const startsFirstByDefault = (
  spec: ServiceSpec,
  config: UpdateConfig | undefined,
): boolean => defaultOrderOf(spec, config) === START_FIRST;

/** Why the old task stops first under this result of `updateConfigOf`; undefined if the new one starts first. */
export function stopCauseOf(
  spec: ServiceSpec,
  config: UpdateConfig | undefined,
  facts: OrderFacts,
): StopCause | undefined {
  if (defaultOrderOf(spec, config) !== undefined) return defaultStopCauseOf(spec, facts);
  if (!asksForOverlap(config)) return { kind: 'chosen' };
  const use = declaredSpecData(spec).find((each) => forbidsOverlap(spec, each));
  return use && { kind: 'data', use };
}

/** Whether an update would run a new task beside the old one. */
export function startsFirst(spec: ServiceSpec, reported = UNREPORTED): boolean {
  const config = updateConfigOf(spec, 'update');
  return asksForOverlap(config) && stopCauseOf(spec, config, { reported }) === undefined;
}

/** Whether the failure action is `rollback` without the user having chosen that. */
export const rollsBackByDefault = (spec: ServiceSpec): boolean =>
  updateConfigOf(spec, 'update')?.failureAction === ROLLBACK &&
  (spec.update === undefined || labelOf(spec) === ROUTED_ACTION);

/** For a spec whose author has named no failure action. A stored update config cannot show that. */
export function withImpliedRollback(spec: ServiceSpec): ServiceSpec {
  if (spec.update === undefined || !(isRouted(spec) || isUnroutedCompose(spec))) return spec;
  return withLabel({ ...spec, update: { ...spec.update, failureAction: ROLLBACK } }, ROUTED_ACTION);
}

/** Writes out the default update config, with its action and order marked as implied. The spec means the same. */
export function withImpliedConfig(spec: ServiceSpec): ServiceSpec {
  if (spec.update !== undefined || updateConfigOf(spec, 'update') === undefined) return spec;
  return withWords({ ...spec, update: EXCLUSIVE.update }, [ROUTED_ACTION, ORDER]);
}

/** Marks the settings that a user has named as chosen. Only `rollback` can be an implied action. */
export function withChosen(spec: ServiceSpec, named: Partial<UpdateConfig>): ServiceSpec {
  const ordered = named.order === undefined ? spec : withoutImpliedOrder(spec);
  return named.failureAction === ROLLBACK ? withoutWord(ordered, ROUTED_ACTION) : ordered;
}

/** Adds the label, unless the stored service already has a route and Swarm's defaults. */
export function withRoutedDefaults(spec: ServiceSpec, stored?: ServiceSpec): ServiceSpec {
  const hasSwarms = stored !== undefined && wantsDefaults(stored) && !isLabelled(stored);
  const keepsSwarms = hasSwarms && !hasComposeDefaults(spec.annotations);
  return wantsDefaults(spec) && !keepsSwarms ? withLabel(spec, ROUTED) : spec;
}

/** A warning for a service that would have these defaults if it were new. */
export function olderDefaultsWarnings(spec: ServiceSpec): string[] {
  if (!wantsDefaults(spec) || isLabelled(spec)) return [];
  const order = canOverlap(spec) ? 'order: start-first, ' : '';
  return [
    `service ${spec.annotations.name} stops its old task first, so a release that fails takes its routes down; ` +
      `to prevent that, set deploy.update_config to { ${order}failure_action: rollback }`,
  ];
}
