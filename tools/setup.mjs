// Makes a fresh clone ready, then runs the given script: `node tools/setup.mjs bin/skein.ts up ...`.
// It installs what package-lock.json names, once, on whatever Node the machine has,
// and hands over to the Node that the project pins.
// Node 12 must be able to parse this file to report that it is too old, so it has no `??` or `?.`.
import { spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const stamp = join(root, 'node_modules', '.skein-setup');
const nodeMajor = Number.parseInt(process.versions.node, 10);
const INSTALLING_NODE_MIN = 18;

function fingerprint() {
  const hash = createHash('sha256');
  for (const file of ['package.json', 'package-lock.json']) {
    hash.update(readFileSync(join(root, file)));
  }
  return hash.digest('hex');
}

function install() {
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === fingerprint()) return 0;
  if (nodeMajor < INSTALLING_NODE_MIN) {
    process.stderr.write(
      `skein: cannot install the dependencies: Node ${process.version} is too old; install Node ${INSTALLING_NODE_MIN} or newer from https://nodejs.org\n`,
    );
    return 1;
  }
  process.stderr.write('skein: installing dependencies (once) ...\n');
  // npm 10 would rewrite the lock file, and a release needs a clean checkout.
  const flags = ['--no-save', '--no-audit', '--no-fund', '--loglevel=error'];
  const npm = spawnSync('npm', ['install', ...flags], {
    cwd: root,
    stdio: ['ignore', 2, 2],
  });
  if (npm.status !== 0) {
    process.stderr.write('skein: npm install failed, see above. It needs the npm registry.\n');
    return npm.status || 1;
  }
  writeFileSync(stamp, fingerprint());
  return 0;
}

/** Runs the pinned Node, or else this one; signals that a terminal sends to us both are the child's to handle. */
function run(args) {
  const bin = join(root, 'node_modules', '.bin');
  const hasPinned = existsSync(join(bin, 'node'));
  if (!hasPinned && nodeMajor < 26) {
    process.stderr.write(
      `skein: npm installed no Node for this machine, and ${process.version} is too old; install Node 26 or newer\n`,
    );
    process.exitCode = 1;
    return;
  }
  const child = spawn(hasPinned ? join(bin, 'node') : process.execPath, args, {
    stdio: 'inherit',
    env: { ...process.env, PATH: `${bin}:${process.env.PATH || ''}` },
  });
  process.on('SIGINT', () => {});
  process.on('SIGTERM', () => child.kill('SIGTERM'));
  child.on('exit', (code, signal) => {
    process.exitCode = signal === null ? code : 128 + constants.signals[signal];
  });
}

const failed = install();
if (failed !== 0) process.exitCode = failed;
else if (process.argv.length > 2) run(process.argv.slice(2));
