/**
 * Claims a preview for its deploy. The lock and the push of an image need the claim, and come before the real plan. So
 * a new preview is first planned without its builds, and files that are refused take none of the pattern's places.
 */
import { requireFeature } from '../../../shared/client/features.ts';
import { limitedTo } from '../../../shared/client/deploy/plan/selection.ts';
import { claimPreview, hasPreview } from '../../../shared/client/previews.ts';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';
import { refuseScript } from '../confirm.ts';
import type { Clients } from '../connection.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { type Files, type PlanFlags, planStack } from './stack-plan.ts';

/** A key may build an image under a name that it may not pull, so those images get a name that anybody may use. */
function withoutBuilds({ builds = [], ...files }: Files): Files {
  const built = new Set(
    files.services
      .filter(({ annotations }) => builds.some(({ service }) => service === annotations.name))
      .map((spec) => containerOf(spec).image),
  );
  const services = files.services.map((spec) =>
    built.has(containerOf(spec).image) ? withContainer(spec, { image: 'scratch' }) : spec,
  );
  return { ...files, services };
}

export async function claimIfAccepted(
  cluster: Clients,
  files: Files,
  flags: PlanFlags & { readonly service?: readonly string[] | undefined },
  terminal: Terminal,
): Promise<void> {
  const stack = files.owner.value;
  if (!(await hasPreview(cluster, stack))) {
    await requireFeature(cluster, 'previews');
    const { plan } = await planStack(
      cluster,
      withoutBuilds(await limitedTo(cluster, files, flags.service ?? [])),
      { ...flags, 'dry-run': true, 'resolve-image': 'never' },
      // The real plan prints the warnings.
      { ...terminal, live: false, err: () => undefined },
    );
    refuseScript(plan, flags);
  }
  await claimPreview(cluster, stack);
}
