/** `cluster apply` on servers whose firewalls and addresses change after their set-up. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { APPLY } from '../support/cluster-file-lab.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import { rentHosts } from '../support/rented-hosts.ts';
import { UFW_DIRECTORY } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const OPTIONS = { skip: whyNoLaptop(), timeout: 900_000 };
/** It finishes when it is waited for. */
const CLOUD_INIT = `#!/bin/sh
[ "$2" != --wait ] || touch /run/booted
if [ -e /run/booted ]; then echo status: done; else echo status: running; fi
`;

test('two managers behind 1:1 NAT', OPTIONS, async (t) => {
  using undo = new Undo();
  const { laptop, one, skein, onBoth } = await rentHosts(undo, '172.31');
  async function publishAt(last: number, rest = ''): Promise<void> {
    await laptop.sh(`for n in 1 2; do
      ip route replace 198.18.$n.${last} dev to$n
      iptables -t nat -A OUTPUT -d 198.18.$n.${last} -j DNAT --to 172.31.$n.10
    done`);
    const lines = [1, 2].map((n) => `  ssh://root@198.18.${n}.${last}: { role: manager }\n`);
    await laptop.write('cluster.yaml', `name: prod\nservers:\n${lines.join('')}${rest}`);
  }
  async function apply(flags: string, code = 0): Promise<string> {
    const output = await skein(`${APPLY} ${flags}`, code);
    t.diagnostic(output);
    return output;
  }

  await t.test('[SET43] [CFL16] the plan follows cloud-init, and has the addresses', async () => {
    await publishAt(10);
    await one.write('/usr/local/bin/cloud-init', CLOUD_INIT, '755');
    const output = await apply('--yes --create');
    assert.match(output, /waiting up to 10 minutes for cloud-init/);
    assert.doesNotMatch(output, /has not finished|restarting/);
    assert.match(output, /advertise 172.31.2.10, public address 198.18.2.10/);
    assert.match(output, /advertises +172.31.2.10/);
  });
  await t.test(
    '[CFL17] only a detected public address is replaced, and only a given one is exported',
    async () => {
      await skein('node update two --public-addr 198.18.2.10');
      await publishAt(77);
      assert.match(await apply('--yes'), /198.18.1.10 -> 198.18.1.77\n +DANGEROUS/);
      assert.match(await skein('node inspect --pretty one'), /Public Addresses:\s+198.18.1.77/);
      assert.deepEqual((await skein('cluster export')).match(/public_addr: \S+/g), [
        'public_addr: 198.18.2.10',
      ]);
    },
  );
  await t.test(
    "[CFL13] a provider's firewall is a difference, and the rest is applied",
    async () => {
      await laptop.sh('iptables -A FORWARD -o to2 -p tcp --syn --dport 7947 -j DROP');
      await publishAt(77, 'settings: { log_keep: 30d }');
      assert.match(
        await apply('--yes', 1),
        /Done: setting[^]*TCP 7947 from \S+ to 172.31.2.10 is blocked/,
      );
      await laptop.sh('iptables -F FORWARD');
    },
  );
  await t.test(
    '[CFL14] ufw is opened without a leader, but not by a dry run or against the file',
    async () => {
      await onBoth(`cp -r ${UFW_DIRECTORY}/etc ${UFW_DIRECTORY}/usr /
      ufw logging off; ufw allow 22/tcp; ufw --force enable`);
      await onBoth('systemctl stop skein-manager; systemctl start --no-block skein-manager');
      await until('the managers listen', 120_000, () => onBoth('ss -Hltn | grep :2377'));
      await publishAt(77, 'open_ufw: false');
      assert.match(await apply('--yes', 1), /"ufw prepend allow .* 2377"/);
      await publishAt(77);
      assert.match(await apply('--dry-run', 1), /allow TCP 2377, TCP 7947 in ufw/);
      assert.doesNotMatch((await onBoth('ufw status')).join(''), /2377/);
      await apply('--yes');
      for (const rules of await onBoth('ufw status'))
        assert.match(rules, /2377,7947\/tcp[^]*7947,7948\/udp/);
      await skein('config create written cluster.yaml');
    },
  );
});
