/** The console's pages, scripts and styles as one file. tools/console/build.ts writes it. */
import { pack, unpack } from 'msgpackr';

export const PACK_NAME = 'console.pack';
export const ASSETS_PATH = '/assets';

export type Asset = { readonly name: string; readonly type: string; readonly gzip: Uint8Array };

export const packAssets = (assets: readonly Asset[]): Uint8Array => pack(assets);

export function unpackAssets(bytes: Uint8Array): ReadonlyMap<string, Asset> {
  const assets: readonly Asset[] = unpack(bytes);
  return new Map(assets.map((asset) => [asset.name, asset]));
}
