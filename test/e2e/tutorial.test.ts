/**
 * Runs docs/tutorial.md as written: its `sh` blocks in one shell, on a Docker Engine in a network
 * namespace. Every command must succeed. A `text` block is the standard output of the block before it,
 * in which `...` matches any text and the width of table columns is ignored.
 */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { imagesDirectory, whyNoImages } from '../support/images.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { processesOf } from '../support/processes.ts';
import { missingCommands, run, tryRunIn } from '../support/run.ts';
import { SKEIN } from '../support/skein-command.ts';
import { Undo } from '../support/undo.ts';

const ROOT = join(import.meta.dirname, '../..');
const END_OF_STEP = '-- end of step --';

type Step = { readonly commands: string; readonly expected: string | undefined };

function stepsOf(page: string): Step[] {
  const blocks = [...page.matchAll(/^```(\w*)\n(.*?)^```$/gms)];
  return blocks.flatMap(([, language, commands = ''], index) => {
    if (language === 'text' && blocks[index - 1]?.[1] === 'sh') return [];
    assert.equal(language, 'sh', `this block would not be checked:\n${commands}`);
    const [, nextLanguage, next] = blocks[index + 1] ?? [];
    return { commands, expected: nextLanguage === 'text' ? next : undefined };
  });
}

const squeeze = (text: string): string => text.trim().replaceAll(/\s+/g, ' ');

function patternOf(expected: string): RegExp {
  const parts = expected.split('...').map((part) => RegExp.escape(squeeze(part)));
  return new RegExp(`^${parts.join('.*')}$`);
}

const whyNoCurl = missingCommands('curl').length > 0 ? 'curl is not installed' : undefined;
const skip = whyNoEngine() ?? whyNoImages() ?? whyNoCurl ?? false;

test("the tutorial's commands print what it shows", { skip, timeout: 600_000 }, async (t) => {
  const steps = stepsOf(readFileSync(join(ROOT, 'docs/tutorial.md'), 'utf8'));
  assert.ok(steps.some(({ expected }) => expected !== undefined));

  using undo = new Undo();
  const directory = mkdtempSync(join(tmpdir(), 'skein-tutorial-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  const namespace = new LabNetwork(undo).namespace();
  // Without a default route, nothing reaches a registry.
  run('ip', '-n', namespace.name, 'route', 'del', 'default');
  const [home, engineDirectory] = [join(directory, 'home'), join(directory, 'engine')];
  const programs = join(directory, 'bin');
  for (const path of [home, engineDirectory, programs]) mkdirSync(path);
  symlinkSync(SKEIN, join(programs, 'skein'));
  const engine = await DockerEngine.start({
    directory: engineDirectory,
    undo,
    prefix: namespace.prefix,
    flags: ['--bip=172.31.255.1/24'],
  });
  await engine.docker('load', `--input=${join(imagesDirectory(), 'nginx.tar')}`);
  const inNamespace = [
    'env',
    `DOCKER_HOST=unix://${engine.socketPath}`,
    ...namespace.prefix,
  ] as const;
  undo.add('stop the cluster', () => {
    if (processesOf(home).length === 0) return;
    run(...inNamespace, SKEIN, 'down', join(home, 'hello/compose.yaml'));
  });

  const script = steps.map(({ commands }) => `${commands}echo '${END_OF_STEP}'\n`).join('');
  const { code, stdout, stderr } = await tryRunIn(
    home,
    ...inNamespace,
    'env',
    `PATH=${programs}:${process.env['PATH']}`,
    `SKEIN_SOCKET=${join(home, 'not-exported-yet.sock')}`,
    'no_proxy=localhost',
    'bash',
    '-ec',
    script,
  );
  t.diagnostic(`Standard output:\n${stdout}\nStandard error:\n${stderr}`);
  const outputs = stdout.split(`${END_OF_STEP}\n`);
  assert.equal(code, 0, `${steps[outputs.length - 1]?.commands}\n${outputs.at(-1)}\n${stderr}`);
  for (const [index, { commands, expected }] of steps.entries()) {
    if (expected === undefined) continue;
    const output = outputs[index] ?? '';
    assert.match(squeeze(output), patternOf(expected), `${commands}printed\n${output}`);
  }

  assert.equal(await engine.docker('ps', '--all', '--quiet'), '', 'containers are left');
  assert.deepEqual(processesOf(home), []);
  assert.equal(existsSync(join(home, 'hello/.skein/hello')), false, 'the state is left');
});
