import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DeployInput } from '../../../shared/console/protocol.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { readUpload } from './read-upload.ts';
import { readInThread } from './upload-thread.ts';

/** A file that exists on this machine. */
const HERE = import.meta.filename;

const upload = (text: string, more: Partial<DeployInput> = {}): DeployInput => ({
  stack: 'shop',
  compose: ['compose.yaml'],
  variables: {},
  prune: false,
  ...more,
  files: [{ name: 'compose.yaml', text }, ...(more.files ?? [])],
});

const web = (keys: string): string => `services: { web: { image: a, ${keys} } }\n`;
const errorsOf = (input: DeployInput): string => readUpload(input).errors.join('\n');

test("[CNS9] no key reads the manager's disk", () => {
  for (const path of [HERE, `${'../'.repeat(30)}${HERE}`]) {
    for (const text of [
      web(`env_file: ${path}`),
      web(`label_file: ${path}`),
      web(`extends: { file: ${path}, service: web }`),
      `include: [${path}]\n${web('')}`,
      `${web('secrets: [s]')}secrets: { s: { file: ${path} } }`,
      `${web('configs: [c]')}configs: { c: { file: ${path} } }`,
    ]) {
      assert.match(
        errorsOf(upload(text)),
        /^compose\.yaml:\d+:\d+: .*not among the given files/,
        text,
      );
    }
  }
});

test('[CNS9] variables come from the upload only', () => {
  const files = [{ name: '.env', base64: btoa('B=2\n') }];
  const text = web('environment: ["A=${A}${B}", "P=${PATH}", PATH]');
  const { desired, warnings } = readUpload(upload(text, { variables: { A: '1' }, files }));
  const { env } = containerOf(desired?.services[0] ?? assert.fail());
  assert.deepEqual(
    env.filter((each) => each !== 'PATH'),
    ['A=12', 'P='],
  );
  assert.match(warnings.join(), /^compose\.yaml:1:\d+: the variable PATH is not set/);
});

test('[CNS9] relative bind mounts are refused', () => {
  for (const source of ['.', './data', '../../data', '${PWD}/data']) {
    assert.match(errorsOf(upload(web(`volumes: ["${source}:/d"]`))), /relative path at \/d/);
  }
  assert.equal(errorsOf(upload(web('volumes: ["/srv:/d"]'))), '');
});

test("[CNS9] a volume's copies and backups are part of the upload", async () => {
  const text = `${web('volumes: ["data:/d"]')}volumes: { data: { x-skein: { copies: 1 } } }`;
  const { desired } = await readInThread(upload(text), new AbortController().signal);
  assert.deepEqual(
    desired?.volumeProtections?.map(({ name, parts }) => [name, parts]),
    [['shop_data', ['copies']]],
  );
});

test('[CNS9] input past a limit is refused with the limit', async () => {
  assert.match(errorsOf(upload(`#${'x'.repeat(256 << 10)}`)), /limit of 256 KiB/);
  assert.match(
    errorsOf(upload(web(''), { variables: { A: 'x'.repeat(1 << 20) } })),
    /limit of 1 MiB/,
  );
  const services = Array.from(
    { length: 30 },
    (_, at) => `s${at}: { image: a, command: ["\${A}"] }`,
  );
  const expanding = upload(`services: { ${services.join()} }`, {
    variables: { A: 'x'.repeat(100_000) },
  });
  const { errors } = await readInThread(expanding, new AbortController().signal);
  assert.match(errors.join(), /expands to more than the limit of 2 MiB/);
});

test('[CHG17] the plan of an upload knows which variables take their defaults', () => {
  const text = web('command: "${A:-a} ${B:-b}"');
  const { desired } = readUpload(upload(text, { variables: { A: '1' } }));
  assert.deepEqual(desired?.serviceVariables?.[0]?.settings, [
    { key: 'command', uses: [{ name: 'A' }, { name: 'B', fallback: 'b' }] },
  ]);
});
