/** Installs what the tests need beyond npm's packages: Debian packages, two Docker Engines, Compose and images. */
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { LIBRARIES, PROGRAMS } from '../../src/main/cli/setup/system-packages.ts';
import {
  DOCKER_28_DIRECTORY,
  findDockerd,
  IS_PINNED,
  NEXT_SUITE,
  TEST_CACHE,
} from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import {
  COMPOSE_DIRECTORY,
  COMPOSE_VERSION,
  hasCompose,
} from '../../test/compose/docker-compose.ts';
import {
  BUILDX_DIRECTORY,
  BUILDX_VERSION,
  type Cli,
  CLI_VERSIONS,
  cliDirectory,
  DEFAULT_CLI,
  missingPythonClients,
} from '../../test/docker-clients/clients.ts';
import { ARM64_DIRECTORY } from '../../test/support/arm64.ts';
import { BACKUP_PACKAGES, BACKUP_PROGRAMS } from '../../test/support/backup-programs.ts';
import { CADDY } from '../../test/support/caddy-program.ts';
import { CLIENT_IMAGES, CLIENT_PACKAGES } from '../../test/support/client-images.ts';
import { imagesDirectory } from '../../test/support/images.ts';
import { suiteDirectory, SUITES } from '../../test/support/program-versions.ts';
import { RUNS_LONG } from '../../test/support/long.ts';
import { OLD_RSYNCS } from '../../test/support/rsync-versions.ts';
import {
  SERVER_SUITES,
  serverDirectory,
  SSHD_DIRECTORY,
  UFW_DIRECTORY,
} from '../../test/support/ssh-hosts.ts';
import { QEMU_DIRECTORY, WANTS_QEMU } from '../../test/support/virtual-machine.ts';
import { VM_IMAGE, whyNoVms } from '../../test/support/vm-lab.ts';
import { ACTIONLINT_DIRECTORY, ACTIONLINT_VERSION } from '../../test/support/actionlint.ts';
import { KNOT_DIRECTORY } from '../../test/support/knot.ts';
import { PEBBLE_DIRECTORY } from '../../test/support/pebble.ts';

/** Each package, with the program that shows it is installed. Debian 12's `docker.io` is 20.10. */
const PACKAGES = {
  'docker.io': 'dockerd',
  acl: 'getfacl',
  'apache2-utils': 'htpasswd',
  attr: 'getfattr',
  'btrfs-progs': 'mkfs.btrfs',
  'busybox-static': 'busybox',
  conntrack: 'conntrack',
  curl: 'curl',
  e2fsprogs: 'chattr',
  faketime: 'faketime',
  fish: 'fish',
  git: 'git',
  iproute2: 'ip',
  iptables: 'iptables',
  kmod: 'modprobe',
  nftables: 'nft',
  'nghttp2-client': 'h2load',
  'openssh-client': 'ssh',
  openssl: 'openssl',
  procps: 'ps',
  restic: 'restic',
  rsync: 'rsync',
  systemd: 'systemd-analyze',
  tcpdump: 'tcpdump',
  tcsh: 'tcsh',
  tmux: 'tmux',
  'wireguard-go': 'wireguard-go',
  'wireguard-tools': 'wg',
  xfsprogs: 'mkfs.xfs',
  zsh: 'zsh',
  // Even a stable release gets each new major version.
  ...(!IS_PINNED && { chromium: 'chromium' }),
  ...(RUNS_LONG && { 'vde-switch': 'vde_switch', 'vde-wirefilter': 'wirefilter' }),
  ...(RUNS_LONG && { time: 'time' }),
} as const;

/** What set-up installs on a node. */
const NODE_PACKAGES = [...LIBRARIES, ...PROGRAMS].map(({ name }) => name);

const hasProgram = (name: string): boolean =>
  ['/usr/local/bin', '/usr/sbin', '/usr/bin'].some((path) => existsSync(join(path, name)));

function execute(program: string, ...args: readonly string[]): void {
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  execFileSync(program, args, { stdio: 'inherit', env });
}

function isDebian(): boolean {
  const { stdout } = spawnSync('sh', ['-c', '. /etc/os-release; echo $ID'], { encoding: 'utf8' });
  return stdout.trim() === 'debian';
}

