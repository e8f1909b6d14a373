/** Builds the archives, the Debian packages and the npm package into a directory. */
import { spawnSync } from 'node:child_process';
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import manifest from '../../package.json' with { type: 'json' };
import {
  ARCHITECTURES,
  archiveName,
  CHECKSUMS,
  debianArch,
  debName,
} from '../../src/main/cli/setup/release-files.ts';
import { buildBinary } from '../binary/build.ts';
import { commitDefinitions } from '../binary/commit.ts';
import { licencesOf } from './licences.ts';
import { manualFiles } from './manual.ts';
import { addBuilds } from './npm.ts';
import { writeTarball } from './tarball.ts';

const ROOT = join(import.meta.dirname, '..', '..');
const PACKAGING = join(ROOT, 'packaging');

function run(program: string, ...args: readonly string[]): void {
  const { status, error } = spawnSync(program, args, { stdio: ['ignore', 2, 2] });
  if (error !== undefined) throw error;
  assert.equal(status, 0, `${program} failed`);
}

type Files = Readonly<Record<string, { readonly from: string; readonly mode?: number }>>;

/** Copies each file to its path below `folder`. */
function lay(folder: string, files: Files): void {
  rmSync(folder, { recursive: true, force: true });
  for (const [path, { from, mode = 0o644 }] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true, mode: 0o755 });
    cpSync(from, join(folder, path));
    chmodSync(join(folder, path), mode);
  }
}

const packaged = (path: string, mode?: number): Files[string] => ({
  from: join(PACKAGING, path),
  ...(mode === undefined ? {} : { mode }),
});

const manualIn = (directory: string): Files =>
  Object.fromEntries(
    manualFiles().map((path) => [join(directory, path), { from: join(ROOT, path) }]),
  );

/** Levels of compression. The tests' packages are used once, on the machine that builds them. */
type Levels = { readonly gzip: number; readonly zstd: number };
const RELEASE: Levels = { gzip: 6, zstd: 9 };
export const QUICK: Levels = { gzip: 1, zstd: 1 };

async function archive(out: string, name: string, common: Files, level: number): Promise<void> {
  lay(join(out, name), {
    ...common,
    ...manualIn('.'),
    'hello.yaml': { from: join(ROOT, 'examples/hello.yaml') },
    'completions/skein.bash': packaged('completions/skein.bash'),
    'completions/_skein': packaged('completions/_skein'),
    'completions/skein.fish': packaged('completions/skein.fish'),
    'needrestart/skein.conf': packaged('needrestart/skein.conf'),
    'systemd/skein-companion.service': packaged('systemd/skein-companion.service'),
    'systemd/skein-manager.service': packaged('systemd/skein-manager.service'),
    'systemd/skein-worker.service': packaged('systemd/skein-worker.service'),
  });
  await writeTarball(join(out, `${name}.tar.gz`), out, name, { level });
  rmSync(join(out, name), { recursive: true });
}

export const hasDpkg = (): boolean => spawnSync('dpkg-deb', ['--version']).status === 0;

