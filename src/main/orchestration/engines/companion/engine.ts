/** What the companion asks its Docker Engine, and what it reads from the engine's files. It writes none of them. */
import { createPrivateKey } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type Docker from 'dockerode';
import * as v from 'valibot';
import type { Credentials } from '../../../cluster/rpc/listener.ts';
import { formatPem, parsePem } from '../../../base/x509/core/pem.ts';

const INFO_TIMEOUT_MS = 30_000;

const Info = v.object({
  DockerRootDir: v.string(),
  Swarm: v.object({
    RemoteManagers: v.nullish(v.array(v.object({ NodeID: v.string(), Addr: v.string() })), []),
  }),
});

export type EngineInfo = {
  /** The engine keeps this directory when it leaves a swarm, and replaces those below it. */
  readonly swarmDirectory: string;
  readonly managers: readonly { readonly nodeId: string; readonly address: string }[];
};

export async function engineInfo(docker: Docker, signal?: AbortSignal): Promise<EngineInfo> {
  const abortSignal = AbortSignal.any([
    AbortSignal.timeout(INFO_TIMEOUT_MS),
    ...(signal ? [signal] : []),
  ]);
  const info: unknown = await Reflect.apply(docker.info.bind(docker), docker, [{ abortSignal }]);
  const { DockerRootDir, Swarm } = v.parse(Info, info);
  return {
    swarmDirectory: join(DockerRootDir, 'swarm'),
    managers: Swarm.RemoteManagers.map(({ NodeID, Addr }) => ({ nodeId: NodeID, address: Addr })),
  };
}

/** OpenSSL refuses the headers that the engine writes into its key file. */
function plainKey(text: string): string {
  const [block] = parsePem(text);
  if (block === undefined) throw new Error('the key file contains no PEM block');
  if (block.label.startsWith('ENCRYPTED') || 'DEK-Info' in block.headers) {
    throw new Error('it is a manager with autolock, so its key is encrypted; demote it');
  }
  const key = createPrivateKey(formatPem(block.label, block.der));
  return key.export({ type: 'pkcs8', format: 'pem' });
}

/** Undefined while the engine is in no swarm. During a renewal the three files may not match. */
export async function readCredentials(swarmDirectory: string): Promise<Credentials | undefined> {
  const read = (name: string): Promise<string> =>
    readFile(join(swarmDirectory, 'certificates', name), 'utf8');
  try {
    return {
      rootPem: await read('swarm-root-ca.crt'),
      certificatePem: await read('swarm-node.crt'),
      keyPem: plainKey(await read('swarm-node.key')),
    };
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
}
