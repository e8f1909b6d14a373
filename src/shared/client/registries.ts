/** The registry logins that the cluster keeps, and tags that mean different images to a service's tasks. */
import { Code, hasCode, unless } from '../rpc/errors.ts';
import type { LoginRegistryResponse, MixedImage, RegistryLogin } from '../wire/gen/registries.ts';
import type { Cluster } from './cluster.ts';
import { requireFeature } from './features.ts';

export type RegistryLoginOptions = { readonly host: string } & (
  | { readonly username: string; readonly password: string }
  | { readonly helper: string }
);

/** Fails if the registry rejects the credentials. If it cannot be asked, the result says why. */
export async function loginRegistry(
  cluster: Cluster,
  options: RegistryLoginOptions,
): Promise<LoginRegistryResponse> {
  await requireFeature(cluster, 'registry-logins', 'managers');
  return await cluster.registries.LoginRegistry(options);
}

async function supported<T>(cluster: Cluster, call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (error) {
    if (hasCode(error, Code.UNIMPLEMENTED)) await requireFeature(cluster, 'registry-logins');
    throw error;
  }
}

/** Ordered by host. */
export const listRegistryLogins = async (cluster: Cluster): Promise<readonly RegistryLogin[]> =>
  (await supported(cluster, cluster.registries.ListRegistryLogins({}))).logins;

export async function logoutRegistry(cluster: Cluster, host: string): Promise<void> {
  await supported(cluster, cluster.registries.LogoutRegistry({ host }));
}

/** Empty while a Docker Engine leads. */
export async function listMixedImages(
  { registries }: Cluster,
  serviceIds: readonly string[],
): Promise<readonly MixedImage[]> {
  return (
    (await unless(Code.UNIMPLEMENTED, registries.ListMixedImages({ serviceIds })))?.mixed ?? []
  );
}

const SHOWN_MAX = 3;

function some(texts: readonly string[], separator: string): string {
  const more = texts.length > SHOWN_MAX ? ` and ${texts.length - SHOWN_MAX} more` : '';
  return `${texts.slice(0, SHOWN_MAX).join(separator)}${more}`;
}

export function mixedImageText({ image, variants }: MixedImage): string {
  const each = variants.map(
    ({ imageId, nodes }) =>
      `${imageId.replace('sha256:', '').slice(0, 12)} on ${some(nodes, ', ')}`,
  );
  return `tasks run ${variants.length} different images as ${image} (${some(each, '; ')})`;
}
