/** Builds the image of `skein run --build`. */
import type { Cluster, WithUploads } from '../../../shared/client/cluster.ts';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';
import { readBuilds } from '../../../shared/stack/compose/compose-file.ts';
import { problemLines } from '../../../shared/stack/problems.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { CreateRunRequest } from '../../../shared/wire/gen/runs.ts';
import { CommandError } from '../command-error.ts';
import type { ProjectFlags } from '../project.ts';
import { projectSources, stackFiles } from '../project-sources.ts';
import { wholeProject } from '../stack-files.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { builtSpecs } from './stack-images.ts';

export async function builtImageOf(
  cluster: Cluster & WithUploads,
  service: Service,
  files: ProjectFlags,
  terminal: Terminal,
): Promise<Pick<CreateRunRequest, 'image' | 'platforms'>> {
  const { name } = service.spec.annotations;
  const stack = stackOf(service);
  const chosen = await stackFiles(files, stack, terminal);
  const sources = await projectSources(chosen, files, terminal);
  const options = { ...(stack !== undefined && { name: stack }), profiles: [] };
  const { result } = await wholeProject(
    sources[0].path,
    { ...chosen, sources, name: stack, cluster, fetch: 'needed' },
    (around) => readBuilds(sources, around, options),
  );
  const { builds, notes, images } = result;
  for (const line of problemLines(notes)) terminal.err(`${line}\n`);
  // Another service may build the image that this one names.
  const image = images.get(name) ?? containerOf(service.spec).image;
  const desired = { services: [withContainer(service.spec, { image })], builds };
  const flags = { build: true };
  const spec = (await builtSpecs(cluster, desired, { terminal, flags, isQuiet: false })).get(name);
  if (spec === undefined)
    throw new CommandError(
      `cannot use --build: the Compose files build no image for service ${name}`,
    );
  return { image: containerOf(spec).image, platforms: spec.task.placement?.platforms ?? [] };
}
