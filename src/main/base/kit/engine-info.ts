/** What a node needs to know about the Docker Engine on its host. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { askEngine } from '../../../shared/host/docker/ask-engine.ts';
import type { EngineError } from '../../../shared/host/docker/calls.ts';
import { isDiskFailure } from '../../../shared/kit/why.ts';

export type EngineInfo = {
  /** Empty if the engine is in no swarm. */
  readonly nodeId: string;
  /** False if Skein runs in a container, or the engine in a virtual machine. */
  readonly sharesFiles: boolean;
};

const TIMEOUT_MS = 10_000;

const field = (value: unknown, name: string): unknown =>
  typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined;

const describe = ({ statusCode }: EngineError): string =>
  `cannot inspect the Docker Engine: HTTP status ${statusCode}`;

const readInfo = (socketPath: string, signal?: AbortSignal): Promise<unknown> =>
  askEngine({ socketPath, timeoutMs: TIMEOUT_MS, signal, describe }, (docker) => docker.info());

/** A directory on a disk that has failed is still there. */
function isVisible(path: string): boolean {
  try {
    statSync(path);
    return true;
  } catch (error) {
    return isDiskFailure(error);
  }
}

function visibleRoot(info: unknown): string | undefined {
  const root = field(info, 'DockerRootDir');
  const isDesktop = field(info, 'OperatingSystem') === 'Docker Desktop';
  return typeof root === 'string' && isVisible(root) && !isDesktop ? root : undefined;
}

/** @throws if the engine does not respond */
export async function engineInfo(socketPath: string, stop: AbortSignal): Promise<EngineInfo> {
  const info = await readInfo(socketPath, stop);
  const nodeId = field(field(info, 'Swarm'), 'NodeID');
  return {
    nodeId: typeof nodeId === 'string' ? nodeId : '',
    sharesFiles: visibleRoot(info) !== undefined,
  };
}

/** A file that is missing, or that only root may read, stands for the defaults. */
function readConfig(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (['ENOENT', 'EACCES'].includes(String(field(error, 'code')))) return '';
    throw error;
  }
}

/** Docker's API does not report it. A containerd that the engine starts itself stores its files in the data root. */
function containerdRoot(info: unknown, configPath: string): string | undefined {
  const isUsed = String(field(info, 'DriverStatus')).includes('io.containerd.snapshotter');
  const address = String(field(field(info, 'Containerd'), 'Address'));
  if (!isUsed || !address.endsWith('/run/containerd/containerd.sock')) return undefined;
  const config = readConfig(configPath);
  const root = /^root\s*=\s*["'](.+?)["']/m.exec(config)?.[1] ?? '/var/lib/containerd';
  return existsSync(root) ? root : undefined;
}

/** Docker's data root, and containerd's if it has the images. Empty if this process cannot see the engine's files. */
export function dataRootsOf(
  info: unknown,
  containerdConfig = '/etc/containerd/config.toml',
): string[] {
  const root = visibleRoot(info);
  if (root === undefined) return [];
  return [root].concat(containerdRoot(info, containerdConfig) ?? []);
}

/** @throws if the engine does not respond */
export const engineDataRoots = async (socketPath: string): Promise<string[]> =>
  dataRootsOf(await readInfo(socketPath));

export type EngineStorage = {
  /** Undefined if this process cannot see the engine's files. */
  readonly root: string | undefined;
  readonly isRootless: boolean;
  readonly remapsUsers: boolean;
};

/** @throws if the engine does not respond */
export async function engineStorage(socketPath: string, stop: AbortSignal): Promise<EngineStorage> {
  const info = await readInfo(socketPath, stop);
  const options = field(info, 'SecurityOptions');
  const has = (name: string): boolean => Array.isArray(options) && options.includes(`name=${name}`);
  return { root: visibleRoot(info), isRootless: has('rootless'), remapsUsers: has('userns') };
}
