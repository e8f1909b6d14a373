import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { protectFromOomKiller, raiseContainerScore, taskOomScore } from './oom-score.ts';
import { run, runByLines } from './run.ts';

const SHOW = ['cat', '/proc/self/oom_score_adj'] as const;

test('[OOM1] a node lowers its OOM score, unless the operator has set one', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-oom-'));
  const file = join(directory.path, 'oom_score_adj');
  const scores = [0, -900, -1, 200].map((score) => {
    writeFileSync(file, `${score}\n`);
    protectFromOomKiller(file);
    return Number(readFileSync(file, 'utf8'));
  });
  assert.deepEqual(scores, [-500, -900, -1, 200]);
});

test('[OOM2] a task ranks above its node, unless its spec has a score', () => {
  const nodes = [-1000, -500, 0, 200, 800];
  assert.deepEqual(
    nodes.map((node) => taskOomScore(0, node)),
    [0, 0, 500, 700, 900],
  );
  assert.deepEqual([taskOomScore(-900, -500), taskOomScore(77, 0)], [-900, 77]);
});

test("[OOM2] an unprotected helper program gets a task's OOM score, and keeps its environment and errors", async () => {
  const options = { timeoutMs: 60_000, isUnprotected: true };
  const [program, file] = SHOW;
  assert.equal(Number(await run(program, [file], options)), taskOomScore());
  assert.equal(await run(program, [file], { timeoutMs: 60_000 }), readFileSync(file, 'utf8'));
  assert.equal(await run('env', [], { ...options, env: { 'a.b': 'c' } }), 'a.b=c\n');
  await assert.rejects(run('skein-no-such-program', [], options), { failure: 'missing' });

  const lines: string[] = [];
  const onLine = (line: string): void => void lines.push(line);
  const { signal } = new AbortController();
  await runByLines(SHOW, { env: {}, signal, onOutput: onLine, onError: onLine });
  assert.deepEqual(lines, [String(taskOomScore())]);
});

test("[OOM2] an older container's processes get the score, and no other process does", async () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'skein-oom-'));
  const files = {
    'proc/7/cgroup': '0::/system.slice/docker-c1.scope\n',
    'sys/fs/cgroup/system.slice/docker-c1.scope/cgroup.procs': '7\n8\n9\n10\n',
    'proc/7/oom_score_adj': '0\n',
    'proc/9/oom_score_adj': '0\n',
    'proc/10/oom_score_adj': '800\n',
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root.path, path)), { recursive: true });
    writeFileSync(join(root.path, path), text);
  }
  const scores = () =>
    [7, 9, 10].map((pid) => Number(readFileSync(`${root.path}/proc/${pid}/oom_score_adj`, 'utf8')));
  await raiseContainerScore({ id: 'c2', pid: 7 }, 500, root.path);
  await raiseContainerScore({ id: 'c1', pid: 8 }, 500, root.path);
  assert.deepEqual(scores(), [0, 0, 800]);
  await raiseContainerScore({ id: 'c1', pid: 7 }, 500, root.path);
  assert.deepEqual(scores(), [500, 500, 800]);
});
