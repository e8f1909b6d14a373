/** A thread of the single file keeps each script that it loads in memory, so a script must hold only its own code. */
import assert from 'node:assert/strict';
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { runInThisContext } from 'node:vm';
import { bundleDaemons, bundleFrequent } from '../tools/binary/bundle.ts';
import { type Carrier, FREQUENT, type Main } from '../tools/binary/carrier.ts';
import { withLateImports } from '../tools/binary/late-imports.ts';
import { LIBRARIES } from '../tools/binary/libraries.ts';
import { longTest } from './support/long.ts';

const THREADS = readdirSync(new URL('../src/workers', import.meta.url)).toSorted();

const scripts = await bundleDaemons();

/** The files of a script that match, or the pattern's group if it has one. */
function matches(script: string, pattern: RegExp): string[] {
  const paths = Object.keys(scripts[script]?.inputs ?? assert.fail(`no script ${script}`));
  return [...new Set(paths.flatMap((path) => pattern.exec(path)?.at(-1) ?? []))].toSorted();
}

test("a thread's script has neither the main thread's code nor another thread", () => {
  const threads = Object.keys(scripts).flatMap((name) => /^thread-(.*)/.exec(name)?.[1] ?? []);
  assert.deepEqual(threads.toSorted(), THREADS);
  for (const thread of THREADS) {
    const script = `thread-${thread}`;
    assert.deepEqual(matches(script, /^src\/workers\/(\w+)\//), [thread]);
    assert.deepEqual(matches(script, /^src\/main\/.*|node_modules\/(?:@oclif|lmdb|pino)\//), []);
  }
});

test('the script of a main thread has no worker thread and no other command', () => {
  const command = /^src\/main\/commands\/(?!(?:index|main|configuration|typed-words)\.)(.*)\.ts$/;
  assert.deepEqual(matches('node', command), ['manager', 'worker']);
  assert.deepEqual(matches('companion', command), ['companion']);
  for (const script of ['node', 'companion']) {
    assert.deepEqual(matches(script, /^src\/workers\/.*/), []);
  }
});

test("the traffic process's script has no other part of a node", () => {
  assert.deepEqual(matches('traffic', /^src\/main\/(\w+(?:\/\w+)?)\//), [
    'base/threads',
    'daemon',
    'daemon/reserve',
    'network/traffic',
  ]);
  assert.deepEqual(matches('traffic', /^src\/workers\/|node_modules\/(?:@oclif|lmdb|pino)\//), []);
});

longTest(
  'the script of frequent commands has exactly these commands, and no part of a node',
  async () => {
    const command =
      /^late:src\/main\/commands\/(?!(?:index|main|configuration|typed-words)\.)(.*)\.ts$/;
    for (const [name, { inputs }] of Object.entries(await bundleFrequent())) {
      const paths = Object.keys(inputs);
      const commands = paths.flatMap((path) => command.exec(path)?.[1] ?? []);
      assert.deepEqual(commands.toSorted(), FREQUENT[name]);
      const ofNodes = /^late:src\/workers\/|node_modules\/(?:lmdb|piscina|pino|@grpc|dockerode)\//;
      assert.deepEqual(
        paths.filter((path) => ofNodes.test(path)),
        [],
      );
    }
  },
);

test('a large library is only in its own script', () => {
  for (const [library, { entry }] of Object.entries(LIBRARIES)) {
    const files = new RegExp(`^node_modules/${entry}(?:/|$)`);
    const owners = Object.keys(scripts).filter((script) => matches(script, files).length > 0);
    // dockerode's session is a file of that package.
    assert.deepEqual(
      owners.filter((owner) => !owner.startsWith(`${library}-`)),
      [library],
    );
  }
});

test("each library loads, and each thread's script exports the function that Piscina calls", () => {
  const carrier: Carrier = {
    addon: (name) => assert.fail(`${name} is only in the single file`),
    thread: () => assert.fail('loading a script starts no thread'),
    load(name) {
      const main: Main = runInThisContext(scripts[name]?.text ?? assert.fail(`no script ${name}`));
      const module = { exports: {} };
      main(createRequire(import.meta.url), carrier, module, module.exports);
      return module.exports;
    },
  };
  for (const [library, { calledBy }] of Object.entries(LIBRARIES)) {
    assert.notDeepEqual(carrier.load(library), {});
    if (calledBy !== undefined) assert.equal(typeof carrier.load(library), 'function', library);
  }
  for (const thread of THREADS) {
    const exported = carrier.load(`thread-${thread}`);
    assert.equal(typeof Reflect.get(Object(exported), 'run'), 'function', thread);
  }
});

test('the libraries still import each module that the build replaces', () => {
  const replaced = Object.values(scripts).flatMap(({ inputs }) =>
    Object.entries(inputs).flatMap(([importer, { imports }]) =>
      imports.flatMap(({ path }) => {
        const module = /^stand-in:(?:.*\/)?(.*) \d+$/.exec(path)?.[1];
        const library = /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(importer)?.[1];
        return module === undefined || library === undefined ? [] : `${library}: ${module}`;
      }),
    ),
  );
  assert.deepEqual([...new Set(replaced)].toSorted(), [
    '@oclif/core: wsl-utils',
    'lmdb: node-gyp-build-optional-packages',
    'msgpackr-extract: node-gyp-build-optional-packages',
    'piscina: node:worker_threads',
    'ssh2: cpu-features',
    'ssh2: sshcrypto.node',
  ]);
});

test("Piscina's thread asks for its entry with require, which the single file replaces", () => {
  // Its other imports name a module; only the entry's path is a variable.
  assert.match(scripts['piscina']?.text ?? '', /\brequire\(\w+\)/);
});

test("the build defers most of oclif's imports", () => {
  const paths = globSync('node_modules/@oclif/core/lib/**/*.js');
  const texts = paths.map((path) => readFileSync(path, 'utf8'));
  const [before = 0, after = 0] = [texts, texts.map(withLateImports)].map(
    (each) => each.join('\n').match(/^\w.* = .*\brequire\(/gm)?.length,
  );
  assert.ok(after < before / 4, `${after} of ${before} imports still run at the start`);
});
