/**
 * `npm run bare-debian`: types the manual's install commands, as they stand, on Debians that have nothing but
 * what debootstrap gives them, until a service answers, and tells how long each took. One machine builds the
 * packages, another installs them; both are folders that are gone afterwards. It needs root and debootstrap.
 *
 * `-- --packages FOLDER` installs packages that are there; `--debian FOLDER` begins with a copy of such a Debian.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { parseArgs } from 'node:util';

const ROOT = join(import.meta.dirname, '..', '..');
/** Authorities that this machine trusts of its own: behind a proxy that has one, nothing comes without it. */
const AUTHORITIES = 'usr/local/share/ca-certificates';
const MANUAL = ['docs/install.md', 'docs/reference/install-rules.md']
  .map((path) => readFileSync(join(ROOT, path), 'utf8'))
  .join('\n');
/** Stands before the time of each command. */
const MARK = '@@';

function run(program: string, ...args: readonly string[]): void {
  const { status, error } = spawnSync(program, args, { stdio: ['ignore', 2, 2] });
  if (error !== undefined) throw error;
  assert.equal(status, 0, `${program} ${args.join(' ')} failed`);
}

/** The first commands below a heading. */
function commandsOf(heading: string): readonly string[] {
  const section = MANUAL.split(`\n## ${heading}\n`)[1] ?? '';
  const block = /^```sh\n(.*?)^```$/ms.exec(section)?.[1];
  assert(block !== undefined, `the manual has no commands below "${heading}"`);
  return block.trimEnd().split('\n');
}

/** Types lines in a folder as if it were a machine; all that they started ends with them. */
function type(machine: string, lines: readonly string[], check = 'true'): number {
  const timed = lines.map((line) => `echo "${MARK} $EPOCHREALTIME"\n${line}`);
  const script = ['set -e', 'cd', ...timed, `echo "${MARK} $EPOCHREALTIME"`, check].join('\n');
  const apart = ['--mount', '--pid', '--fork', '--kill-child', `--root=${machine}`, '--mount-proc'];
  const path = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
  const port = `HELLO_PORT=${process.env['HELLO_PORT'] ?? '8080'}`;
  const environment = ['env', '-i', path, port, 'HOME=/root', 'DEBIAN_FRONTEND=noninteractive'];
  const { status, stdout } = spawnSync(
    'unshare',
    [...apart, ...environment, 'bash', '-c', script],
    {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 2],
      maxBuffer: 1 << 28,
    },
  );
  assert.equal(status, 0, stdout);
  const times = [...stdout.matchAll(new RegExp(`^${MARK} (.*)$`, 'gm'))].map(([, at]) =>
    Number(at),
  );
  const took = (from: number, to: number): number => (times[to] ?? 0) - (times[from] ?? 0);
  for (const [at, line] of lines.entries()) {
    process.stdout.write(
      `${took(at, at + 1)
        .toFixed(1)
        .padStart(7)} s  ${line}\n`,
    );
  }
  const seconds = took(0, lines.length);
  process.stdout.write(`${seconds.toFixed(1).padStart(7)} s  in all\n`);
  return seconds;
}

/** Asks the example for its page: a bare Debian has no client but the shell, and this one no name for itself. */
const ANSWERS = `exec 3<>/dev/tcp/127.0.0.1/$HELLO_PORT
printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3
grep 'Hello from Skein' <&3`;

const { values } = parseArgs({
  options: { packages: { type: 'string' }, debian: { type: 'string' } },
});
const folder = mkdtempSync(join(tmpdir(), 'skein-bare-'));
try {
  const bare = join(folder, 'bare');
  if (values.debian === undefined) run('debootstrap', '--variant=minbase', 'bookworm', bare);
  else run('cp', '--archive', values.debian, bare);
  cpSync(join('/', AUTHORITIES), join(bare, AUTHORITIES), { recursive: true });
  let packages = values.packages;
  if (packages === undefined) {
    const builder = join(folder, 'builder');
    run('cp', '--archive', bare, builder);
    run('git', 'clone', '--quiet', '--bare', ROOT, join(builder, 'srv', 'skein.git'));
    const lines = commandsOf('Build the packages');
    type(
      builder,
      lines.map((line) => line.replace('REPOSITORY_URL', '/srv/skein.git')),
    );
    packages = join(builder, 'root', 'skein', 'out', 'release');
  }
  for (const file of globSync(join(packages, '*.deb'))) {
    cpSync(file, join(bare, 'root', basename(file)));
  }
  type(bare, commandsOf('Debian and Ubuntu'), ANSWERS);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
