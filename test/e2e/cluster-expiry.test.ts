/** Servers that were off until their certificates had expired. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import { APPLY, bootServers, writeClusterFile } from '../support/cluster-file-lab.ts';
import { FAKE_CLOCK, whyNoFakeClock } from '../support/fake-clock.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 180_000;
const OPTIONS_FILE = 'grep -v "^#" /etc/default/skein-worker';
const STACK = `services:
  db:
    image: box
    pull_policy: never
    command: [/busybox, sleep, '9999']
    stop_signal: SIGKILL
    volumes: ['data:/data']
    deploy: { placement: { constraints: [node.role==worker] } }
volumes: { data: }
`;

test('an expired worker', { skip: whyNoLaptop() ?? whyNoFakeClock() }, async (t) => {
  using undo = new Undo();
  const lab = await bootServers(undo, 'one', 'two');
  const worker = lab.host('two');
  const add = `node add ssh://root@${worker.address}`;
  await writeClusterFile(lab, { one: 'role: manager', two: 'role: worker' });
  await lab.skein(`${APPLY} --yes --create`);
  await lab.laptop.write('compose.yaml', STACK);
  await lab.skein('stack deploy --resolve-image=never --timeout=5m -c compose.yaml app');
  await lab.skein("exec app_db -- /busybox sh -c 'echo kept >/data/row'");
  const [ids, options] = [await lab.skein('node ls -q'), await worker.sh(OPTIONS_FILE)];
  await worker.sh('cp -a /var/lib/skein/certificates first-certificates');

  let day = 0;
  async function switchOffFor100Days(): Promise<void> {
    day += 100;
    const variables = [...FAKE_CLOCK, `FAKETIME=+${day}d`];
    const [environment, quoted] = [variables.join(' '), variables.map(shellQuote).join(' ')];
    await lab.onAll('systemctl stop "skein-*"; docker ps -q | xargs -r docker kill');
    for (const [name, role] of Object.entries({ one: 'manager', two: 'worker' })) {
      const script = `mkdir -p /etc/systemd/system/$1.service.d
        printf '[Service]\\nEnvironment=%s\\n' "$2" >/etc/systemd/system/$1.service.d/clock.conf
        printf '#!/bin/sh\\nexec env %s /usr/bin/date "$@"\\n' "$3" >/usr/local/bin/date; chmod +x /usr/local/bin/date
        systemctl daemon-reload; systemctl start --no-block $1`;
      await lab.host(name).sh(script, `skein-${role}`, environment, quoted);
    }
    await until('the manager is back, and the worker is down', WAIT_MS, async () => {
      const nodes = (await lab.nodes()).map(({ hostname, status }) => `${hostname} ${status}`);
      return nodes.toSorted().join() === 'one ready,two down';
    });
  }
  async function assertIsBack(): Promise<void> {
    assert.equal(await lab.skein('node ls -q'), ids);
    assert.equal(await worker.sh(OPTIONS_FILE), options);
    const row = await until('its task runs', WAIT_MS, () =>
      lab.skein('exec app_db -- /busybox cat /data/row'),
    );
    assert.match(row, /^kept\n/);
  }

  await t.test('[SET120] returns with the command that its problem and its log name', async () => {
    await switchOffFor100Days();
    await until('the problem is listed', WAIT_MS, async () =>
      (await lab.try('problems')).stdout.includes(`skein ${add}`),
    );
    assert.match(await worker.sh('journalctl -ocat -uskein-worker'), /expired.*skein node add/);
    await lab.skein(add);
    await assertIsBack();
  });

  await t.test('[SET120] returns with an apply', async () => {
    await switchOffFor100Days();
    assert.match(await lab.skein(`${APPLY} --yes`), /renew its expired certificate/);
    await assertIsBack();
  });

  await t.test('[LNK66] [LNK67] keeps a command running while the root CA changes', async () => {
    const script =
      'echo >/data/began; until [ -e /data/end ]; do /busybox sleep 1; done; echo ended';
    const running = lab.try(`exec app_db -- /busybox sh -c '${script}'`);
    await until('it runs', WAIT_MS, () => lab.skein('exec app_db -- /busybox cat /data/began'));
    await lab.skein('cluster ca --rotate');
    await lab.skein('exec app_db -- /busybox touch /data/end');
    const { code, stdout, stderr } = await running;
    assert.deepEqual([code, stdout], [0, 'ended\n'], stderr);
  });

  await t.test('[SET121] gets no token with an earlier key, or after its removal', async () => {
    await switchOffFor100Days();
    await worker.sh('cp -a first-certificates/. /var/lib/skein/certificates');
    for (const command of [add, `${APPLY} --yes`])
      assert.match(await lab.skein(command, 1), /has recorded another one/);
    assert.equal(await lab.skein('node ls -q'), ids);
    await lab.skein('node rm --force two');
    assert.match(await lab.skein(add, 1), /was removed from this cluster/);
    assert.equal(await worker.sh(OPTIONS_FILE), options);
    assert.equal((await lab.nodes()).length, 1);
  });
});
