/** What a deploy does about tags that have moved or cannot be resolved, with or without a terminal (CHG42). */
import type { Control } from '../cluster.ts';
import { hasOfficialImage } from '../consequences/tag-moved.ts';
import type { DesiredStack, Plan } from './steps.ts';
import { type Resolving, withRunningDigests } from '../image-digests.ts';

export type PlannedStack = { readonly desired: DesiredStack; readonly plan: Plan };

const keptText = (name: string): string =>
  `service ${name} has data, and keeps its image although the tag has moved. To update it, deploy with "--service" and its name`;

/**
 * An official image keeps its running digest, as under Compose, unless the user has asked for the newest image.
 * Any other image may have the team's new code, so keeping it silently would be wrong, and it stays a danger.
 */
export async function withKeptImages(
  control: Control,
  { desired, plan }: PlannedStack,
  which: Resolving | undefined,
  planOf: (desired: DesiredStack) => Promise<Plan>,
): Promise<PlannedStack> {
  const official = desired.services
    .filter(hasOfficialImage)
    .map(({ annotations }) => annotations.name);
  const wantsNewest = which === 'always';
  const kept = (plan.dangers ?? [])
    .flatMap(({ code, service }) => (code === 'tag-moved' ? service : []))
    .filter((name) => official.includes(name) && !wantsNewest);
  const pinned =
    kept.length === 0
      ? desired
      : { ...desired, services: await withRunningDigests(control, desired.services, kept) };
  const { dangers = [], warnings = [], ...rest } = kept.length === 0 ? plan : await planOf(pinned);
  const left = dangers.filter(
    ({ code, service }) =>
      !(code === 'tag-moved' && wantsNewest) &&
      !(code === 'tag-unresolved' && official.includes(service)),
  );
  // The warnings have the text of each danger too.
  return {
    desired: pinned,
    plan: { ...rest, dangers: left, warnings: [...warnings, ...kept.map(keptText)] },
  };
}
