/** Exec, copy and port forwarding for a container. It needs only the engine and the container's ID or name. */
import { IncomingMessage } from 'node:http';
import { posix } from 'node:path';
import { PassThrough } from 'node:stream';
import type Docker from 'dockerode';
import { type AccessCall, type AccessOutput, linkRefusal } from '../../model/tasks/task-access.ts';
import { feed, forward } from '../tasks/access-streams.ts';
import { call, callOptional, ignoring } from './calls.ts';
import { execIn } from './exec.ts';
import { refuseMemoryMount } from './memory-mounts.ts';
import { enter } from './pause-gate.ts';
import { bridgeInterface, hasInterface } from './reach.ts';

export async function* containerAccess(
  docker: Docker,
  containerId: string,
  access: AccessCall,
): AccessOutput {
  const found = await callOptional(() => docker.getContainer(containerId).inspect());
  if (found?.State.Running !== true) throw new Error("the task's container is not running");
  const container = docker.getContainer(found.Id);
  const isCopy = access.kind === 'CopyFrom' || access.kind === 'CopyTo';
  if (isCopy) refuseMemoryMount(found, access.start.path);
  using _ = isCopy ? await enter(found.Id, access.signal) : undefined;
  if (access.kind === 'Exec') yield* execIn(container, access);
  else if (access.kind === 'CopyFrom') yield* copyFrom(container, access);
  else if (access.kind === 'CopyTo') yield* copyTo(container, found, access);
  else yield* forward(access, await addressOf(docker, found), access.start.port);
}

const missing = (path: string): Error => new Error(`${path}: no such file or directory`);

async function* copyFrom(container: Docker.Container, { start, signal }: AccessCall): AccessOutput {
  const { path } = start;
  const archive = await callOptional(() => container.getArchive({ path, abortSignal: signal }));
  if (archive === undefined) throw missing(path);
  for await (const data of archive)
    yield { data: Buffer.isBuffer(data) ? data : Buffer.from(data) };
}

/** `linkTarget` is absolute, and empty for anything but a link. */
type PathStat = { readonly linkTarget: string; readonly size: number };

/** Reads the response of `infoArchive`. */
export function pathStatOf(response: unknown, path: string): PathStat {
  if (!(response instanceof IncomingMessage)) throw new Error(`Docker did not describe ${path}`);
  const header = String(response.resume().headers['x-docker-container-path-stat']);
  const { linkTarget = '', size = 0 }: Partial<PathStat> = JSON.parse(
    Buffer.from(header, 'base64').toString(),
  );
  return { linkTarget, size };
}

/** Undefined if the path does not exist. */
async function statIn(container: Docker.Container, path: string): Promise<PathStat | undefined> {
  const response: unknown = await ignoring(
    [400, 404, 500],
    call(() => container.infoArchive({ path })),
  );
  return response === undefined ? undefined : pathStatOf(response, path);
}

async function* copyTo(
  container: Docker.Container,
  found: Docker.ContainerInspectInfo,
  access: AccessCall,
): AccessOutput {
  const { start, signal: abortSignal } = access;
  // With "/." the engine follows a symbolic link, and fails for anything but a directory.
  const isDirectory = (await statIn(container, `${start.path}/.`)) !== undefined;
  const { linkTarget = '' } = (await statIn(container, start.path)) ?? {};
  if (linkTarget !== '') {
    if (!isDirectory) throw new Error(linkRefusal(start.path, linkTarget));
    refuseMemoryMount(found, linkTarget);
  }
  yield { isDirectory };
  const path = isDirectory ? start.path : posix.dirname(start.path);
  const archive = new PassThrough();
  void feed(access, archive).then((isWhole) => isWhole && archive.end());
  const options = { path, noOverwriteDirNonDir: true, abortSignal };
  const put = async (): Promise<true> => (await container.putArchive(archive, options), true);
  if ((await callOptional(put)) === undefined) throw missing(path);
}

/** In swarm mode a container has an address on this network, but its own record does not list it. */
const GATEWAY_BRIDGE = 'docker_gwbridge';

/** The container's address on a bridge of this host. Any other address could belong to something else. */
export async function addressOf(
  docker: Docker,
  found: Docker.ContainerInspectInfo,
): Promise<string> {
  if (found.HostConfig.NetworkMode === 'host') {
    throw new Error(
      "the task uses the host's network, so a port may not be the task's; connect to the node itself",
    );
  }
  for (const name of [...Object.keys(found.NetworkSettings.Networks), GATEWAY_BRIDGE]) {
    const network = await callOptional(() => docker.getNetwork(name).inspect());
    if (network?.Driver !== 'bridge' || !hasInterface(bridgeInterface(network))) continue;
    const [address = ''] = network.Containers?.[found.Id]?.IPv4Address.split('/') ?? [];
    if (address !== '') return address;
  }
  throw new Error(
    "the task has no address that its node can reach; it needs a network with a bridge on the node's host, which on a Docker Engine node is any that is not internal",
  );
}
