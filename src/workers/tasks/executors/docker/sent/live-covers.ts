/**
 * Hides `.skein-sent` from the containers that were already running when it was created (SENT37). The engine cannot add
 * a mount to a running container, so this thread mounts the tmpfs in the container's mount namespace.
 */
import { closeSync, constants, fstatSync, openSync, type Stats } from 'node:fs';
import { posix } from 'node:path';
import type Docker from 'dockerode';
import { call, callOptional } from '../../../../../shared/host/docker/calls.ts';
import { loadFfi } from '../../../../../shared/host/ffi.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import { type Owner, STATE_DIRECTORY } from '../../../../../shared/model/data/sent-archives.ts';
import { cleanPath } from '../../../../../shared/model/tasks/docker-socket.ts';
import { SERVICE_NAME_LABEL } from '../settings.ts';

const CLONE_FS = 0x200;
const CLONE_NEWNS = 0x2_0000;
/** MS_NOSUID, MS_NODEV and MS_NOEXEC. */
const MOUNT_FLAGS = 2n | 4n | 8n;

export const showsTop = (subpath = ''): boolean => posix.resolve('/', subpath) === '/';

/** The tmpfs is writable and has the directory's owner, so that an entrypoint's "chown -R" succeeds. */
export const coverOptions = ({ uid, gid }: Owner): string =>
  `size=4k,mode=700,uid=${uid},gid=${gid}`;

const openLibc = () =>
  loadFfi().dlopen(null, {
    unshare: { arguments: ['i32'], return: 'i32' },
    setns: { arguments: ['i32', 'i32'], return: 'i32' },
    fchdir: { arguments: ['i32'], return: 'i32' },
    chroot: { arguments: ['buffer'], return: 'i32' },
    mount: { arguments: ['buffer', 'buffer', 'buffer', 'u64', 'buffer'], return: 'i32' },
  }).functions;

type Libc = ReturnType<typeof openLibc>;

const cString = (text: string): Buffer => Buffer.from(`${text}\0`);

function check(result: number, what: string): void {
  if (result !== 0) throw new Error(`cannot ${what}`);
}

const openUntil = (stack: DisposableStack, path: string, flags = constants.O_DIRECTORY): number =>
  stack.adopt(openSync(path, flags), closeSync);

/** Only this thread enters the namespace. `work` sees the container's files, so it must be synchronous and load nothing. */
function inMountNamespace(libc: Libc, pid: number, work: () => void): void {
  using stack = new DisposableStack();
  const target = openUntil(stack, `/proc/${pid}/ns/mnt`, constants.O_RDONLY);
  const own = openUntil(stack, '/proc/thread-self/ns/mnt', constants.O_RDONLY);
  const [root, cwd] = [openUntil(stack, '/'), openUntil(stack, '.')];
  // A thread that shares its root and working directory with others cannot change its namespace.
  check(libc.unshare(CLONE_FS), 'enter its mount namespace');
  // The first call shows that the thread may return.
  check(libc.setns(own, CLONE_NEWNS), 'enter its mount namespace');
  stack.defer(() => {
    const failure =
      libc.setns(own, CLONE_NEWNS) ||
      libc.fchdir(root) ||
      libc.chroot(cString('.')) ||
      libc.fchdir(cwd);
    // The node must not continue with a container's files in the place of the host's.
    if (failure !== 0) process.abort();
  });
  check(libc.setns(target, CLONE_NEWNS), 'enter its mount namespace');
  work();
}

/** The volume's top directory, and its `.skein-sent`. */
export type Exposed = { readonly top: Stats; readonly state: Stats };

function cover(libc: Libc, target: string, { top, state }: Exposed): void {
  using stack = new DisposableStack();
  const enterIfIs = (path: string, wanted: Stats): boolean => {
    const descriptor = openUntil(stack, path);
    const { dev, ino } = fstatSync(descriptor);
    if (dev !== wanted.dev || ino !== wanted.ino) return false;
    check(libc.fchdir(descriptor), `enter ${path}`);
    return true;
  };
  if (!enterIfIs(target, top)) throw new Error(`the volume is not at ${target}`);
  // Any other directory there is a cover.
  if (!enterIfIs(STATE_DIRECTORY, state)) return;
  const [type, options] = [cString('tmpfs'), cString(coverOptions(state))];
  check(libc.mount(type, cString('.'), type, MOUNT_FLAGS, options), 'mount a tmpfs');
}

const targetsOf = ({ Mounts, HostConfig }: Docker.ContainerInspectInfo, volume: string): string[] =>
  Mounts.filter(({ Name }) => Name === volume)
    .map(({ Destination }) => Destination)
    .filter((target) =>
      showsTop(
        HostConfig.Mounts?.find(({ Target }) => cleanPath(Target) === target)?.VolumeOptions
          ?.Subpath,
      ),
    );

/** @throws Error if the container still runs and can read the directory */
export async function coverContainer(
  docker: Docker,
  found: Docker.ContainerInspectInfo,
  volume: string,
  exposed: Exposed,
): Promise<void> {
  const libc = openLibc();
  try {
    for (const target of targetsOf(found, volume))
      inMountNamespace(libc, found.State.Pid, () => cover(libc, target, exposed));
  } catch (error) {
    const now = await callOptional(() => docker.getContainer(found.Id).inspect());
    if (now?.State.Running !== true) return;
    throw new Error(
      `cannot hide a replaced file from service ${found.Config.Labels[SERVICE_NAME_LABEL]}: ${whyOf(error)}. Stop that service, and deploy again`,
      { cause: error },
    );
  }
}

/** @throws Error if a task's container can still read the directory */
export async function coverRunning(
  docker: Docker,
  volume: string,
  exposed: Exposed,
): Promise<void> {
  const filters = { volume: [volume], label: [SERVICE_NAME_LABEL], status: ['running', 'paused'] };
  for (const { Id } of await call(() => docker.listContainers({ filters }))) {
    const found = await callOptional(() => docker.getContainer(Id).inspect());
    if (found?.State.Running === true) await coverContainer(docker, found, volume, exposed);
  }
}
