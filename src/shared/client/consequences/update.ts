/** One service before and after a change. */
import { hasComposeDefaults } from '../../model/compose-defaults.ts';
import type { DataUse } from '../../model/data/data.ts';
import { startedSpec } from '../../model/stopped.ts';
import { MODE_LABEL, parseMode } from '../../model/data/volumes.ts';
import type { PlannedDeploy } from '../../wire/gen/consequences.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { excludes, type Facts, newAmong, taskCount, type Version } from './facts.ts';

export type Update = {
  readonly facts: Facts;
  readonly deploy: PlannedDeploy | undefined;
  /** Undefined for a new service, and so is `before`. */
  readonly stored: Service | undefined;
  readonly before: Version | undefined;
  readonly after: Version;
  readonly isRollback: boolean;
  /** The spec of any service once the whole change is made. */
  readonly specAfter: (name: string) => Version['spec'] | undefined;
};

/** The mode that the user has chosen for a volume, or chooses in this deploy. */
export function chosenMode(
  facts: Facts,
  use: DataUse,
  deploy?: PlannedDeploy,
): VolumeMode | undefined {
  if (use.kind !== 'volume') return undefined;
  const isNamed = ({ name }: { readonly name: string }): boolean =>
    name === use.key || name === use.mount?.source;
  return [
    deploy?.modes.find(isNamed)?.mode,
    facts.volumes().find(isNamed)?.writtenMode,
    parseMode(use.mount?.volumeOptions?.labels[MODE_LABEL]),
  ].find((mode) => mode !== undefined && mode !== VolumeMode.UNSET);
}

/** The written data that has a risk after the change, and did not have it before (CHG2). */
export function introduced(
  { facts, deploy, before, after }: Update,
  hasRisk: (spec: Version['spec'], use: DataUse, mode: VolumeMode | undefined) => boolean,
): readonly DataUse[] {
  const atRisk = ({ spec, uses }: Version, planned?: PlannedDeploy): DataUse[] =>
    uses.filter(
      (use) => use.writes && hasRisk(startedSpec(spec), use, chosenMode(facts, use, planned)),
    );
  return newAmong(atRisk(after, deploy), before && atRisk(before));
}

/** Whether new constraints send a task to another node. */
export function displacesTask({ facts, stored, after: { spec } }: Update): boolean {
  if (stored === undefined || taskCount(spec) === 0) return false;
  if (String(spec.task.placement?.constraints) === String(stored.spec.task.placement?.constraints))
    return false;
  return facts.nodeIdsOf(stored).some((id) => excludes(facts, spec, [id]));
}

/** A start on an empty volume is refused in a deploy with Compose's defaults. Files for Swarm may rely on it (CHG19). */
export const refusesEmptyVolume = ({ deploy, after }: Update): boolean =>
  deploy?.rollback === false && hasComposeDefaults(after.spec.annotations);
