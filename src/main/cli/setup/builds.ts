/** Finds the Linux build of this version for a host, whatever machine the command runs on (SET40). */
import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, existsSync } from 'node:fs';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { isSea } from 'node:sea';
import manifest from '../../../../package.json' with { type: 'json' };
import { whyOf } from '../../../shared/kit/why.ts';
import { CommandError, reading } from '../command-error.ts';
import { download, releaseUrl } from './download.ts';
import type { Package } from './install.ts';
import { archiveName, CHECKSUMS, checksumsIn, debName } from './release-files.ts';

const CHECKSUMS_BYTES_MAX = 1 << 20;
const BUILD_BYTES_MAX = 256 << 20;
const ELF_MACHINES: Readonly<Record<number, string>> = { 62: 'x64', 183: 'arm64' };

export type Target = {
  readonly arch: string;
  /** Prefer a release's Debian package to its archive. */
  readonly isDeb?: boolean;
};

export type BuildSources = {
  /** The running single file. */
  readonly binary: string | undefined;
  /** Where the npm package of a release has the checksums, and perhaps the archives. */
  readonly bundled: string | undefined;
  /** Empty if there is none. */
  readonly downloadUrl: string;
  readonly cache: string;
};

const ownSources = (): BuildSources => ({
  binary: isSea() ? process.execPath : undefined,
  bundled: isSea() ? undefined : join(import.meta.dirname, '../../../../builds'),
  downloadUrl: process.env['SKEIN_DOWNLOAD_URL']?.trim() || manifest.config.downloadUrl,
  cache: join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'skein/builds'),
});

function unreadable(path: string, error: unknown): never {
  throw new CommandError(`cannot read ${path}: ${whyOf(error)}`);
}

/** Undefined if only the host can tell. */
function archOf(path: string, start: Buffer): string | undefined {
  if (start.length >= 20 && start.toString('latin1', 0, 4) === '\x7FELF')
    return ELF_MACHINES[start.readUInt16LE(18)];
  return /[-_](x64|amd64|arm64)\.(?:deb|tar\.gz)$/.exec(path)?.[1]?.replace('amd64', 'x64');
}

async function readPackage(path: string, { arch }: Target): Promise<Package> {
  const hash = createHash('sha256');
  let bytes = 0;
  let builtFor = arch;
  try {
    for await (const chunk of createReadStream(path)) {
      if (bytes === 0) builtFor = archOf(path, chunk) ?? arch;
      hash.update(chunk);
      bytes += chunk.length;
    }
  } catch (error) {
    unreadable(path, error);
  }
  if (builtFor !== arch)
    throw new CommandError(`cannot use ${path}: it is for ${builtFor}, and the host is ${arch}`);
  const isArchive = /\.(?:tar\.gz|tgz)$/.test(path);
  const kind = path.endsWith('.deb') ? 'deb' : isArchive ? 'archive' : 'binary';
  return { path, kind, sha256: hash.digest('hex'), bytes };
}

type Listed = { readonly name: string; readonly sha256: string; readonly list: string };

function listedIn(list: string, content: Uint8Array, { arch, isDeb }: Target): Listed {
  const sums = reading(list, () => checksumsIn(content));
  const name = isDeb === true && sums.has(debName(arch)) ? debName(arch) : archiveName(arch);
  const sha256 = sums.get(name);
  if (sha256 !== undefined) return { name, sha256, list };
  throw new CommandError(`cannot find a build for linux-${arch}: ${list} does not list ${name}`);
}

const mismatch = (place: string, { list }: Listed): CommandError =>
  new CommandError(`cannot use ${place}: its SHA-256 checksum differs from the one in ${list}`);

async function save(path: string, content: Uint8Array): Promise<void> {
  const partial = `${path}.${randomUUID()}`;
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    await writeFile(partial, content);
    await rename(partial, path);
  } catch (error) {
    if (existsSync(partial)) await rm(partial);
    throw new CommandError(
      `cannot save ${path}: ${whyOf(error)}; set XDG_CACHE_HOME to a writable directory`,
    );
  }
}

export class Builds {
  readonly #given: string | undefined;
  readonly #report: (line: string) => void;
  readonly #sources: BuildSources;
  readonly #found = new Map<string, Promise<Package>>();

  /** @param given the value of `--package` */
  constructor(
    given: string | undefined,
    report: (line: string) => void,
    sources: BuildSources = ownSources(),
  ) {
    this.#given = given;
    this.#report = report;
    this.#sources = sources;
  }

  /** Changes nothing on the host. @throws CommandError */
  for(target: Target): Promise<Package> {
    const key = `${target.arch} ${target.isDeb}`;
    const found = this.#found.get(key) ?? this.#find(target);
    this.#found.set(key, found);
    return found;
  }

  #find(target: Target): Promise<Package> {
    const { binary, bundled } = this.#sources;
    if (this.#given !== undefined) {
      const isDirectory = existsSync(`${this.#given}/`);
      return isDirectory ? this.#inRelease(this.#given, target) : readPackage(this.#given, target);
    }
    if (binary !== undefined && process.arch === target.arch) return readPackage(binary, target);
    if (bundled !== undefined && existsSync(bundled)) return this.#inRelease(bundled, target);
    return this.#download(target, undefined);
  }

  async #inRelease(directory: string, target: Target): Promise<Package> {
    const list = join(directory, CHECKSUMS);
    const content = await readFile(list).catch((error: unknown) => unreadable(list, error));
    const listed = listedIn(list, content, target);
    const path = join(directory, listed.name);
    if (this.#given === undefined && !existsSync(path)) return this.#download(target, listed);
    const found = await readPackage(path, target);
    if (found.sha256 !== listed.sha256) throw mismatch(path, listed);
    return found;
  }

  /** @param pinned from the npm package, so that the server need not be trusted */
  async #download(target: Target, pinned: Listed | undefined): Promise<Package> {
    const { downloadUrl, cache } = this.#sources;
    if (downloadUrl === '') {
      throw new CommandError(
        `use --package with a Debian package, archive or binary for linux-${target.arch}, or set SKEIN_DOWNLOAD_URL: ` +
          'this copy of Skein has no such build and no download address (docs/install.md)',
      );
    }
    const list = releaseUrl(downloadUrl, CHECKSUMS);
    const options = { bytesMax: CHECKSUMS_BYTES_MAX, needsTls: true };
    const listed = pinned ?? listedIn(list.href, await download(list, options), target);
    const path = join(cache, listed.name);
    const cached = existsSync(path) ? await readPackage(path, target) : undefined;
    if (cached?.sha256 === listed.sha256) return cached;

    const url = releaseUrl(downloadUrl, listed.name);
    this.#report(`downloading ${url.href}`);
    const content = await download(url, { bytesMax: BUILD_BYTES_MAX, needsTls: false });
    const sha256 = createHash('sha256').update(content).digest('hex');
    if (sha256 !== listed.sha256) throw mismatch(url.href, listed);
    await save(path, content);
    return { ...(await readPackage(path, target)), sha256 };
  }
}
