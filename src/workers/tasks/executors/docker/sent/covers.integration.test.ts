/** What containers see of `.skein-sent`, on a real engine. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { longTest } from '../../../../../../test/support/long.ts';
import { until } from '../../../../../../test/support/until.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { EMPTY_DIRECTORY, packArchive } from '../../../../../shared/host/file-archive.ts';
import { partTarget } from '../../../../../shared/model/data/sent-archives.ts';
import { STACK_LABEL } from '../../../../../shared/model/stack-names.ts';
import { Secret, Task } from '../../../../../shared/wire/gen/objects.ts';
import { MountType } from '../../../../../shared/wire/gen/types.ts';
import { dockerExecutor } from '../executor.ts';
import { IMAGE, OwnEngine, whyNoEngine } from '../testing/own-engine.ts';

const LOG = { info: () => undefined, warn: () => undefined };
const NO_FILES = { secret: () => assert.fail('no secret'), config: () => assert.fail('no config') };
const IS_HIDDEN = 'test -e /site/page; found=$(ls -A /site/.skein-sent); test -z "$found"';

/** Where this thread is in the file system. */
const here = () => [
  process.cwd(),
  fs.readlinkSync('/proc/thread-self/ns/mnt'),
  fs.statSync('/').ino,
];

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

longTest(
  '[SENT37] a container that is running when a file is kept cannot read it, also after "docker restart"',
  { skip: (await whyNoEngine()) ?? false },
  async () => {
    await using engine = await OwnEngine.start();
    const { docker, socketPath } = engine;
    const options = { socketPath, pull: 'missing', labels: {} } as const;
    const executor = dockerExecutor({ nodeId: 'cover2', hostname: 'a' }, options, LOG);
    await using _ = { [Symbol.asyncDispose]: () => executor.close() };
    const source = 'app_dir-site';
    const before = here();
    let tasks = 0;

    /** Starts a task of the service, whose archive has a page with this text. */
    async function start(name: string, page: string, script: string, readonly = false) {
      const file = { path: 'page', kind: 'file', mode: 0o644, data: Buffer.from(page) } as const;
      const archive = Secret.create({ spec: { data: packArchive([EMPTY_DIRECTORY, file]) } });
      const task = Task.create({
        id: `task${++tasks}`,
        nodeId: 'cover2',
        serviceId: name,
        slot: 1,
        serviceAnnotations: { name: `app_${name}`, labels: { [STACK_LABEL]: 'app' } },
        spec: {
          runtime: {
            case: 'container',
            value: {
              image: IMAGE,
              command: ['sh', '-c', script],
              mounts: [
                { type: MountType.VOLUME, source, target: '/site', readonly, volumeOptions: {} },
              ],
              secrets: [
                {
                  secretId: page,
                  target: { case: 'file', value: { name: partTarget('/site', 0) } },
                },
              ],
            },
          },
        },
      });
      const controller = executor.controller(task, { ...NO_FILES, secret: () => archive });
      await controller.prepare(new Cancellation());
      await controller.start(new Cancellation());
      return controller;
    }

    const waiting = 'until test -e /site/done; do sleep 0.1; done';
    const readers = [
      await start('reader', '1', `${waiting}; ${IS_HIDDEN}`, true),
      await start('writer', '1', `echo mine >/site/page; ${waiting}; ${IS_HIDDEN}`),
    ];
    const { Mountpoint: data } = await docker.getVolume(source).inspect();
    await until(
      'the page is written',
      30_000,
      () => fs.readFileSync(join(data, 'page'), 'utf8') === 'mine\n',
    );
    // The second version brings the page back, which removes the directory, and the third keeps it again.
    for (const page of ['2', '1', '3']) {
      const migration = await start('migration', page, 'true');
      await migration.wait(new Cancellation());
      assert.equal(fs.existsSync(join(data, '.skein-sent/kept')), page !== '1');
    }
    const { containerId } = (await readers[0]?.containerStatus()) ?? assert.fail();
    const restarted = docker.getContainer(containerId);
    await restarted.restart({ t: 0 });
    const ended = Promise.all(readers.map((reader) => reader.wait(new Cancellation())));
    const { Pid } = (await restarted.inspect()).State;
    const isHidden = () => fs.readdirSync(`/proc/${Pid}/root/site/.skein-sent`).length === 0;
    await until('the restarted container has its cover', 30_000, isHidden);
    fs.writeFileSync(join(data, 'done'), '');
    await ended;
    assert.deepEqual(here(), before);
  },
);
