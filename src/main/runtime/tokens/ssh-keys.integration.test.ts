import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { ApiToken, ReportSshHostRequest } from '../../../shared/wire/gen/tokens.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { silentLog } from '../../log.ts';
import { missingSshKeys } from '../../status/problems/nodes/ssh-keys.ts';
import { authorizedLine, keyText } from '../../cluster/ssh/authorized-key.ts';
import { sampleKey } from '../../cluster/ssh/testing/keys.ts';
import { clock, open } from '../../cluster/store/testing/store-kit.ts';
import { SshKeys } from './ssh-keys.ts';
import { listSshManagers, seenBy, storeSshHost } from './ssh-managers.ts';
import { newBearer, secretFor } from './stored.ts';

const [KEY, HOST_KEY] = [sampleKey(1), sampleKey(2)];
const LINE = `${authorizedLine('ci', KEY)}\n`;

/** Two managers, `a` and `b`, each with a user of its name whose home is a temporary directory. */
async function setUp(t: TestContext, publicKey: string) {
  const root = mkdtempSync(join(tmpdir(), 'skein-ssh-keys-'));
  const { PATH } = process.env;
  process.env['PATH'] = `${root}:${PATH}`;
  t.after(() => {
    process.env['PATH'] = PATH;
    rmSync(root, { recursive: true });
  });
  const program = (name: string, text: string): void =>
    writeFileSync(join(root, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  program('getent', `echo "$2:x:$(id -u):$(id -g)::${root}/$2:/bin/sh"`);
  program('sshd', `echo 'hostkey ${root}/host'`);
  writeFileSync(join(root, 'host.pub'), `${keyText(HOST_KEY)} root@host\n`);
  const { store } = open();
  const time = { nowMs: clock.nowMs };
  const nowMs = (): number => time.nowMs;
  const settings = { name: 'ci', sshKey: KEY.fingerprint, expiresAt: timestampOf(nowMs() + 1e6) };
  await store.update((tx) => {
    const role = NodeRole.MANAGER;
    for (const id of ['a', 'b'])
      tx.nodes.create(Node.create({ id, role, spec: { desiredRole: role } }));
    tx.secrets.create(secretFor(newBearer(), settings, 'token', publicKey).secret);
  });
  const managerOf = (nodeId: string) => {
    const home = join(root, nodeId);
    mkdirSync(home);
    const sshAddressFile = join(home, 'ssh-address');
    const keys = new SshKeys({
      store,
      nowMs,
      sshAddressFile,
      controlSocket: '/var/run/skein.sock',
      security: { identity: { nodeId } },
      log: silentLog,
      confirmRead: () => Promise.resolve(),
      call: async ({ request, write }) => {
        await store.update((tx) => storeSshHost(tx, ReportSshHostRequest.decode(request)));
        await write(new Uint8Array());
      },
    });
    const file = join(home, '.ssh/authorized_keys');
    return {
      home,
      file,
      setUp: () => writeFileSync(sshAddressFile, `ssh://${nodeId}@192.0.2.1\n`),
      reconciled: async (): Promise<string> => {
        await keys.reconcile();
        return existsSync(file) ? readFileSync(file, 'latin1') : '';
      },
    };
  };
  const problems = async (): Promise<string> => {
    const { found } = await missingSshKeys({ store, nowMs }).read();
    return found
      .map(({ objectId, reason, command }) => `${objectId}: ${reason} (${command})`)
      .join('\n');
  };
  const list = () => store.view((view) => listSshManagers(view, { nodeIds: [] }, nowMs()));
  return { a: managerOf('a'), b: managerOf('b'), program, problems, list, time };
}

test('[TOK25] [TOK26] only a manager that was set up over SSH installs a key, until it expires', async (t) => {
  const { a, b, problems, list, time } = await setUp(t, keyText(KEY));
  a.setUp();
  assert.match(await a.reconciled(), /^restrict,command="skein dial-stdio --as ci [^\n]+\n$/);
  assert.equal(await b.reconciled(), '');
  assert.deepEqual(
    list().managers.map(({ host }) => host?.hostKeys),
    [[keyText(HOST_KEY)], undefined],
  );
  const seen = seenBy(ApiToken.create({ name: 'ana', role: 'viewer' }), list());
  assert.deepEqual([seen.tokens, seen.managers[0]?.host?.accepted], [[], []]);
  assert.equal(await problems(), '');
  time.nowMs += 1e5;
  assert.match(await problems(), /^b: .*not set up over SSH.*skein node add/);
  time.nowMs += 1e6;
  assert.equal(await a.reconciled(), '');
  assert.equal(await problems(), '');
});

test('[TOK26] the key of a token from version 0.2 is copied from a manager that has it', async (t) => {
  const { a, b, problems } = await setUp(t, '');
  for (const each of [a, b]) each.setUp();
  assert.equal(await b.reconciled(), '');
  assert.match(await problems(), /^b: lacks the SSH key of token ci.*skein token rm ci/);
  mkdirSync(join(a.home, '.ssh'));
  writeFileSync(a.file, `# Andr\xE9\n${LINE}${authorizedLine('removed', HOST_KEY)}\n`, 'latin1');
  assert.equal(await a.reconciled(), `# Andr\xE9\n${LINE}`);
  assert.ok((await b.reconciled()).endsWith(`${keyText(KEY)}\n`));
  assert.equal(await problems(), '');
});

test('[TOK26] a manager whose sshd reads another file reports that', async (t) => {
  const { a, program, problems } = await setUp(t, keyText(KEY));
  program('sshd', 'echo authorizedkeysfile /etc/keys/%u');
  a.setUp();
  assert.equal(await a.reconciled(), '');
  assert.match(await problems(), /^a: cannot install .*sshd reads another file/);
});

test('[TOK25] a line that another program adds during a write is kept', async (t) => {
  const { a, program, problems } = await setUp(t, keyText(KEY));
  program('sync', `grep -q theirs ${a.file} || echo theirs >>${a.file}`);
  a.setUp();
  assert.match(await a.reconciled(), /^theirs\nrestrict,[^\n]+\n$/);
  assert.equal(await problems(), '');
});
