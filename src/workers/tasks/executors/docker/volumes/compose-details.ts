/** Reads what a stack needs to know to take the place of Docker Compose's containers. */
import type Docker from 'dockerode';
import { call, ignoring } from '../../../../../shared/host/docker/calls.ts';
import { COMPOSE_LABELS, startedMsOf } from '../../../../../shared/model/data/compose-copies.ts';
import { parseImageReference } from '../../../../../shared/model/images/image-reference.ts';
import { cleanPath } from '../../../../../shared/model/tasks/docker-socket.ts';
import type { ComposeDetails, ComposeNetwork } from '../../../../../shared/wire/gen/volumes.ts';

function digestOf(image: string, repoDigests: readonly string[]): string {
  const wanted = parseImageReference(image);
  const found = repoDigests
    .map((each) => parseImageReference(each))
    .find((each) => each?.domain === wanted?.domain && each?.path === wanted?.path);
  return found?.digest ?? '';
}

function networksOf(
  { Labels, NetworkSettings }: Docker.ContainerInfo,
  networks: readonly Docker.NetworkInspectInfo[],
): ComposeNetwork[] {
  return networks
    .filter((each) => each.Labels?.[COMPOSE_LABELS.project] === Labels[COMPOSE_LABELS.project])
    .filter(({ Name }) => Object.hasOwn(NetworkSettings?.Networks ?? {}, Name))
    .map(({ Id: id, Name: name, IPAM }) => ({
      id,
      name,
      subnets: (IPAM?.Config ?? []).flatMap(({ Subnet }) => Subnet ?? []),
    }))
    .toSorted((a, b) => a.name.localeCompare(b.name));
}

/** By container ID. Lists are sorted, because an unchanged report is not sent. */
export async function composeDetailsOf(
  docker: Docker,
  containers: readonly Docker.ContainerInfo[],
  abortSignal: AbortSignal,
): Promise<ReadonlyMap<string, ComposeDetails>> {
  const details = new Map<string, ComposeDetails>();
  if (containers.length === 0) return details;
  const filters = { label: [COMPOSE_LABELS.project] };
  const networks = await call(() => docker.listNetworks({ filters, abortSignal }));
  const images = await call(() => docker.listImages({ abortSignal }));
  for (const each of containers) {
    // Once a tag has moved, the list has only the image's ID.
    const inspect = () => docker.getContainer(each.Id).inspect({ abortSignal });
    const found = await ignoring([404, 500], call(inspect));
    if (found === undefined) continue;
    const { Config, State } = found;
    const inspectImage = () => docker.getImage(each.ImageID).inspect();
    const image = Config.Volumes ? await ignoring([404, 500], call(inspectImage)) : undefined;
    const repoDigests = images.find(({ Id }) => Id === each.ImageID)?.RepoDigests ?? [];
    details.set(each.Id, {
      id: each.Id,
      image: Config.Image,
      digest: digestOf(Config.Image, repoDigests),
      startedMs: startedMsOf(State.StartedAt),
      isOneOff: each.Labels[COMPOSE_LABELS.oneOff] === 'True',
      ports: (each.Ports ?? [])
        .filter(({ PublicPort }) => PublicPort > 0)
        .map(({ IP: address, PublicPort: port, Type: protocol }) => ({ address, port, protocol }))
        .toSorted((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b))),
      networks: networksOf(each, networks),
      imageVolumes: Object.keys(image?.Config.Volumes ?? {}).map(cleanPath),
    });
  }
  return details;
}
