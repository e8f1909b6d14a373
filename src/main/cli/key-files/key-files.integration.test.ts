/** Which files are keys, and which of them a build would copy. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { test, type TestContext } from 'node:test';
import { readBuilds } from '../../../shared/stack/compose/compose-file.ts';
import { copiedKeys } from '../images/copied-keys.ts';
import { machine } from '../machine.ts';
import { keyFilesOf } from './key-files.ts';

const SERVERS = 'servers: { "ssh://root@a.test": { role: manager, labels: { file: label } } }\n';
const naming = (path: string): string =>
  `${SERVERS}backup_targets: { vault: { passphrase: { file: "${path}" } } }`;

function open(t: TestContext) {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'skein-keys-')));
  t.after(() => fs.rmSync(root, { recursive: true }));
  const directory = join(root, 'shop');
  fs.mkdirSync(directory);
  const at = (path: string): string => join(directory, path);
  function write(files: Readonly<Record<string, string>>): void {
    for (const [path, text] of Object.entries(files)) {
      fs.mkdirSync(dirname(at(path)), { recursive: true });
      fs.writeFileSync(at(path), text);
    }
  }
  const keys = async (hasStoredVariables = false) =>
    (await keyFilesOf({ directory, hasStoredVariables }, directory))
      .map(({ path }) => relative(directory, path))
      .toSorted();
  /** The refusal of the last of these builds. The others are its bases. */
  async function refusal(written: readonly string[], usesBuildKit = true): Promise<string> {
    const services = written.map((build, index) => `s${index}: { build: ${build} }`).join(', ');
    const source = { path: at('compose.yaml'), bytes: Buffer.from(`services: { ${services} }`) };
    const { builds } = readBuilds([source], machine, { profiles: [] });
    const last = builds.at(-1) ?? assert.fail();
    const lines = await copiedKeys(last, builds.slice(0, -1), async () => usesBuildKit);
    return lines.join('\n').replaceAll(`${directory}/`, '');
  }
  return { directory, at, write, keys, refusal };
}

