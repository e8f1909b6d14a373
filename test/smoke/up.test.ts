/** The whole product once, without root or Docker: `skein up`, a request, `skein down`. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePort } from '../support/cluster.ts';
import { processesOf } from '../support/processes.ts';
import { run, tryRun } from '../support/run.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const SKEIN = join(import.meta.dirname, '../../bin/skein.ts');

const SERVER = `
  const greeting = fs.readFileSync(process.env.SKEIN_CONFIGS_DIR + '/greeting');
  http.createServer((_, response) => response.end(greeting)).listen(process.env.PORT, '127.0.0.1');
`;

test('skein up starts a service that answers on its published port, and skein down stops it', async () => {
  using undo = new Undo();
  const directory = mkdtempSync(join(tmpdir(), 'skein-smoke-'));
  undo.add(`remove ${directory}`, () => rmSync(directory, { recursive: true, force: true }));
  const port = await freePort();
  const file = join(directory, 'compose.yaml');
  const web = {
    image: 'none',
    // The directory is on the command line so that `processesOf` finds the task too.
    command: [process.execPath, '-e', SERVER, directory],
    ports: [`${port}:80`],
    configs: ['greeting'],
  };
  const configs = { greeting: { content: 'hello' } };
  writeFileSync(file, JSON.stringify({ name: 'smoke', services: { web }, configs }));
  const cluster = [file, '--state-dir', join(directory, 'state')];

  {
    using stop = new Undo();
    const flags = ['--detach', '--executor=process', '--timeout=120s'];
    const up = await tryRun(process.execPath, SKEIN, 'up', ...cluster, ...flags);
    assert.equal(up.code, 0, up.stderr);
    stop.add('stop the cluster', () => run(process.execPath, SKEIN, 'down', ...cluster, '--purge'));
    assert.match(up.stderr, /unlike Compose: .*restarted/, 'this file declares no workers');
    assert.match(up.stdout, /smoke_web +replicated +1\/1/);
    await until('the service answers', 60_000, async () => {
      const response = await fetch(`http://127.0.0.1:${port}`);
      assert.equal(await response.text(), 'hello');
      return true;
    });
  }
  assert.deepEqual(processesOf(directory), []);
});
