/** A deployer's key and an old context keep working when the first host is replaced. The hosts have a real sshd. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WAIT_MS } from '../support/hosts.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import type { SshHost } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const STACK = `services:
  web:
    image: node:26-alpine
    command: [node, -e, "setInterval(() => {}, 1000)"]
    stop_grace_period: 0s
`;
const FOREIGN = '# Kept by hand\n';
const TEAMMATE = 'XDG_CONFIG_HOME=/var/lib/home/root/teammate';

const keysOf = (host: SshHost, user = 'root'): Promise<string> =>
  host.sh('cat "/var/lib/home/$1/.ssh/authorized_keys" 2>/dev/null || true', user);

test(
  '[MSH33] [TOK25] [REM9] [REM10] [REM11] a team keeps its access',
  { skip: whyNoLaptop() },
  async () => {
    using undo = new Undo();
    const { laptop, addServer, skein } = await bootLaptop(undo, new LabNetwork(undo), {
      stack: 'app',
      images: [],
    });
    const [one, two, three] = await Promise.all([
      addServer('one', 'node'),
      addServer('two', 'node'),
      addServer('three', 'node'),
    ]);
    await skein('cluster', 'init', `ssh://root@${one.address}`, '--name=prod', ...SETUP);
    await laptop.sh('for name in ci ana; do ssh-keygen -q -t ed25519 -N "" -f $name; done');
    const create = (name: string): Promise<string> =>
      skein('token', 'create', name, '--role=deployer', '--stack=app', `--ssh-key=${name}.pub`);
    assert.match(await create('ci'), /Every manager accepts the key/);

    // The teammate has only the key, and knows only the first host, by an alias.
    const firstHostKey = await one.sh('cat /etc/ssh/host_key.pub');
    await laptop.write('teammate/known_hosts', `${one.address} ${firstHostKey}`);
    await laptop.write(
      'teammate/ssh_config',
      `UserKnownHostsFile ~/teammate/known_hosts\nHost shop\nHostName ${one.address}\nUser root\nIdentityFile ~/ci\n`,
    );
    await laptop.write(
      'teammate/ssh',
      '#!/bin/sh\nexec /usr/bin/ssh -F ~/teammate/ssh_config -o ControlPath=none "$@"\n',
      '755',
    );
    const path = 'PATH=/var/lib/home/root/teammate:/usr/bin';
    const tryAsTeammate = (...words: readonly string[]) => laptop.try(TEAMMATE, path, ...words);
    async function asTeammate(...words: readonly string[]): Promise<string> {
      const { code, stdout, stderr } = await tryAsTeammate('./skein', ...words);
      assert.equal(code, 0, `skein ${words.join(' ')}\n${stderr}${stdout}`);
      return stderr + stdout;
    }
    await asTeammate('context', 'add', 'shop', 'ssh://shop', '--use');

    // A node that restarts without tasks has the earlier process's allowed senders, and must add the new hosts.
    await laptop.write('app/compose.yaml', STACK);
    const deploy = ['stack', 'deploy', '--resolve-image=never', '-c', 'app/compose.yaml', 'app'];
    await skein(...deploy, '--timeout=5m');
    await skein('stack', 'rm', 'app');
    await until('one has no task', WAIT_MS, async () => (await one.sh('docker ps -aq')) === '');
    const allows = async ({ address }: SshHost): Promise<boolean> =>
      (await one.try('nft', `get element inet skein_sources allowed { ${address} }`)).code === 0;
    assert.deepEqual([await allows(one), await allows(two)], [true, false]);
    await one.sh('systemctl restart skein-manager');

    await two.sh(
      'cd ../admin; mkdir .ssh; printf %s "$1" >.ssh/authorized_keys; chown -R admin .ssh',
      FOREIGN,
    );
    const added = await skein('node', 'add', '--manager', `ssh://admin@${two.address}`, ...SETUP);
    assert.doesNotMatch(added, /SSH keys/);
    assert.ok(await allows(two));
    assert.match(await keysOf(two, 'admin'), /^# Kept by hand\nrestrict,command="skein [^\n]+\n$/);
    await skein('node', 'add', `ssh://root@${three.address}`, ...SETUP);
    assert.equal(await keysOf(three), '');
    // Not through the laptop, which is the only client that knows the host's address.
    await one.sh('skein node promote three');
    assert.match(await keysOf(three), /--as ci /);

    const fromCi = await tryAsTeammate('SKEIN_SOCKET=ssh://shop', './skein', 'service', 'ls');
    assert.equal(fromCi.stderr.match(/Warning: .*1 of the cluster's 3 managers/g)?.length, 1);
    assert.doesNotMatch(await asTeammate('service', 'ls'), /Warning/);

    await three.sh('systemctl stop skein-worker');
    await until('three is down', WAIT_MS, async () =>
      /three .*down/i.test(await skein('node', 'ls')),
    );
    assert.match(await create('ana'), /three is down/);
    await three.sh('sed -i "/--as ana /d" .ssh/authorized_keys; systemctl start skein-worker');
    await until('three has the new key', WAIT_MS, async () =>
      /--as ana /.test(await keysOf(three)),
    );
    await until(
      'three is back',
      WAIT_MS,
      async () => !/down|unreachable/i.test(await skein('node', 'ls')),
    );

    const retired = await skein('node', 'retire', 'one', '--yes');
    assert.match(retired, /CI jobs.* Give them ssh:\S+,ssh:/);
    assert.doesNotMatch(retired, /no manager/);
    assert.equal(await keysOf(one), '');

    await asTeammate(...deploy, '--timeout=5m');
    assert.match(await skein('events', '--since=1h'), /service create +app_web .*by token ci/);
    assert.doesNotMatch(await asTeammate('context', 'ls'), /ssh:\/\/shop/);
    assert.equal(await laptop.sh('cat teammate/known_hosts'), `${one.address} ${firstHostKey}`);
    const gone = await tryAsTeammate('SKEIN_SOCKET=ssh://shop', './skein', 'service', 'ls');
    assert.match(gone.stderr, /retired/);
    assert.doesNotMatch(gone.stderr, /cluster init/);
    const shell = `ssh -F none -o IdentitiesOnly=yes -i ci root@${three.address} id </dev/null`;
    assert.doesNotMatch(await laptop.sh(shell), /uid=/);

    // The user's own record of a host's key wins over the learned one.
    const wrong = [two, three].map(({ address }) => `${address} ${firstHostKey}`).join('');
    await laptop.write('teammate/known_hosts', wrong);
    assert.match((await tryAsTeammate('./skein', 'service', 'ls')).stderr, /key has changed/);

    await skein('node', 'demote', 'three');
    await until('three has no key', WAIT_MS, async () => (await keysOf(three)) === '');
    await skein('token', 'rm', 'ci', 'ana');
    await until('two has no key', WAIT_MS, async () => (await keysOf(two, 'admin')) === FOREIGN);

    // The user may not read the link's target, so root must not open it for that user.
    await two.sh(
      'umask 077; echo secret >/etc/private; ln -sf /etc/private ../admin/.ssh/authorized_keys',
    );
    await two.sh('skein token create late --role=viewer --ssh-key=/etc/ssh/host_key.pub');
    assert.match((await laptop.try('./skein', 'problems')).stdout, /ssh-keys.*two/);
    assert.equal(await two.sh('cat /etc/private'), 'secret\n');
  },
);
