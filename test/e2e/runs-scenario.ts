/** `skein run` beside a service with a volume. deploys.test.ts has further cases. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { WAIT_MS } from '../support/hosts.ts';
import { tryRun } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { until } from '../support/until.ts';
import type { UseLab, WorkerLab } from '../support/worker-lab.ts';

const STACK = `services:
  web:
    image: busybox
    command: [sleep, '9999']
    stop_signal: SIGKILL
    volumes: ['data:/data']
    environment: [WORD=stored]
    deploy: { update_config: { monitor: 1s } }
volumes: { data: {} }
`;

export function describeRuns(useLab: UseLab): void {
  describe('one-off commands', () => {
    let lab: WorkerLab;

    useLab((given) => {
      lab = given;
      const file = join(lab.folder('tools'), 'compose.yaml');
      writeFileSync(file, STACK);
      return lab.succeed('stack', 'deploy', '--resolve-image=never', '-c', file, 'tools');
    });

    test("[RUN1] [RUN2] [RUN3] a run has the service's settings, and passes on input, output and exit code", async () => {
      const script = 'echo "$WORD $K"; wc -c; touch /data/file; exit 7';
      const flags = [`--socket=${lab.controlSocket}`, '-i', '-e', 'K={{.a'];
      const command = [...skeinCommand(), 'run', ...flags, 'tools_web', '--', 'sh', '-c', script];
      const pipe = 'head -c 3000000 /dev/zero | "$@"';
      const { code, stdout, stderr } = await tryRun('sh', '-c', pipe, 'sh', ...command);
      assert.deepEqual([code, stdout], [7, 'stored {{.a\n3000000\n'], stderr);
      assert.match(stderr, /Note: \/data is read-only.*Read-only file system/s);
      const absent = await lab.skein('run', '--entrypoint=/absent', 'tools_web');
      assert.equal(absent.code, 125);
      assert.match(absent.stderr, /cannot run a command in tools_web: .*\/absent/);
      const name = 'tools_web-run-';
      await until('the runs are removed', WAIT_MS, async () => {
        const filters = { namePrefixes: [name] };
        const { services } = await lab.swarm.control.ListServices({ filters });
        const { engine } = lab.worker();
        return (
          services.length === 0 && (await engine.docker('ps', '-aq', `-f=name=${name}`)) === ''
        );
      });
    });
  });
}
