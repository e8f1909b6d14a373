/** A service's next version beside the containers that are not tasks, and the refusals that follow. */
import type { Facts, Finding, Version } from '../../../../shared/client/consequences/facts.ts';
import type { DataUse } from '../../../../shared/model/data/data.ts';
import { foreignWriterText, isOfSameProject } from '../../../../shared/stack/foreign-data.ts';
import type { MoveInStep } from '../../../../shared/wire/gen/consequences.ts';
import type { VolumeInventory } from '../inventory.ts';
import type { PlacedContainer } from './writers.ts';

export type Compared = {
  readonly facts: Facts;
  readonly inventory: VolumeInventory;
  readonly containers: readonly PlacedContainer[];
  /** Of the services that exist or that the change creates. */
  readonly names: ReadonlySet<string>;
  readonly before: Version | undefined;
  readonly after: Version;
};

type Step = Omit<MoveInStep, 'refusal'>;

export type Refusal = Finding & { readonly step?: Step | undefined };

export const refusal = (
  code: Finding['code'],
  { name: service }: Version,
  data: string,
  text: string,
): Refusal => ({ code, severity: 'refusal', dangerous: false, service, data, text });

/** Only a new service replaces containers, and only those of its own project (MOVE3). */
export function stopStep(
  { before, after }: Compared,
  container: PlacedContainer,
): Step | undefined {
  const { compose } = container;
  if (before !== undefined || compose === undefined || compose.isOneOff) return undefined;
  return isOfSameProject(container, after.spec.annotations)
    ? { containerId: compose.id, volume: '', target: '', directory: '' }
    : undefined;
}

export function writerRefusal(compared: Compared, writer: PlacedContainer, use: DataUse): Refusal {
  const { after } = compared;
  const whose = writer.project === '' ? '' : "Docker Compose's ";
  const text = `cannot start service ${after.name}: ${whose}${foreignWriterText(writer, use, writer.hostname)}`;
  return { ...refusal('second-writer', after, use.name, text), step: stopStep(compared, writer) };
}
