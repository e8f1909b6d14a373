/** Reads and checks the image configs of a commit. */
import { IMAGE_STORE, isBlobDigest } from '../../../shared/model/images/stored-images.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { platformText } from './manifests.ts';

export type ImageConfig = {
  readonly os: string;
  readonly architecture: string;
  readonly variant: string;
  readonly diffIds: readonly string[];
  readonly bytes: Uint8Array;
};

export const invalidImage = (cause: string): RpcError =>
  new RpcError(Code.INVALID_ARGUMENT, `cannot store the image: ${cause}`);

const field = (object: unknown, key: string): unknown =>
  typeof object === 'object' && object !== null ? Reflect.get(object, key) : undefined;

function platformPart(config: unknown, key: string, isOptional = false): string {
  const value = field(config, key) ?? '';
  if (typeof value === 'string' && /^[\w.-]{1,32}$/.test(value)) return value;
  if (value === '' && isOptional) return '';
  throw invalidImage(`its config has no valid "${key}"`);
}

const isDiffId = (id: unknown): id is string => typeof id === 'string' && isBlobDigest(id);

function diffIdsOf(config: unknown): readonly string[] {
  const rootfs = field(config, 'rootfs');
  // An image without files has null here.
  const ids: unknown = rootfs === undefined ? undefined : (field(rootfs, 'diff_ids') ?? []);
  if (!Array.isArray(ids) || !ids.every(isDiffId)) {
    throw invalidImage('its config has no list of SHA-256 digests in "rootfs.diff_ids"');
  }
  if (ids.length > IMAGE_STORE.layersMax) {
    throw invalidImage(`it has ${ids.length} layers, and the limit is ${IMAGE_STORE.layersMax}`);
  }
  return ids;
}

function readConfig(bytes: Uint8Array): ImageConfig {
  if (bytes.length > IMAGE_STORE.configBytesMax) {
    throw invalidImage(
      `its config has ${bytes.length} bytes, and the limit is ${IMAGE_STORE.configBytesMax}`,
    );
  }
  let config: unknown;
  try {
    config = JSON.parse(Buffer.from(bytes).toString());
  } catch {
    throw invalidImage('its config is not JSON');
  }
  return {
    os: platformPart(config, 'os'),
    architecture: platformPart(config, 'architecture'),
    variant: platformPart(config, 'variant', true),
    diffIds: diffIdsOf(config),
    bytes,
  };
}

/** Sorted by platform, so that their order does not change the digest. @throws RpcError */
export function readConfigs(configs: readonly Uint8Array[]): readonly ImageConfig[] {
  if (configs.length === 0 || configs.length > IMAGE_STORE.platformsMax) {
    throw invalidImage(
      `it has ${configs.length} platforms, and needs 1 to ${IMAGE_STORE.platformsMax}`,
    );
  }
  const all = configs.map(readConfig);
  const names = all.map(platformText);
  const twice = names.find((name, at) => names.indexOf(name) !== at);
  if (twice !== undefined) throw invalidImage(`it has two configs for ${twice}`);
  return all.toSorted((a, b) => (platformText(a) < platformText(b) ? -1 : 1));
}
