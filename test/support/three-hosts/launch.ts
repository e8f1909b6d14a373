/** Runs a script that uses `scenario.ts`, in namespaces of its own. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import type { TestContext } from 'node:test';
import { buildBinary } from '../../chaos/real/lab/cache.ts';
import { removeCgroup } from '../../chaos/real/lab/cgroups.ts';
import { resumeStalledDisks } from '../../chaos/real/lab/host.ts';
import { WAIT_MS } from '../hosts.ts';
import { TEST_BINARY } from '../skein-command.ts';
import { until } from '../until.ts';

const NAMESPACES = ['--net', '--mount', '--pid', '--fork', '--mount-proc', '--kill-child'];
const INIT = ['bash', '-c', '"$@" 2>&1; echo "EXIT $?"', 'init'];

let binary = TEST_BINARY;

export async function launch(t: TestContext, script: string, fault: string): Promise<void> {
  binary ??= await buildBinary();
  const work = mkdtempSync(join(tmpdir(), 'skein-hosts-'));
  const logs = mkdtempSync(join(tmpdir(), `skein-failover-${fault}-`));
  const cgroup = basename(work);
  const options = JSON.stringify({ work, logs, cgroup, binary, fault });
  const child = spawn(
    'unshare',
    [...NAMESPACES, ...INIT, process.execPath, '--no-warnings', script, options],
    {
      env: { PATH: process.env['PATH'], HOME: work, SKEIN_DEFAULT_ACME: '0' },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  );
  t.after(async () => {
    child.kill('SIGKILL');
    resumeStalledDisks(work);
    await until('the hosts are gone', WAIT_MS, () => removeCgroup(cgroup));
    rmSync(work, { recursive: true });
  });
  const lines: string[] = [];
  // The namespace does not end while it has a paused container.
  for await (const line of createInterface({ input: child.stdout })) {
    lines.push(line);
    if (line.startsWith('EXIT ')) break;
  }
  assert.equal(lines.pop(), 'EXIT 0', [...lines, `Logs: ${logs}`].join('\n'));
  for (const line of lines) t.diagnostic(line);
  rmSync(logs, { recursive: true });
}
