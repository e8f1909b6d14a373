/** What containers see of `.skein-sent`, on a real engine. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { longTest } from '../../../../../../test/support/long.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { MountType } from '../../../../../shared/wire/gen/types.ts';
import { dockerExecutor } from '../executor.ts';
import { IMAGE, OwnEngine, whyNoEngine } from '../testing/own-engine.ts';

const LOG = { info: () => undefined, warn: () => undefined };
const NO_FILES = { secret: () => assert.fail('no secret'), config: () => assert.fail('no config') };
const IS_HIDDEN = 'test -e /site/page; found=$(ls -A /site/.skein-sent); test -z "$found"';

longTest(
  '[SENT35] a copy reaches the kept files, and a container does not',
  { skip: (await whyNoEngine()) ?? false },
  async () => {
    await using engine = await OwnEngine.start();
    const { docker, socketPath } = engine;
    const options = { socketPath, pull: 'missing', labels: {} } as const;
    const executor = dockerExecutor({ nodeId: 'cover1', hostname: 'a' }, options, LOG);
    await using _ = { [Symbol.asyncDispose]: () => executor.close() };
    const source = 'app_dir-site';
    await docker.createVolume({ Name: source });
    const { Mountpoint: data } = await docker.getVolume(source).inspect();
    let tasks = 0;

    /** Fails unless the script succeeds. Resolves with the archive that a copy of the volume returns. */
    async function run(script: string, { user = '', readonly = false } = {}) {
      const mounts = [
        { type: MountType.VOLUME, source, target: '/site', readonly },
        { type: MountType.VOLUME, target: '/anonymous' },
      ];
      const value = { image: IMAGE, command: ['sh', '-ec', script], user, mounts };
      const task = Task.create({
        id: `task${++tasks}`,
        nodeId: 'cover1',
        slot: 1,
        serviceAnnotations: { name: 'app_web' },
        spec: { runtime: { case: 'container', value } },
      });
      const controller = executor.controller(task, NO_FILES);
      await controller.prepare(new Cancellation());
      await controller.start(new Cancellation());
      await controller.wait(new Cancellation());
      const { containerId } = (await controller.containerStatus()) ?? assert.fail();
      const copy = await text(await docker.getContainer(containerId).getArchive({ path: '/site' }));
      await controller.remove();
      return copy;
    }

    await run('test -z "$(ls -A /site)"');
    fs.mkdirSync(join(data, '.skein-sent/kept'), { recursive: true, mode: 0o700 });
    fs.writeFileSync(join(data, '.skein-sent/kept/page'), 'earlier version');
    fs.writeFileSync(join(data, 'page'), 'sent');
    assert.match(await run(IS_HIDDEN), /earlier version/);
    assert.match(await run(IS_HIDDEN, { readonly: true }), /earlier version/);

    execFileSync('chown', ['-R', '70:71', data]);
    await run(`${IS_HIDDEN}; chown -R 70:71 /site`, { user: '70:71' });
    fs.rmSync(join(data, '.skein-sent'), { recursive: true });
    await run('test "$(ls -A /site)" = page');
    const { Volumes } = await docker.listVolumes();
    assert.deepEqual(
      Volumes.map(({ Name }) => Name),
      [source],
    );
  },
);