test("[KEYF1] a cluster file's secrets are keys, and its public files are not", async (t) => {
  const { at, write, keys } = open(t);
  write({
    'cluster.yaml': `${SERVERS}skein: 99.0.0
settings: { acme_ca: { file: ca.pem }, external_ca: [{ cacert: { file: ca.pem } }], acme_eab: { file: eab } }
certificates: { cert: { cert: { file: cert.pem }, key: { file: key.pem } } }
alerts: { file: { url: { file: url } }, other: { url: { environment: URL } } }
tokens: { ci: { ssh_key: { file: ci.pub } } }`,
    '../cluster.yml': naming('shop/above'),
    '.infra/cluster.yaml': naming('below'),
    'kind/cluster.yaml': 'kind: Cluster\nservers: 3\n{{ if .a }}: [\nconfig: { file: other }',
  });
  assert.deepEqual(await keys(), ['.infra/below', 'above', 'eab', 'key.pem', 'url']);
  write({ 'cluster.yaml': `${naming('a')} }` });
  await assert.rejects(keys(), /cannot tell which files are the cluster's keys[^]*cluster.yaml:2/);
  fs.writeFileSync(at('cluster.yaml'), `\uFEFF${naming('a')}`, 'utf16le');
  await assert.rejects(keys(), /cluster.yaml: it is not UTF-8 text/);
});

test('[KEYF2] .env is a key if stored variables replace values that Git does not track', async (t) => {
  const { directory, at, write, keys } = open(t);
  write({ '.env': '# A comment\nCOMPOSE_PROJECT_NAME=shop\n' });
  assert.deepEqual(await keys(true), []);
  fs.writeFileSync(at('.env'), '\uFEFFPASSWORD=hush', 'utf16le');
  assert.deepEqual(await keys(true), ['.env']);
  write({ '.env': 'PASSWORD=hush' });
  assert.deepEqual([await keys(false), await keys(true)], [[], ['.env']]);
  execFileSync('sh', ['-c', 'git init -q && git add -f .env'], { cwd: directory });
  assert.deepEqual(await keys(true), []);
  fs.renameSync(at('.env'), at('.env.local'));
  fs.symlinkSync('.env.local', at('.env'));
  assert.deepEqual(await keys(true), ['.env.local']);
});

test('[KEYF3] a build is refused only if its Dockerfile reads a key', async (t) => {
  const { at, write, refusal } = open(t);
  write({ 'cluster.yaml': naming('keys/pass.txt'), 'keys/pass.txt': 'hush', 'src/a': '' });
  fs.symlinkSync('keys', at('link'));
  fs.symlinkSync('../keys/pass.txt', at('src/link'));
  for (const [line, isRefused] of [
    ['COPY . /app', true],
    ['copy --chown=1:1 src \\\n# A comment\n\n  ./keys/ /app/', true],
    ['ADD ["src", "k*/*.txt", "/a b/"]', true],
    ['COPY $DIRECTORY /app', true],
    ['COPY link /app', true],
    ['COPY --exclude=keys . /app', false],
    ['COPY --exclude=*.txt keys /app', false],
    ['COPY --exclude=keys keys /app', true],
    ['COPY --exclude=*.txt . /app', true],
    ['ARG S=src\nCOPY ${S} /app', false],
    ['ARG S=keys\nCOPY $S /app', true],
    ['ARG S=src\nENV S=.\nCOPY $S /app', true],
    ['ARG S=src\nFROM b\nCOPY ./$S /app', true],
    ['RUN --mount=target=/src make', true],
    ['RUN --mount=type=bind,source=keys,target=/src make', true],
    ['COPY src *.txt keys', false],
    ['COPY --from=builder . .', false],
    ['RUN --mount=type=cache,target=/cache --mount=source=src,target=/src make', false],
  ] as const) {
    write({ Dockerfile: `FROM a\n${line}\n` });
    assert.equal((await refusal(['.'])) !== '', isRefused, line);
  }
  write({
    Dockerfile:
      'FROM a AS dev\nARG S=src\nCOPY . .\nFROM a AS prod\nARG S=src\nCOPY $S .\nFROM prod AS all\nCOPY --from=0 . .',
  });
  assert.equal(await refusal(['{ context: ., target: prod }']), '');
  assert.match(await refusal(['{ context: ., target: prod, args: { S: keys } }']), /pass.txt/);
  assert.match(await refusal(['{ context: ., target: all }']), /pass.txt/);
  write({ 'src/Dockerfile': 'FROM a\nONBUILD COPY . .\nCOPY . .\nCOPY --from=top keys /' });
  assert.equal(await refusal(['src']), '');
  assert.match(await refusal(['src', '.']), /service s1: .* keys\/pass.txt/);
  const withTop = '{ context: src, additional_contexts: { top: . } }';
  assert.match(await refusal([withTop]), /end of .dockerignore:\n {4}keys\/pass.txt\n/);
  const fromAbove = '{ context: .., dockerfile: shop/src/Dockerfile }';
  assert.match(await refusal([fromAbove]), /\n {4}shop\/keys\/pass.txt\n/);
  fs.rmSync(at('keys/pass.txt'));
  assert.equal(await refusal([fromAbove]), '');
});

test('[KEYF1] a cluster file counts at any depth, unless both Git and Docker ignore its directory', async (t) => {
  const { directory, write, refusal } = open(t);
  write({
    'a/.b/c/cluster.yaml': naming('../../../key'),
    key: 'hush',
    Dockerfile: 'FROM a\nCOPY . .',
  });
  assert.match(await refusal(['.']), /secrets in key/);
  execFileSync('sh', ['-c', 'git init -q && git add Dockerfile'], { cwd: directory });
  for (const [git, docker] of [
    ['a', ''],
    ['', 'a'],
    ['a', 'a'],
  ] as const) {
    write({ '.gitignore': git, '.dockerignore': docker });
    assert.equal((await refusal(['.'])) === '', git === docker);
  }
});

test('[KEYF3] the ignore file that Docker reads decides, and the printed line ends the refusal', async (t) => {
  const { write, refusal } = open(t);
  write({
    'cluster.yaml': naming('k/[a].txt'),
    'k/[a].txt': 'hush',
    Dockerfile: 'FROM a\nCOPY . .',
  });
  for (const text of ['k', '/k/', '**/*.txt', '**.txt', '*\n!src', '\uFEFFk\r\n']) {
    write({ '.dockerignore': text });
    assert.equal(await refusal(['.']), '', text);
  }
  for (const text of ['*.txt', 'k\n!**/*.txt', '../k', '#k', '**].t*']) {
    write({ '.dockerignore': text });
    const [, line = assert.fail(text)] = /^ {4}(.*)/m.exec(await refusal(['.'])) ?? [];
    write({ '.dockerignore': `${text}\n${line}` });
    assert.equal(await refusal(['.']), '', text);
  }
  write({ 'Dockerfile.dockerignore': 'other' });
  assert.match(await refusal(['.']), /end of Dockerfile.dockerignore/);
  write({ 'Dockerfile.dockerignore': 'k', '.dockerignore': '' });
  assert.equal(await refusal(['.']), '');
  assert.match(await refusal(['.'], false), /end of .dockerignore/);
  assert.match(
    await refusal(['{ dockerfile_inline: "FROM a\\nCOPY . ." }']),
    /end of .dockerignore/,
  );
});
