/** A cluster file and a backup target rebuild a lost server. production-guide.test.ts does so with three, S3 and DNS. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { test } from 'node:test';
import {
  APPLY,
  bootServers,
  commandsIn,
  deployData,
  writeClusterFile,
} from '../support/cluster-file-lab.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

test(
  '[CFL10] [BAK14] [BAK140] cluster apply --restore and its printed commands bring back a service and its data',
  { skip: whyNoLaptop() },
  async () => {
    using undo = new Undo();
    // The hosts have a /tmp of their own.
    const vault = mkdtempSync('/var/tmp/skein-vault-');
    undo.add('remove the backups', () => rmSync(vault, { recursive: true }));
    const lab = await bootServers(undo, 'a', 'b');
    await lab.laptop.write('passphrase', 'for this test only\n');
    const targets = `backup_targets: { vault: { location: ${vault}, passphrase: { file: passphrase } } }`;
    await writeClusterFile(lab, { a: 'role: manager' }, targets);
    await lab.skein(`${APPLY} --yes --create`);
    await deployData(lab);
    await lab.skein('backup create app_data');

    // A wiped host keeps its boot ID and network namespace, so Skein would take it for the old machine.
    lab.host('a').kill();
    await writeClusterFile(lab, { b: 'role: manager' }, targets);
    const output = await lab.skein(`${APPLY} --yes --restore vault`, 1);
    assert.match(output, /: restored cluster \w+ as of \d{4}-/);
    assert.match(output, /skein backup restore --lost[^]*skein backup resume/);
    assert.match(output, /differs from .*\n.* start on new servers only at "skein backup resume"/);
    // Some of them ask on a terminal.
    for (const command of commandsIn(output))
      await lab.laptop.sh('echo y | script -qec "./skein $1" /dev/null', command);
    const row = await until('the task runs', WAIT_MS, () =>
      lab.host('b').sh('docker exec $(docker ps -qf name=app_db) /busybox cat /data/row'),
    );
    assert.equal(row, 'kept\n');
    assert.match(await lab.skein(`${APPLY} --yes`), /^Cluster prod matches cluster\.yaml/m);
  },
);
