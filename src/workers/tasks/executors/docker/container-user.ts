/** Resolves the user that a container runs as to numeric IDs, as the engine does when it starts the container. */
import type Docker from 'dockerode';
import { call } from '../../../../shared/host/docker/calls.ts';
import { createContainer } from '../../../../shared/host/docker/client.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';
import { readContainerFile } from './container-files.ts';

export type Owner = { readonly uid: number; readonly gid: number };

/** The largest /etc/passwd or /etc/group that is read. */
const TABLE_BYTES_MAX = 4 * 1024 * 1024;

const NOBODY = 65_534;

const isNumeric = (text: string): boolean => /^\d+$/.test(text);

/**
 * @param container need not have started. Its user is the spec's `user`, or else the image's USER
 * @throws FatalError if the container has no user or group of that name
 */
export const containerUser = (
  docker: Docker,
  container: Docker.Container,
  cancellation?: Cancellation,
): Promise<Owner> => fromTables(docker, container, resolveUser, cancellation);

/** The account that the image has added for its program, which a container that starts as root usually switches to. */
export const addedUser = (
  docker: Docker,
  container: Docker.Container,
  cancellation?: Cancellation,
): Promise<Owner | undefined> =>
  fromTables(
    docker,
    container,
    async (_, read) => lastAddedUser(await read('/etc/passwd')),
    cancellation,
  );

/** A distribution's own accounts end with nobody, and new ones are appended. */
function lastAddedUser(passwd: string): Owner | undefined {
  const users = Array.from(passwd.matchAll(/^[^:\n]*:[^:\n]*:(\d+):(\d+):/gm), ([, uid, gid]) => ({
    uid: Number(uid),
    gid: Number(gid),
  }));
  return users
    .slice(users.findIndex(({ uid }) => uid === NOBODY) + 1)
    .findLast(({ uid, gid }) => uid !== 0 && gid !== NOBODY);
}

async function fromTables<T>(
  docker: Docker,
  container: Docker.Container,
  resolve: (user: string, read: (path: string) => Promise<string>) => Promise<T>,
  cancellation?: Cancellation,
): Promise<T> {
  const { Config, Image } = await call(() => container.inspect(), cancellation);
  const resolveIn = (source: Docker.Container): Promise<T> =>
    resolve(Config.User, async (path) => {
      const data = await readContainerFile(source, path, TABLE_BYTES_MAX, cancellation);
      return data?.toString() ?? '';
    });
  try {
    return await resolveIn(container);
  } catch (error) {
    if (!(error instanceof Error) || !error.message.includes('read-only file system')) throw error;
  }
  // Some engines read nothing from a container that has a file mounted inside a read-only mount.
  const options = { Image, Entrypoint: ['never-started'], NetworkDisabled: true };
  const bare = await call(() => createContainer(docker, options));
  try {
    return await resolveIn(bare);
  } finally {
    await call(() => bare.remove({ v: true }));
  }
}

/**
 * @param text `USER[:GROUP]`, each a name or a number; empty for root
 * @param read the text of a file in the container; empty if it is missing
 */
export async function resolveUser(
  text: string,
  read: (path: string) => Promise<string>,
): Promise<Owner> {
  const [user = '', group = ''] = text.split(':');
  const find = async (kind: 'user' | 'group', wanted: string): Promise<readonly string[]> => {
    const path = kind === 'user' ? '/etc/passwd' : '/etc/group';
    const entry = (await read(path))
      .split('\n')
      .map((line) => line.trim().split(':'))
      .find(
        ([name, , id = '']) =>
          isNumeric(id) && (isNumeric(wanted) ? Number(id) === Number(wanted) : name === wanted),
      );
    if (entry !== undefined || isNumeric(wanted)) return entry ?? ['', '', wanted];
    throw new FatalError(
      `cannot find ${kind} ${JSON.stringify(wanted)}: the image's ${path} has no such entry`,
    );
  };
  const needsEntry = user !== '' && (!isNumeric(user) || group === '');
  const [, , uid, primary = ''] = needsEntry ? await find('user', user) : ['', '', user];
  const [, , gid = ''] =
    group === '' || isNumeric(group) ? ['', '', group || primary] : await find('group', group);
  return { uid: Number(uid), gid: isNumeric(gid) ? Number(gid) : 0 };
}
