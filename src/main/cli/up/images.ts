/** The images of `skein up`: the user's logins, local builds and digests. */
import { PULL_LABEL } from '../../../shared/model/images/pull-policy.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import type { DesiredCluster } from '../../../shared/stack/cluster-file.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { withDigests } from '../../../shared/client/image-digests.ts';
import { type HostResolveOptions, withHostEngine } from '../service/image-digests.ts';
import { withLogins } from '../service/registry-auth.ts';
import { hasOnlyProcesses } from '../../../shared/client/runnable.ts';
import { IMAGE_LABEL } from '../../../shared/stack/labels.ts';

/** The cluster runs on the user's own host, so its nodes get the logins without a flag. */
export async function withImages(
  control: Control,
  desired: DesiredCluster,
  options: Omit<HostResolveOptions, 'which'>,
): Promise<DesiredCluster> {
  if (await hasOnlyProcesses(control)) return desired;
  const local = desired.services.map((spec) => preferringBuild(spec, desired.builtImages ?? []));
  const specs = withLogins(local, options.warn, options.environment);
  return {
    ...desired,
    services: await withDigests(control, specs, withHostEngine({ ...options, which: undefined })),
  };
}

/** A pull would replace what `docker compose build` has just built on this host. */
function preferringBuild(spec: ServiceSpec, builtImages: readonly string[]): ServiceSpec {
  const { annotations } = spec;
  if (!builtImages.includes(annotations.labels[IMAGE_LABEL] ?? '')) return spec;
  const labels = { [PULL_LABEL]: 'missing', ...annotations.labels };
  return { ...spec, annotations: { ...annotations, labels } };
}
