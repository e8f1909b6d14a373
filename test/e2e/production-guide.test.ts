/** Runs docs/guides/production.md for a reader who starts there, with three empty servers. guides.test.ts comes from the earlier guides. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bootGuideLab } from '../support/guides/lab.ts';
import { readGuide, stepsIn } from '../support/guides/pages.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const [STEPS = ''] = readGuide('production').split('## 5. Update staging and CI');
const COMPOSE_FILE = /^# compose\.yaml\n[^`]+/m.exec(STEPS)?.[0] ?? assert.fail();
const COMMANDS = stepsIn(STEPS).flatMap(({ kind, text }) => (kind === 'sh' ? text : []));

/** It creates the order that the guide's drill looks for, and writes to an anonymous volume. Nobody uploads anything. */
const APPLICATION = {
  Dockerfile: 'FROM postgres:15-alpine\nCOPY start /start\nVOLUME /state\nCMD ["sh", "/start"]\n',
  start: `export PGPASSWORD=$(cat /run/secrets/db_password)
until psql -h db -U shop -c "create table if not exists orders as select 'tea' as item"; do sleep 1; done
echo ok >/state/index.html
trap exit INT TERM; busybox httpd -f -p 8000 -h /state & wait
`,
};

test('the production guide has one deploy and at most eight other commands', () => {
  assert.equal(COMMANDS.filter((line) => line.includes('stack deploy')).length, 1);
  assert.ok(COMMANDS.length <= 9, COMMANDS.join('\n'));
  assert.equal(COMMANDS.at(-1), 'skein doctor --production');
});

test(
  '[SET60] the production guide ends with a clean doctor',
  { skip: whyNoLaptop() ?? false, timeout: 1_200_000 },
  async (t) => {
    using undo = new Undo();
    const { laptop, servers, skein, describe, accounts, adapt } = await bootGuideLab(undo, 3);
    const files = {
      ...APPLICATION,
      'compose.yaml': COMPOSE_FILE,
      '.env': 'DB_PASSWORD=example\nSHOP_HOST=shop.example.test\n',
      'passphrase.txt': 'a long passphrase for the backups of this test\n',
      ...accounts,
    };
    for (const [name, text] of Object.entries(files))
      await laptop.write(`shop/${name}`, text, '600');

    // There is no registry to ask.
    const type = (line: string): Promise<string> =>
      laptop.sh(`cd shop; DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1 ${adapt(line)} 2>&1`);
    const [init = ''] = COMMANDS;
    // The user guest may not use sudo.
    await assert.rejects(type(init.replace('root@203.0.113.3', 'guest@203.0.113.3')), /sudo/);
    for (const server of servers) await server.sh('test ! -e /var/lib/skein');

    try {
      for (const line of COMMANDS.slice(0, -1)) t.diagnostic(`$ ${line}\n${await type(line)}`);
      const report = await until('doctor has only notes', 180_000, async () => {
        const text = await type('skein doctor --production');
        assert.doesNotMatch(text, /^ +(?:data-loss|outage|risk) /m, text);
        return text;
      });
      t.diagnostic(report);
      assert.match(report, /automatic failover.* Volume [\da-f]{64} /);
    } catch (cause) {
      throw new Error(await describe(), { cause });
    }
    assert.doesNotMatch(
      (await laptop.try('./skein', 'problems')).stdout,
      /backup-|copy-|failover-/,
    );
    assert.equal((await type(init)).match(/already a manager/g)?.length, 3);
    assert.match(await skein('dns', 'ls'), /shop\.example\.test/);
  },
);
