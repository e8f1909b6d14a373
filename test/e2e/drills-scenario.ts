/** A backup of a few files is drilled, and read by plain restic. volume-backups.test.ts does so with Postgres and S3. */
import assert from 'node:assert/strict';
import { globSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import * as v from 'valibot';
import { tryRun } from '../support/run.ts';
import type { UseLab, WorkerLab } from '../support/worker-lab.ts';

const VOLUME = 'notes_data';

/** The check needs the data, what `after_restore` has made, and a container without a route. */
const STACK = `services:
  db:
    image: busybox
    command: [sleep, '9999']
    stop_signal: SIGKILL
    volumes: ['data:/data']
    deploy: { update_config: { monitor: 1s } }
volumes:
  data:
    x-skein:
      backup:
        to: vault
        before: [sh, -c, 'echo kept >/data/row']
        after_restore: [touch, /data/restored]
        drill: { check: [sh, -ec, 'grep kept /data/row; ls /data/restored; test $$(wc -l </proc/net/route) -le 1'] }
`;

const Key = v.object({ repository: v.string(), password: v.string() });

export function describeDrills(useLab: UseLab): void {
  describe('restore drills', { concurrency: 1 }, () => {
    let lab: WorkerLab;
    let key: v.InferOutput<typeof Key>;

    useLab(async (given) => {
      lab = given;
      const file = join(lab.folder('notes'), 'compose.yaml');
      writeFileSync(file, STACK);
      await lab.succeed('stack', 'deploy', '--resolve-image=never', '-c', file, 'notes');
      await lab.succeed('backup', 'create', VOLUME);
      key = v.parse(Key, JSON.parse(await lab.succeed('backup', 'key', '--format=json', VOLUME)));
    });

    async function assertNoLeftovers(): Promise<void> {
      const { engine } = lab.worker();
      assert.doesNotMatch(await engine.docker('volume', 'ls', '-q'), /-drill-/);
      assert.doesNotMatch(await engine.docker('ps', '--all', '--format={{.Names}}'), /-drill-/);
    }

    test('[BAK11] plain restic reads a backup with its printed key', async () => {
      const env = [`RESTIC_REPOSITORY=${key.repository}`, `RESTIC_PASSWORD=${key.password}`];
      const dump = 'restic --no-cache dump latest /_data/row'.split(' ');
      const { stdout, stderr } = await tryRun('env', ...env, ...dump);
      assert.equal(stdout, 'kept\n', stderr);
    });

    test('[DRL1] [DRL2] a drill passes, and leaves the live volume as it is', async () => {
      await lab.succeed('backup', 'drill', VOLUME);
      await assertNoLeftovers();
      const live = join(lab.folder('engine-a'), 'data/volumes', VOLUME, '_data');
      assert.deepEqual(globSync('*', { cwd: live }), ['row']);
      assert.match(await lab.succeed('volume', 'ls'), /^notes_data .* ago, took \w+ *$/m);
    });

    test('[DRL6] a drill of a damaged backup fails, and is a problem', async () => {
      for (const pack of globSync(`${key.repository}/data/*/*`))
        writeFileSync(pack, Buffer.alloc(statSync(pack).size));
      const { code, stderr } = await lab.skein('backup', 'drill', VOLUME);
      assert.equal(code, 1, stderr);
      assert.match(stderr, /drill of volume notes_data has failed: .*restic/);
      await assertNoLeftovers();
      assert.match((await lab.skein('problems')).stdout, /drill-failed/);
    });
  });
}
