/** Contexts as a user types them. Nothing here connects to a host; test/e2e/remote.test.ts does. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';

/** Runs a module in a new process whose home is empty, and returns what it prints. */
async function inHome(t: TestContext, source: string): Promise<string> {
  const home = mkdtempSync(join(tmpdir(), 'skein-remote-'));
  t.after(() => rmSync(home, { recursive: true }));
  writeFileSync(join(home, 'compose.yaml'), 'services: { web: { image: a } }');
  // Without a PATH there is no ssh.
  const { NODE_OPTIONS, NODE_COMPILE_CACHE } = process.env;
  const options = {
    cwd: home,
    env: { NODE_OPTIONS, NODE_COMPILE_CACHE, HOME: home, PATH: home, XDG_RUNTIME_DIR: home },
  };
  const args = ['--input-type=module', '--eval', source];
  return (await promisify(execFile)(process.execPath, args, options)).stdout;
}

const moduleAt = (path: string): string => JSON.stringify(import.meta.resolve(path));

test('[REM2] [REM3] contexts are managed, and commands for this host refuse a remote one', async (t) => {
  const here = ['up', 'down', 'leave', 'takeover', 'doctor', 'cluster restore x -d y'];
  const steps: readonly (readonly [string, RegExp])[] = [
    ['context add prod ssh://a.invalid --no-check --use', /^prod\n0$/],
    ['context add prod ssh://b.invalid --no-check', /already exists.*\n1$/],
    ['context add default ssh://b.invalid', /reserved.*\n2$/],
    ['context use test', /"test" not found.*\n1$/],
    ['context ls', /\ndefault .*\nprod +\* +ssh:\/\/a.invalid\n0$/],
    ['complete -- context use p', /^prod\n0$/],
    ...here.map(
      (line) => [line, /only acts on this host.* prod .*--context default.*\n2$/] as const,
    ),
    [
      'down --context default',
      process.platform === 'linux' ? /no cluster was started.*\n1$/ : /needs Linux.*\n1$/,
    ],
    [
      'service rm web',
      /^Cluster: prod \(ssh:\/\/a.invalid\)\nError: .*ssh program is not installed/,
    ],
    ['service ls', /^Error: cannot connect to ssh:\/\/a.invalid/],
    ['context rm prod', /^prod\nThe current context is now default.*\n0$/],
  ];
  const output = await inHome(
    t,
    `import { main } from ${moduleAt('./main.ts')};
    process.stderr.write = (text) => process.stdout.write(text);
    for (const line of ${JSON.stringify(steps.map(([line]) => line))}) {
      process.stdout.write(await main(line.split(' ')) + '\\0');
      process.exitCode = 0;
    }`,
  );
  const results = output.split('\0');
  for (const [at, [line, expected]] of steps.entries())
    assert.match(results[at] ?? '', expected, line);
});

test('[REM5] client commands load nothing that is specific to Linux', async (t) => {
  const ofNodes = [
    'manager',
    'worker',
    'companion',
    'up',
    'down',
    'doctor',
    'takeover',
    'cluster:restore',
  ];
  const output = await inHome(
    t,
    `import fs from 'node:fs';
    import { registerHooks, syncBuiltinESMExports } from 'node:module';
    registerHooks({ resolve(name, context, next) {
      const found = next(name, context);
      console.log(found.url);
      return found;
    } });
    for (const name of ['readFileSync', 'openSync', 'readdirSync']) {
      const real = fs[name];
      fs[name] = (path, ...rest) => (console.log(String(path)), real(path, ...rest));
    }
    syncBuiltinESMExports();
    Object.defineProperty(process, 'platform', { value: 'darwin' });
    const { COMMANDS } = await import(${moduleAt('./index.ts')});
    for (const id in COMMANDS) if (!${JSON.stringify(ofNodes)}.includes(id)) await COMMANDS[id]();
    const { main } = await import(${moduleAt('./main.ts')});
    await main(['stack', 'deploy', '-c', 'compose.yaml', 'shop', '--socket', 'ssh://a.invalid']);
    process.exitCode = 0;`,
  );
  assert.match(output, /\/ssh\/dialer\.ts/);
  const specific =
    /\.node$|^node:ffi|^\/(?:proc|sys)\/|\/node_modules\/(?:lmdb|msgpackr-extract|piscina|dockerode|pino)\/|\/src\/(?:workers|main\/(?:runtime\/(?:node|manager)|daemon))\//;
  assert.deepEqual([...new Set(output.split('\n').filter((line) => specific.test(line)))], []);
});

test('[REM5] on macOS, the commands of a node say that they need Linux', async (t) => {
  const output = await inHome(
    t,
    `Object.defineProperty(process, 'platform', { value: 'darwin' });
    process.stderr.write = (text) => process.stdout.write(text);
    const { main } = await import(${moduleAt('./main.ts')});
    console.log(await main(['worker']), await main(['doctor', '--context=default']));
    process.exitCode = 0;`,
  );
  assert.match(output, /^(Error: cannot run .* a node needs Linux.*\n){2}1 1\n$/);
});
