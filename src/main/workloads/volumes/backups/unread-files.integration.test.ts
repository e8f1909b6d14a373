/** A backup in which real restic cannot read a file and exits with 3, from the commands to the repository. */
import assert from 'node:assert/strict';
import { chmod, mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe } from 'node:test';
import { needsRestic } from '../../../../../test/support/backup-programs.ts';
import { longTest } from '../../../../../test/support/long.ts';
import { prependPath } from '../../../../../test/support/program-versions.ts';
import { Encoded } from '../../../../shared/rpc/service.ts';
import {
  AdvanceBackupRequest,
  CreateBackupTargetRequest,
  NodeBackupRequest,
} from '../../../../shared/wire/gen/backups.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
  VolumeSettings,
} from '../../../../shared/wire/gen/volume_records.ts';
import { Barriers } from '../../../../workers/volumes/backup/barrier.ts';
import { backUp } from '../../../../workers/volumes/backup/back-up.ts';
import type { VolumeTools } from '../../../../workers/volumes/tools.ts';
import { ExitCode } from '../../../cli/command-error.ts';
import {
  type ControlSocket,
  FakeTerminal,
  openControlSocket,
} from '../../../cli/testing/control-socket.ts';
import { ready, run, useCluster } from '../../../commands/testing/typed.ts';
import { realEnv } from '../../../env.ts';
import { REAL_TURNS } from '../../../base/kit/turns.ts';
import { VolumeProblems } from '../../../status/problems/data/volumes.ts';
import { implement } from '../../../cluster/rpc/service.ts';
import { updatePolicy, volumeRecords } from '../stored.ts';
import { listBackups } from './catalog.ts';
import { createBackups } from './create.ts';
import { createTarget } from './targets.ts';
import type { Term } from './term.ts';
import { benchTerm } from './testing/term.ts';

/** Root can read any file, unless it gives up these capabilities. */
const RESTIC_WITHOUT_PRIVILEGES = `#!/bin/sh
PATH=\${PATH#*:} exec setpriv --bounding-set=-dac_override,-dac_read_search restic "$@"
`;

/** A leader with a volume `data` that keeps one backup. Its node backs up `root/volume`. */
async function openCluster(root: string, signal: AbortSignal): Promise<ControlSocket> {
  const tools: VolumeTools = {
    capture: async () => ({
      directories: [join(root, 'volume')],
      atMs: 0,
      lost: signal,
      [Symbol.asyncDispose]: async () => {},
    }),
    exec: () => assert.fail(),
    hostPath: (path) => path,
    directory: root,
    log: () => {},
  };
  const backups = implement('Backups', {
    CreateBackup: (request) =>
      createBackups(term, { save: async () => undefined }, request, signal),
    ListBackups: (request) => listBackups(term, request, signal),
  });
  const nodes = [Node.create({ id: 'a', status: ready })];
  const socket = await openControlSocket({ nodes, services: [backups] });
  const barriers = new Barriers();
  const term: Term = {
    ...benchTerm(),
    store: socket.store,
    client: () => ({
      Backup: async (request) => {
        const message = NodeBackupRequest.create(
          request instanceof Encoded ? assert.fail() : request,
        );
        using barrier = barriers.open(message.barrierId);
        return await backUp(tools, { ...message, barrier }, signal);
      },
      Advance: async (request) => {
        const message = AdvanceBackupRequest.create(
          request instanceof Encoded ? assert.fail() : request,
        );
        return message.barrierId === ''
          ? { isReached: false, isAlone: false }
          : barriers.advance(message, signal);
      },
      Maintain: () => assert.fail(),
      CheckHookService: () => assert.fail(),
      RunHook: () => assert.fail(),
    }),
  };
  const target = { name: 'vault', location: join(root, 'vault'), passphrase: 'p' };
  await createTarget(term, CreateBackupTargetRequest.create(target), signal);
  await socket.store.update((tx) => {
    const place = {
      mode: VolumeMode.FOLLOW,
      state: VolumeRecordState.BOUND,
      home: { nodeId: 'a', hostname: 'a' },
    };
    volumeRecords.create(tx, 'r', VolumeRecord.create({ name: 'data', source: 'data', ...place }));
    const settings = VolumeSettings.create({ backup: { to: 'vault', keep: { last: 1 } } });
    updatePolicy(tx, 'data', { settings }, realEnv.newId);
  });
  return socket;
}

describe('a file that restic cannot read', needsRestic, () => {
  useCluster();

  longTest(
    '[BAK10] [BAK25] fails the backup, which displaces no complete one and is a problem until the next',
    async (t) => {
      await using root = await mkdtempDisposable(join(tmpdir(), 'skein-unread-'));
      const data = join(root.path, 'volume/_data');
      await mkdir(data, { recursive: true });
      for (const name of ['orders', 'users']) await writeFile(join(data, name), name);
      if (process.getuid?.() === 0) {
        await writeFile(join(root.path, 'restic'), RESTIC_WITHOUT_PRIVILEGES, { mode: 0o755 });
        prependPath(t, root.path);
      }
      await using socket = await openCluster(root.path, t.signal);
      const skein = async (name: Parameters<typeof run>[0], ...argv: string[]): Promise<string> =>
        (await run(name, argv, new FakeTerminal(), socket)).stdout;
      const problems = (): string =>
        new VolumeProblems({ store: socket.store, nowMs: realEnv.nowMs, turns: REAL_TURNS })
          .read()
          .found.map(({ code, reason }) => `${code}: ${reason}`)
          .join('\n');

      const complete = await skein('backup:create', '--quiet', 'data');
      await chmod(join(data, 'users'), 0);
      const terminal = new FakeTerminal();
      await assert.rejects(run('backup:create', ['data'], terminal, socket), {
        exitCode: ExitCode.FAILED,
        message:
          /^cannot back up volume data on node a: restic cannot read every file: .*users.*permission denied/,
      });
      assert.equal(terminal.stdout, '');
      assert.equal(await skein('backup:ls', '--quiet', 'data'), complete);
      assert.match(await skein('volume:ls'), /^data .*\(failing\)/m);
      assert.match(problems(), /^backup-failed: .*users/m);

      await chmod(join(data, 'users'), 0o600);
      const next = await skein('backup:create', '--quiet', 'data');
      assert.equal(await skein('backup:ls', '--quiet', 'data'), next);
      assert.doesNotMatch(problems(), /backup-failed/);
    },
  );
});
