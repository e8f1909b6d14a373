/**
 * Where a plugin of this machine answers. Docker Engines look for theirs in the same way: `NAME.sock` is the
 * socket itself, `NAME.spec` holds an address, and `NAME.json` an address with what TLS needs.
 */
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { RequestOptions } from 'node:https';
import * as v from 'valibot';

/** Where Docker Engines look. */
export const PLUGIN_DIRECTORIES = [
  '/run/docker/plugins',
  '/etc/docker/plugins',
  '/usr/lib/docker/plugins',
] as const;

/** What a request to the plugin needs: a socket, or a host with or without TLS. */
export type PluginAddress = RequestOptions & { readonly isSecure: boolean };

export class PluginError extends Error {
  override readonly name = 'PluginError';
}

const DESCRIPTION = v.object({
  Addr: v.string(),
  TLSConfig: v.optional(
    v.object({
      InsecureSkipVerify: v.optional(v.boolean(), false),
      CAFile: v.optional(v.string(), ''),
      CertFile: v.optional(v.string(), ''),
      KeyFile: v.optional(v.string(), ''),
    }),
  ),
});
type TlsConfig = NonNullable<v.InferOutput<typeof DESCRIPTION>['TLSConfig']>;

/** No way leads out of the directories: names come from whoever may make secrets. */
const isName = (name: string): boolean => /^[A-Za-z0-9][\w.:-]*$/.test(name);

async function isSocket(path: string): Promise<boolean> {
  return await stat(path).then(
    (found) => found.isSocket(),
    () => false,
  );
}

/** Undefined when the file is not there. */
async function textOf(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    if (error instanceof Error && 'code' in error && error.code === 'ENOTDIR') return undefined;
    throw error;
  }
}

/** @throws PluginError, or that of a file which can't be read */
export async function findPlugin(
  directories: readonly string[],
  name: string,
): Promise<PluginAddress | undefined> {
  if (!isName(name)) return undefined;
  const bases = directories.flatMap((each) => [join(each, name), join(each, name, name)]);
  for (const base of bases) {
    if (await isSocket(`${base}.sock`)) return { isSecure: false, socketPath: `${base}.sock` };
  }
  for (const base of bases) {
    const address = await textOf(`${base}.spec`);
    if (address !== undefined) return addressIn(`${base}.spec`, address.trim());
    const description = await textOf(`${base}.json`);
    if (description === undefined) continue;
    const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), DESCRIPTION), description);
    if (!parsed.success) throw new PluginError(`${base}.json does not describe a plugin`);
    const { Addr: addr, TLSConfig: tls } = parsed.output;
    return { ...addressIn(`${base}.json`, addr), ...(tls && (await secured(tls))) };
  }
  return undefined;
}

function addressIn(path: string, text: string): PluginAddress {
  if (text.startsWith('unix://')) {
    return { isSecure: false, socketPath: text.slice('unix://'.length) };
  }
  const url = URL.canParse(text) ? new URL(text.replace(/^tcp:/, 'http:')) : undefined;
  if (url === undefined || !['http:', 'https:'].includes(url.protocol)) {
    throw new PluginError(`${path} contains no address such as unix:///path or tcp://host:port`);
  }
  const isSecure = url.protocol === 'https:';
  const port = url.port === '' ? (isSecure ? 443 : 80) : Number(url.port);
  return { isSecure, host: url.hostname.replace(/^\[(.*)\]$/, '$1'), port };
}

async function secured(tls: TlsConfig): Promise<PluginAddress> {
  const { CAFile: ca, CertFile: cert, KeyFile: key, InsecureSkipVerify: anybody } = tls;
  return {
    isSecure: true,
    rejectUnauthorized: !anybody,
    ...(ca !== '' && { ca: await readFile(ca) }),
    ...(cert !== '' && { cert: await readFile(cert) }),
    ...(key !== '' && { key: await readFile(key) }),
  };
}
