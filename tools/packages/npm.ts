/** The npm package of a release, with which any machine can set up Linux hosts. */
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  ARCHITECTURES,
  archiveName,
  CHECKSUMS,
  checksumsIn,
  debName,
} from '../../src/main/cli/setup/release-files.ts';
import { writeTarball } from './tarball.ts';

/**
 * Adds the checksums of a release to the output of `npm pack`, and the archives too unless they can be downloaded.
 * They are not in the checkout's `dist`, where they could be older than the sources.
 *
 * @param constants for src/main/version.ts, as the bundler defines them in the single file
 */
export async function addBuilds(
  packed: string,
  release: string,
  hasDownloadUrl: boolean,
  constants: Readonly<Record<string, string>> = {},
): Promise<void> {
  using work = mkdtempDisposableSync(join(tmpdir(), 'skein-npm-'));
  execFileSync('tar', ['-xzf', packed, '-C', work.path]);
  const version = join(work.path, 'package/dist/src/main/version.js');
  for (const [name, value] of Object.entries(constants))
    writeFileSync(version, `const ${name} = ${value};\n${readFileSync(version, 'utf8')}`);
  const builds = join(work.path, 'package/dist/builds');
  mkdirSync(builds);
  const archives = ARCHITECTURES.map(archiveName);
  const names = hasDownloadUrl ? [...archives, ...ARCHITECTURES.map(debName)] : archives;
  const lines = [...checksumsIn(readFileSync(join(release, CHECKSUMS)))]
    .filter(([name]) => names.includes(name))
    .map(([name, sum]) => `${sum}  ${name}\n`);
  writeFileSync(join(builds, CHECKSUMS), lines.join(''));
  if (!hasDownloadUrl)
    for (const name of archives) copyFileSync(join(release, name), join(builds, name));
  await writeTarball(packed, work.path, 'package');
}
