/** The companion's own container. It is a plain container and not a task, so it outlasts a drain of its node. */
import { createHash } from 'node:crypto';
import { dirname, join } from 'node:path';
import type Docker from 'dockerode';
import { COMPANION } from '../../../../shared/model/nodes/companion.ts';
import { engineInfo } from './engine.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';

/** Set to 1 in the container, where the companion can remove itself. */
export const IN_CONTAINER = 'SKEIN_COMPANION_CONTAINER';

/** A digest of the container's image and settings. */
const LABEL = LABELS.companion.key;
/** The volume of Skein's image. */
const STATE_DIR = '/var/lib/skein';
/** Where the container has the host's files, for backup targets that are directories. */
const HOST_ROOT = '/host';

/** Where this process sees the host's root directory. */
export const hostRoot = (): string => (process.env[IN_CONTAINER] === '1' ? HOST_ROOT : '/');

export type Installation = { readonly image: string; readonly engineSocket: string };

function settingsOf({ image, engineSocket }: Installation, swarmDirectory: string) {
  const volumes = join(dirname(swarmDirectory), 'volumes');
  return {
    Image: image,
    Cmd: ['companion', `--engine-addr=unix://${engineSocket}`, `--state-dir=${STATE_DIR}`],
    Env: [`${IN_CONTAINER}=1`],
    HostConfig: {
      // The first three are at the host's paths, which are those that the engine reports.
      Mounts: [
        { Type: 'bind', Source: engineSocket, Target: engineSocket },
        { Type: 'bind', Source: swarmDirectory, Target: swarmDirectory, ReadOnly: true },
        { Type: 'bind', Source: volumes, Target: volumes },
        { Type: 'bind', Source: '/', Target: HOST_ROOT },
        { Type: 'volume', Source: COMPANION.name, Target: STATE_DIR },
      ] satisfies Docker.MountConfig,
      NetworkMode: 'host',
      // For signalling an exec's process when its caller hangs up, and for reading the tasks' cgroups.
      PidMode: 'host',
      CgroupnsMode: 'host',
      RestartPolicy: { Name: 'always' },
      LogConfig: { Type: 'json-file', Config: { 'max-size': '5m', 'max-file': '2' } },
    },
  };
}

async function findContainer(docker: Docker): Promise<Docker.ContainerInfo | undefined> {
  const filters = { name: [`^/${COMPANION.name}$`] };
  return (await docker.listContainers({ all: true, filters })).at(0);
}

/** Starts the container, or replaces one with another image. The image must be on the engine. */
export async function install(
  docker: Docker,
  installation: Installation,
): Promise<'started' | 'unchanged'> {
  const { swarmDirectory } = await engineInfo(docker);
  const settings = settingsOf(installation, swarmDirectory);
  const { Id: imageId } = await docker.getImage(installation.image).inspect();
  const digest = createHash('sha256')
    .update(imageId)
    .update(JSON.stringify(settings))
    .digest('hex');
  const old = await findContainer(docker);
  if (old !== undefined) {
    if (old.Labels[LABEL] === undefined) {
      throw new Error(`another container is named ${COMPANION.name}; rename or remove it`);
    }
    if (old.Labels[LABEL] === digest && old.State === 'running') return 'unchanged';
    // A clean stop stores the logs in memory, and lets requests finish.
    if (old.State === 'running') await docker.getContainer(old.Id).stop({ t: 15 });
    await docker.getContainer(old.Id).remove({ force: true });
  }
  const options = { ...settings, name: COMPANION.name, Labels: { [LABEL]: digest } };
  await (await docker.createContainer(options)).start();
  return 'started';
}

/** In the container, this kills the calling process. The engine completes the removal without it. */
export async function removeContainer(docker: Docker): Promise<void> {
  await docker.getContainer(COMPANION.name).remove({ force: true });
}