function debianPackage(out: string, arch: string, common: Files, level: number): void {
  const folder = join(out, 'debian');
  const { skein, LICENSE, 'LICENSES-OTHERS': others } = common;
  assert(skein !== undefined && LICENSE !== undefined && others !== undefined);
  lay(folder, {
    'usr/bin/skein': skein,
    'usr/share/doc/skein/copyright': LICENSE,
    'usr/share/doc/skein/LICENSES-OTHERS': others,
    ...manualIn('usr/share/doc/skein'),
    'usr/share/bash-completion/completions/skein': packaged('completions/skein.bash'),
    'usr/share/zsh/vendor-completions/_skein': packaged('completions/_skein'),
    'usr/share/fish/vendor_completions.d/skein.fish': packaged('completions/skein.fish'),
    'usr/lib/systemd/system/skein-companion.service': packaged('systemd/skein-companion.service'),
    'usr/lib/systemd/system/skein-manager.service': packaged('systemd/skein-manager.service'),
    'usr/lib/systemd/system/skein-worker.service': packaged('systemd/skein-worker.service'),
    // Only root reads them: they hold the token of the first start.
    'etc/default/skein-manager': packaged('default/skein-manager', 0o600),
    'etc/default/skein-worker': packaged('default/skein-worker', 0o600),
    'etc/needrestart/conf.d/skein.conf': packaged('needrestart/skein.conf'),
    'DEBIAN/postinst': packaged('debian/postinst', 0o755),
    'DEBIAN/prerm': packaged('debian/prerm', 0o755),
    'DEBIAN/postrm': packaged('debian/postrm', 0o755),
  });
  const control = {
    Package: manifest.name,
    Version: manifest.version,
    Architecture: debianArch(arch),
    Maintainer: 'The Skein authors',
    Section: 'admin',
    Priority: 'optional',
    // The programs are for overlay networks, virtual IPs and encryption.
    Depends:
      'libc6 (>= 2.34), libstdc++6, libgcc-s1, libatomic1, iproute2, nftables, conntrack, wireguard-tools',
    // For moves, standby copies and backups of volumes.
    Recommends: 'rsync, restic, btrfs-progs',
    'Installed-Size': Math.ceil(readFileSync(skein.from).length / 1024),
    Description: manifest.description,
  };
  const lines = Object.entries(control).map(([key, value]) => `${key}: ${value}\n`);
  writeFileSync(join(folder, 'DEBIAN/control'), lines.join(''));
  writeFileSync(
    join(folder, 'DEBIAN/conffiles'),
    '/etc/default/skein-manager\n/etc/default/skein-worker\n/etc/needrestart/conf.d/skein.conf\n',
  );
  const file = debName(arch);
  run('dpkg-deb', '--root-owner-group', '-Zzstd', `-z${level}`, '--build', folder, join(out, file));
  rmSync(folder, { recursive: true });
}

/** Of every package that is there, so that builds for several machines add up. */
function writeChecksums(out: string): void {
  const files = readdirSync(out).filter((name) => /\.(?:deb|tgz|tar\.gz)$/.test(name));
  const lines = files.toSorted().map((name) => {
    const sum = createHash('sha256')
      .update(readFileSync(join(out, name)))
      .digest('hex');
    return `${sum}  ${name}\n`;
  });
  writeFileSync(join(out, CHECKSUMS), lines.join(''));
}

export async function buildPackages(out: string, arch: string, levels = RELEASE): Promise<void> {
  const { path, inputs, compiled } = await buildBinary(arch);
  mkdirSync(out, { recursive: true });
  const licences = join(out, 'LICENSES-OTHERS');
  writeFileSync(licences, licencesOf(ROOT, inputs, compiled));
  const common = {
    skein: { from: path, mode: 0o755 },
    LICENSE: { from: join(ROOT, 'LICENSE') },
    'LICENSES-OTHERS': { from: licences },
  } as const;
  await archive(out, basename(archiveName(arch), '.tar.gz'), common, levels.gzip);
  if (hasDpkg()) debianPackage(out, arch, common, levels.zstd);
  else
    process.stderr.write(
      `Skipping ${debName(arch)}, which needs dpkg-deb. Servers are set up from the archive.\n`,
    );
  rmSync(licences);
  writeChecksums(out);
}

/** For both architectures, and the npm package that can set up hosts with them. */
export async function buildAllPackages(out: string): Promise<void> {
  for (const arch of ARCHITECTURES) await buildPackages(out, arch);
  run('npm', 'pack', '--loglevel=error', '--pack-destination', out, ROOT);
  const packed = join(out, `${manifest.name}-${manifest.version}.tgz`);
  await addBuilds(packed, out, manifest.config.downloadUrl !== '', commitDefinitions(ROOT));
  writeChecksums(out);
}
