/** docs/guides/ci.md, docs/guides/previews.md and their workflow files. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { ACTIONLINT_DIRECTORY } from './support/actionlint.ts';

const read = (path: string): string => readFileSync(join(import.meta.dirname, '..', path), 'utf8');
const workflow = read('examples/ci/deploy.yml');
/** actionlint 1.7.12 is older than GitHub's `concurrency.queue`, which a test below checks instead. */
const LINT_ARGS = ['-ignore', '^unexpected key "queue" for "concurrency" section', '-'];
const lint = (input: string) =>
  spawnSync(join(ACTIONLINT_DIRECTORY, 'actionlint'), LINT_ARGS, { input, encoding: 'utf8' });
const skip = !existsSync(ACTIONLINT_DIRECTORY) && 'needs actionlint';

test('the workflow passes actionlint', { skip }, () => {
  const { status, stdout, stderr } = lint(workflow);
  assert.equal(status, 0, stdout + stderr);
  assert.equal(lint(workflow.replace('needs: staging', 'needs: other')).status, 1);
});

test("the project's own workflows pass actionlint", { skip }, () => {
  for (const name of ['ci', 'linux', 'nightly', 'release']) {
    const { status, stdout, stderr } = lint(read(`.github/workflows/${name}.yml`));
    assert.equal(status, 0, stdout + stderr);
  }
});

test('the job that builds sets up emulation first, and the guide names the action', () => {
  assert.match(workflow, /setup-qemu-action@[^]*skein deploy shop-staging /);
  assert.match(read('docs/guides/ci.md'), /docker\/setup-qemu-action/);
});

test("the guide has the workflow's commands, variables and secrets", () => {
  const guide = read('docs/guides/ci.md');
  const parts =
    workflow.match(/(?<=run: )skein .*?(?= --message|$)|(?<=(?:vars|secrets)\.)\w+/gm) ?? [];
  assert.equal(parts.length, 8);
  for (const part of parts) assert.ok(guide.includes(part), part);
});

test('production is backed up before its deploy, unless a manual run skips that', () => {
  assert.match(workflow, /backup create shop\n +if: .*!inputs\.skip_backup.*\n.* deploy shop /);
  assert.match(read('docs/guides/ci.md'), /skip_backup=true/);
});

test('only main is deployed, and no run cancels a waiting one', () => {
  const { concurrency, jobs } = parse(workflow);
  assert.deepEqual(concurrency, { group: 'deploy', queue: 'max' });
  assert.deepEqual(Object.keys(jobs), ['staging', 'production']);
  for (const job of [jobs.staging, jobs.production])
    assert.equal(job.if, "github.ref == 'refs/heads/main'");
  assert.match(read('docs/guides/ci.md'), /Limit both environments to `main`/);
});

test('a commit subject that begins with a hyphen is not taken for a flag', () => {
  assert.deepEqual(workflow.match(/(?<=--message ")\S+/g), ['Deploy', 'Deploy']);
});

const previews = read('examples/ci/preview.yml');

test("the previews' workflow passes actionlint", { skip }, () => {
  const { status, stdout, stderr } = lint(previews);
  assert.equal(status, 0, stdout + stderr);
});

test("the previews' workflow gives forks no key, and pastes nothing into a script", () => {
  const { on, jobs } = parse(previews);
  assert.deepEqual(Object.keys(on), ['pull_request', 'schedule']);
  for (const job of [jobs.deploy, jobs.remove])
    assert.match(
      job.if,
      /&& github\.event\.pull_request\.head\.repo\.full_name == github\.repository &&/,
    );
  assert.equal(jobs.sweep.if, "github.event_name == 'schedule'");
  for (const { steps } of [jobs.deploy, jobs.remove, jobs.sweep])
    for (const { run = '' } of steps) assert.doesNotMatch(run, /\$\{\{/);
  const guide = read('docs/guides/previews.md');
  for (const name of previews.match(/(?<=(?:vars|secrets)\.)\w+/g) ?? assert.fail())
    assert.ok(guide.includes(name), name);
});
