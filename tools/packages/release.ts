/** `npm run release` writes every file of a release to `out/release`. `-- --tag vVERSION` also checks that it can be published. */
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import manifest from '../../package.json' with { type: 'json' };
import { CHECKSUMS } from '../../src/main/cli/setup/release-files.ts';
import { buildAllPackages, hasDpkg } from './packages.ts';
import { installScript, releaseNotes } from './release-texts.ts';

const ROOT = join(import.meta.dirname, '../..');
const OUT = join(ROOT, 'out/release');
const { version, config } = manifest;

function* obstacles(tag: string, notes: string | undefined): Generator<string> {
  if (tag !== `v${version}`) yield `package.json has the version ${version}`;
  if (notes === undefined) yield `CHANGELOG.md does not begin with "## ${version} (YYYY-MM-DD)"`;
  if (!config.downloadUrl.startsWith('https://'))
    yield 'set config.downloadUrl in package.json to the https:// address of the release';
  if (!hasDpkg()) yield 'the Debian packages need dpkg-deb';
  if (execFileSync('git', ['-C', ROOT, 'status', '--porcelain']).length > 0)
    yield 'the checkout has uncommitted changes';
}

const { tag } = parseArgs({ options: { tag: { type: 'string' } } }).values;
const notes = releaseNotes(readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8'));
const found = tag === undefined ? [] : [...obstacles(tag, notes)];
for (const obstacle of found) process.stderr.write(`cannot release ${tag}: ${obstacle}\n`);
if (found.length > 0) process.exitCode = 1;
else {
  rmSync(OUT, { recursive: true, force: true });
  await buildAllPackages(OUT);
  const checksums = readFileSync(join(OUT, CHECKSUMS), 'utf8');
  writeFileSync(join(OUT, 'install.sh'), installScript(checksums, config.downloadUrl), {
    mode: 0o755,
  });
  if (notes !== undefined) writeFileSync(`${OUT}-notes.md`, notes);
  process.stdout.write(`${checksums}\nTo install it on this machine: sh out/release/install.sh\n`);
}
