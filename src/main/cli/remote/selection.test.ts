import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { readComposeFiles } from '../../../shared/stack/compose/compose-file.ts';
import { contextsFile, readContexts, updateContexts } from './contexts.ts';
import { isReading, select } from './selection.ts';

async function home(t: TestContext): Promise<{ readonly HOME: string }> {
  const environment = { HOME: mkdtempSync(join(tmpdir(), 'skein-contexts-')) };
  t.after(() => rmSync(environment.HOME, { recursive: true }));
  const names = ['flag', 'variable', 'file', '007'];
  const all = new Map(names.map((name) => [name, { addresses: [`ssh://${name}`] }]));
  await updateContexts(() => ({ current: '007', all }), contextsFile(environment));
  return environment;
}

const stack = (text: string, environment = {}) =>
  readComposeFiles(
    [{ path: '/app/compose.yaml', bytes: Buffer.from(text) }],
    {
      environment: { HOME: '/home/me', ...environment },
      readFile: () => {
        throw Object.assign(new Error('no such file'), { code: 'ENOENT' });
      },
    },
    { name: 'shop', profiles: [] },
  );

test('[REM1] the first setting that is present selects the cluster', async (t) => {
  const base = await home(t);
  const settings = Object.entries({
    socket: 'ssh://socket-flag',
    context: 'flag',
    SKEIN_SOCKET: 'ssh://socket-variable',
    SKEIN_CONTEXT: 'variable',
    ofFile: 'file',
  });
  const chosen: string[] = [];
  for (let from = 0; from <= settings.length; from += 1) {
    const set = Object.fromEntries(settings.slice(from));
    chosen.push(...(await select(set, { ...base, ...set })).addresses);
  }
  const hosts = ['socket-flag', 'flag', 'socket-variable', 'variable', 'file', '007'];
  assert.deepEqual(
    chosen,
    hosts.map((host) => `ssh://${host}`),
  );
  assert.deepEqual((await select({ context: 'default' }, base)).addresses, []);
});

test('[REM1] an unknown context and an invalid file are errors', async (t) => {
  const environment = await home(t);
  await assert.rejects(
    select({ ofFile: 'prod' }, environment),
    /"prod" \(from x-skein.context\) not found/,
  );
  await assert.rejects(select({ context: '' }, environment), /not found/);
  for (const text of ['current: [', 'contexts: [{ name: a, addresses: [] }]', 'current: gone']) {
    writeFileSync(contextsFile(environment), text);
    await assert.rejects(select({}, environment), /correct or delete the file|"gone" .* not found/);
    assert.equal((await select({ socket: '/a.sock' }, environment)).socket, '/a.sock');
  }
  rmSync(contextsFile(environment));
  assert.equal((await readContexts(contextsFile(environment))).current, 'default');
});

test('[REM1] x-skein.context takes a variable, and must not be empty', () => {
  const text = 'x-skein: { context: "${TARGET}" }\nservices: { web: { image: a } }';
  assert.equal(stack(text, { TARGET: 'prod' }).context, 'prod');
  assert.throws(() => stack(text), /x-skein.context: expected the name of a context/);
});

test('[REM2] a command counts as a change unless it is known to only read', () => {
  const ids = ['service:ls', 'logs', 'stack:diff', 'stack:deploy', 'exec', 'cluster:token', ''];
  assert.deepEqual(ids.filter(isReading), ids.slice(0, 3));
});
