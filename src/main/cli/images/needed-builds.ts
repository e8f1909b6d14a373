/** Decides whether a service that has both `build` and `image` is built. As in Compose, a registry's image comes first. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { getsComposeDefaults } from '../../../shared/client/deploy/compose/compose-defaults.ts';
import { hasOnlyProcesses } from '../../../shared/client/runnable.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { hasComposeDefaults } from '../../../shared/model/compose-defaults.ts';
import { pullPolicyOf } from '../../../shared/model/images/pull-policy.ts';
import { parseStoredImage } from '../../../shared/model/images/stored-images.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { canonicalImage, isImmutable } from '../../../shared/spec/image-names.ts';
import type { Build } from '../../../shared/stack/build.ts';
import { IMAGE_LABEL } from '../../../shared/stack/labels.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { whyNotInRegistry } from '../../../shared/client/image-digests.ts';
import { withHostEngine } from '../service/image-digests.ts';
import { DockerCli } from './docker-cli.ts';
import { isLocalBuild } from './local-images.ts';
import type { StackImageOptions } from './stack-images.ts';

type Desired = { readonly services: readonly ServiceSpec[]; readonly builds: readonly Build[] };

function runsBuild(stored: ServiceSpec): boolean {
  const { image } = containerOf(stored);
  const isBuilt = parseStoredImage(image) !== undefined || isLocalBuild(image);
  return isBuilt && hasComposeDefaults(stored.annotations);
}

export async function neededBuilds(
  cluster: Cluster,
  { services, builds }: Desired,
  options: StackImageOptions,
): Promise<readonly Build[]> {
  const optional = builds.filter(({ unlessPulled }) => unlessPulled !== undefined);
  if (optional.length === 0) return builds;
  const { control, registries } = cluster;
  const { terminal, socketPath, sharesEngine = false } = options;
  const listed = await control.ListServices({});
  const storedByName = new Map(listed.services.map(({ spec }) => [spec.annotations.name, spec]));

  /** One answer for all services that name the image, so that they run the same code. */
  async function isBuilt(image: string): Promise<boolean> {
    const users = services.filter((spec) => canonicalImage(containerOf(spec).image) === image);
    const stored = users.flatMap(({ annotations }) => storedByName.get(annotations.name) ?? []);
    const hasName = ({ annotations }: ServiceSpec): boolean =>
      canonicalImage(annotations.labels[IMAGE_LABEL] ?? '') === image;
    const always = users.find(({ annotations }) => pullPolicyOf(annotations.labels) === 'always');
    if (!always && stored.some((spec) => runsBuild(spec) && hasName(spec))) return true;
    const first = always ?? users[0];
    // A wrong tag or a registry's outage must not replace a released image with the working tree.
    if (first === undefined || !stored.every(runsBuild) || isImmutable(image)) return false;
    if (!getsComposeDefaults(first, undefined, []) || (await hasOnlyProcesses(control)))
      return false;
    const { image: written } = containerOf(first);
    if (sharesEngine && !always && (await new DockerCli(options).inspect(written)) !== undefined)
      return false;
    const reason = await whyNotInRegistry(
      control,
      first,
      withHostEngine({
        which: undefined,
        registries,
        engineAddress: socketPath && `unix://${socketPath}`,
        warn: (text) => terminal.err(text),
      }),
    );
    if (reason !== undefined)
      terminal.err(printedLines([`Note: ${written} comes from its "build": ${reason}`]));
    return reason !== undefined;
  }

  const required = builds.filter(({ unlessPulled }) => unlessPulled === undefined);
  const answers = new Map(required.map(({ image }) => [canonicalImage(image), true]));
  const images = new Set(optional.map(({ image }) => canonicalImage(image))).difference(answers);
  await Promise.all(Array.from(images, async (image) => answers.set(image, await isBuilt(image))));
  const needed = builds.filter(({ image }) => answers.get(canonicalImage(image)));
  terminal.err(printedLines(needed.flatMap(({ unlessPulled }) => unlessPulled?.notes ?? [])));
  return needed;
}
