/** Writes Compose's defaults into a service spec as explicit settings (MNG1, MNG2). */
import {
  COMPOSE_DEFAULTS,
  DEFAULTS_LABEL,
  hasComposeDefaults,
} from '../../../model/compose-defaults.ts';
import { featureRefusal } from '../../../model/features.ts';
import { withImpliedOrder, withImpliedRollback } from '../../../model/services/routed-updates.ts';
import { DOCKER_LABEL } from '../../../stack/labels.ts';
import type { ManagerFeatures } from '../../../wire/gen/operations.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { withoutInternalPorts } from './internal-ports.ts';
import { withPortAddresses } from './port-addresses.ts';
import { withDomainName, withLinkedNeeds, withStableHostname } from './default-names.ts';
import { withDefaultRestart, withOneAttempt } from './default-restart.ts';
import { withComposeMounts } from './compose-mounts.ts';
import type { Draft } from '../draft.ts';
import { withProxyDefaults, withProxyNetwork } from './socket-readers.ts';
import { withFileLabels } from './file-labels.ts';
import { withFixedAddresses } from './fixed-addresses.ts';
import { withLiteralBraces } from './own-templates.ts';
import { withComposeWords, withEmptyEntrypoint, withUnsetVariables } from './written-settings.ts';

/** Keeps what the file sets. The task must not depend on the cluster's state, or an unchanged deploy would restart tasks. */
type Default = (spec: ServiceSpec, draft: Draft) => ServiceSpec;

const withDefaultAction: Default = (spec, { desired }) =>
  desired.composeOnly?.[spec.annotations.name]?.omitsFailureAction === true
    ? withImpliedRollback(spec)
    : spec;

const withDefaultOrder: Default = (spec, { desired }) =>
  desired.composeOnly?.[spec.annotations.name]?.omitsOrder === true ? withImpliedOrder(spec) : spec;

const DEFAULTS: readonly Default[] = [
  withComposeWords,
  withLiteralBraces,
  withDefaultRestart,
  withDefaultAction,
  withDefaultOrder,
  withFileLabels,
  withStableHostname,
  withDomainName,
  withEmptyEntrypoint,
  withUnsetVariables,
  withLinkedNeeds,
  withFixedAddresses,
  withProxyNetwork,
  withProxyDefaults,
  withoutInternalPorts,
  withPortAddresses,
  withComposeMounts,
  withOneAttempt,
];

/** For a service of a Compose file. @param stored its spec in the cluster */
export function getsComposeDefaults(
  spec: ServiceSpec,
  stored: ServiceSpec | undefined,
  managers: readonly ManagerFeatures[],
): boolean {
  if (DEFAULTS_LABEL in spec.annotations.labels) return hasComposeDefaults(spec.annotations);
  if (stored !== undefined) return hasComposeDefaults(stored.annotations);
  return featureRefusal([{ feature: 'compose-defaults', of: 'managers' }], managers) === undefined;
}

export function withComposeDefaults(
  draft: Draft,
  spec: ServiceSpec,
  stored: ServiceSpec | undefined,
): ServiceSpec {
  if (draft.desired.owner.label !== DOCKER_LABEL) return spec;
  if (!getsComposeDefaults(spec, stored, draft.current.managers)) return spec;
  const labels = { ...spec.annotations.labels, [DEFAULTS_LABEL]: COMPOSE_DEFAULTS };
  let result: ServiceSpec = { ...spec, annotations: { ...spec.annotations, labels } };
  for (const apply of DEFAULTS) result = apply(result, draft);
  return result;
}