/** Runs a script that fills a directory. An interrupted run leaves nothing under the final name. */
function build(directory: string, script: string, ...args: readonly string[]): void {
  mkdirSync(TEST_CACHE, { recursive: true });
  const partial = mkdtempSync(join(TEST_CACHE, 'partial-'));
  try {
    execute('bash', join(import.meta.dirname, script), partial, ...args);
    chmodSync(partial, 0o755);
    rmSync(directory, { recursive: true, force: true });
    renameSync(partial, directory);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}

const hasMicromamba = (): boolean => spawnSync('micromamba', ['--version']).status === 0;

/** The tests with Traefik and Prometheus are skipped on hosts without micromamba. */
function installClientImages(): void {
  if (existsSync(CLIENT_IMAGES) || !hasMicromamba()) return;
  process.stderr.write(`installing ${CLIENT_PACKAGES.join(' ')} in ${CLIENT_IMAGES} ...\n`);
  build(CLIENT_IMAGES, 'docker-clients.sh', ...CLIENT_PACKAGES);
}

/** Docker Compose is the reference of one test, which is skipped on hosts without micromamba. */
function installCompose(): void {
  if (hasCompose() || !hasMicromamba()) return;
  process.stderr.write(
    `installing docker-compose ${COMPOSE_VERSION} in ${COMPOSE_DIRECTORY} ...\n`,
  );
  build(COMPOSE_DIRECTORY, 'docker-compose.sh', COMPOSE_VERSION);
}

/** The tests with an S3 server and with the newest restic are skipped on hosts without micromamba. */
function installBackupPrograms(): void {
  if (existsSync(BACKUP_PROGRAMS) || !hasMicromamba()) return;
  process.stderr.write(`installing ${BACKUP_PACKAGES.join(' ')} in ${BACKUP_PROGRAMS} ...\n`);
  build(BACKUP_PROGRAMS, 'backup-programs.sh', ...BACKUP_PACKAGES);
}

function installResticAndNft(): void {
  for (const suite of Object.values(SUITES)) {
    const directory = suiteDirectory(suite);
    if (existsSync(directory) || !isDebian()) continue;
    process.stderr.write(`unpacking restic and nft of Debian ${suite} in ${directory} ...\n`);
    execute('apt-get', 'update', '-qq');
    execute('apt-get', 'install', '-y', '-qq', 'debian-archive-keyring');
    try {
      build(directory, 'restic-and-nft.sh', suite);
    } catch (error) {
      // Debian removes old releases from its mirrors.
      if (suite !== SUITES.old) throw error;
      process.stderr.write(`cannot download Debian ${suite}'s programs; their tests are skipped\n`);
    }
  }
}

/** Only the long stage boots these. Their repository has what `cluster init --install-docker` asks for. */
function installServers(): void {
  for (const suite of SERVER_SUITES) {
    const directory = serverDirectory(suite);
    if (!RUNS_LONG || existsSync(directory) || !isDebian()) continue;
    process.stderr.write(`bootstrapping Debian ${suite} in ${directory} ...\n`);
    execute('apt-get', 'update', '-qq');
    execute('apt-get', 'install', '-y', '-qq', 'debian-archive-keyring', 'wget');
    build(directory, 'debian-server.sh', suite, 'docker.io', 'docker-cli', ...NODE_PACKAGES);
  }
}

/** Only the long stage boots virtual machines. */
function installVms(): void {
  if (!RUNS_LONG || process.arch !== 'x64' || !isDebian() || whyNoVms() === undefined) return;
  process.stderr.write(`installing qemu, and its image in ${VM_IMAGE} ...\n`);
  const packages = ['qemu-system-x86', 'qemu-utils', 'mmdebstrap', 'debian-archive-keyring'];
  execute('apt-get', 'update', '-qq');
  execute('apt-get', 'install', '-y', '-qq', '--no-install-recommends', ...packages);
  if (!existsSync(VM_IMAGE)) build(VM_IMAGE, 'vm-image.sh', ...NODE_PACKAGES);
}

/** The tests with older versions of rsync are skipped on hosts without micromamba. */
function installOldRsyncs(): void {
  for (const { version, directory } of OLD_RSYNCS) {
    if (existsSync(directory) || !hasMicromamba()) continue;
    process.stderr.write(`installing rsync ${version} in ${directory} ...\n`);
    build(directory, 'rsync.sh', version);
  }
}

function installQemu(): void {
  if (!WANTS_QEMU || existsSync(QEMU_DIRECTORY)) return;
  process.stderr.write(`unpacking qemu and Debian's kernel in ${QEMU_DIRECTORY} ...\n`);
  execute('apt-get', 'update', '-qq');
  build(QEMU_DIRECTORY, 'qemu.sh');
}

/** Unpacks programs of a newer Debian release. */
function installNewer(directory: string, script: string, ...args: readonly string[]): void {
  if (existsSync(directory) || !isDebian()) return;
  process.stderr.write(`unpacking Debian's packages in ${directory} ...\n`);
  execute('apt-get', 'update', '-qq');
  execute('apt-get', 'install', '-y', '-qq', 'debian-archive-keyring');
  build(directory, script, ...args);
}

function installCli(cli: Cli): void {
  const directory = cliDirectory(cli);
  if (existsSync(directory) || !hasMicromamba()) return;
  process.stderr.write(`installing docker-cli ${CLI_VERSIONS[cli]} in ${directory} ...\n`);
  build(directory, 'docker-cli.sh', CLI_VERSIONS[cli]);
}

function installProgram(directory: string, name: string, version: string): void {
  if (existsSync(directory) || !hasMicromamba()) return;
  process.stderr.write(`installing ${name} ${version} in ${directory} ...\n`);
  build(directory, 'conda-program.sh', name, version);
}

/** The clients that `npm run docker-clients` needs beyond those of `npm test`. */
export function installOtherClients(): void {
  installCli('28');
  const packages = missingPythonClients();
  if (packages.length === 0) return;
  execute('apt-get', 'update', '-qq');
  execute('apt-get', 'install', '-y', '-qq', '--no-install-recommends', ...packages);
}

/**
 * Installs whatever is missing. Without root or apt it only prints which tests will be skipped.
 *
 * @throws Error if an installation fails, so that the tests that need it are not skipped silently.
 */
export function installTestDependencies(): void {
  if (process.getuid?.() !== 0 || !hasProgram('apt-get')) {
    process.stderr.write(
      'Installing Docker needs root and apt. Tests that need an engine are skipped without one.\n',
    );
    return;
  }
  const packages = Object.entries(PACKAGES)
    .filter(([, program]) => !hasProgram(program))
    .map(([name]) => name);
  const needsEngine = !IS_PINNED && isDebian() && findDockerd('28') === undefined;
  const images = imagesDirectory();
  const needsImages = isDebian() && !existsSync(images);
  const needsSshd = !existsSync(SSHD_DIRECTORY);
  const needsUfw = !existsSync(UFW_DIRECTORY);
  const needsKnot = !existsSync(KNOT_DIRECTORY);
  if (packages.length > 0 || needsEngine || needsImages || needsSshd || needsUfw || needsKnot)
    execute('apt-get', 'update', '-qq');
  if (packages.length > 0) {
    process.stderr.write(`installing ${packages.join(' ')} ...\n`);
    execute('apt-get', 'install', '-y', '-qq', '--no-install-recommends', ...packages);
  }
  if (needsEngine) {
    process.stderr.write(`installing Docker 28 in ${DOCKER_28_DIRECTORY} ...\n`);
    // Older keyrings lack the key that signs the next release.
    execute('apt-get', 'install', '-y', '-qq', 'debian-archive-keyring');
    build(DOCKER_28_DIRECTORY, 'docker-28.sh', DOCKER_28_DIRECTORY, NEXT_SUITE);
  }
  if (needsImages) {
    process.stderr.write(`building the test images in ${images} ...\n`);
    build(images, 'images/build.sh', process.execPath);
  }
  if (needsSshd) {
    process.stderr.write(`unpacking sshd in ${SSHD_DIRECTORY} ...\n`);
    build(SSHD_DIRECTORY, 'unpack.sh', 'sshd', 'openssh-server', 'sudo');
  }
  if (needsKnot) {
    process.stderr.write(`unpacking knot in ${KNOT_DIRECTORY} ...\n`);
    build(KNOT_DIRECTORY, 'unpack.sh', 'knotd', 'knot');
  }
  if (needsUfw) build(UFW_DIRECTORY, 'ufw.sh');
  installCompose();
  installProgram(CADDY.directory, 'caddy', CADDY.version);
  installProgram(BUILDX_DIRECTORY, 'docker-buildx', BUILDX_VERSION);
  installProgram(ACTIONLINT_DIRECTORY, 'actionlint', ACTIONLINT_VERSION);
  installClientImages();
  installBackupPrograms();
  installVms();
  installOldRsyncs();
  installQemu();
  installCli(DEFAULT_CLI);
  if (RUNS_LONG) installNewer(ARM64_DIRECTORY, 'qemu-arm64.sh');
  if (IS_PINNED) return;
  installResticAndNft();
  installServers();
  installNewer(PEBBLE_DIRECTORY, 'debian-packages.sh', NEXT_SUITE, 'pebble');
}
