/** Serves the console's pages, scripts and styles. They hold no cluster data, so they need no token. */
import { existsSync, readFileSync } from 'node:fs';
import { getRawAsset, isSea } from 'node:sea';
import { gunzipSync } from 'node:zlib';
import { ApiError } from '../docker/errors.ts';
import type { Response } from '../docker/responses.ts';
import type { PublicRequest } from '../api/handler.ts';
import { type Asset, PACK_NAME, unpackAssets } from './pack.ts';

const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  // The browser refuses to parse a string as markup.
  "require-trusted-types-for 'script'",
].join('; ');

const POLICIES = {
  main: `${POLICY}; style-src 'self'; frame-src 'self'; frame-ancestors 'none'`,
  // The terminal emulator creates <style> elements.
  terminal: `${POLICY}; style-src 'self' 'unsafe-inline'; frame-ancestors 'self'`,
} as const;

async function readPack(): Promise<Uint8Array> {
  if (isSea()) return Buffer.from(getRawAsset(PACK_NAME));
  const packed = new URL(PACK_NAME, import.meta.url);
  if (existsSync(packed)) return readFileSync(packed);
  // A computed address keeps the bundler out of the npm package and the single file.
  const builder = new URL('../../../../tools/console/build.ts', import.meta.url);
  const tool: { buildConsole(): Promise<{ pack: Uint8Array }> } = await import(builder.href);
  return (await tool.buildConsole()).pack;
}

let loaded: Promise<ReadonlyMap<string, Asset>> | undefined;

async function serve(
  { headers: { 'accept-encoding': encodings = '' } }: PublicRequest,
  name: string,
  headers: Response['headers'],
): Promise<Response> {
  const asset = (await (loaded ??= readPack().then(unpackAssets))).get(name);
  if (asset === undefined) throw new ApiError(404, 'page not found');
  const common = { ...headers, 'Content-Type': asset.type, Vary: 'Accept-Encoding' };
  return /\bgzip\b/.test(encodings)
    ? { status: 200, headers: { ...common, 'Content-Encoding': 'gzip' }, body: asset.gzip }
    : { status: 200, headers: common, body: gunzipSync(asset.gzip) };
}

export const servePage = (request: PublicRequest, page: keyof typeof POLICIES): Promise<Response> =>
  serve(request, `${page}.html`, { 'Content-Security-Policy': POLICIES[page] });

/** A file's name contains the hash of its content, so browsers may keep it. */
export async function serveFile(request: PublicRequest): Promise<Response> {
  const { name = '' } = request.params;
  if (name.endsWith('.html')) throw new ApiError(404, 'page not found');
  return await serve(request, name, { 'Cache-Control': 'public, max-age=31536000, immutable' });
}
