/** `cluster init` with several hosts. remote.test.ts has the set-up of one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { skeinCommand } from '../support/skein-command.ts';
import { whyNoSshHosts } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { UpgradeLab } from '../support/upgrade-lab.ts';

test(
  '[SET60] cluster init checks three hosts before it changes one, and can be repeated',
  { skip: whyNoSshHosts() ?? false, timeout: 1_200_000 },
  async () => {
    using undo = new Undo();
    const lab = await UpgradeLab.boot(undo, 'one', 'two', 'three');
    await lab.laptop.write('skein', `#!/bin/sh\nexec ${skeinCommand().join(' ')} "$@"\n`, '755');
    const [one, two, three] = lab.hosts.values().map(({ address }) => address);
    const init = (user: string): string =>
      `cluster init ssh://root@${one} ssh://root@${two} ssh://${user}@${three} --package=skein --executor=process --timeout=5m`;
    // The user guest may not use sudo.
    assert.match(await lab.skein(init('guest'), 1), /sudo/);
    await lab.onAll('test ! -e /var/lib/skein');
    await lab.skein(init('root'));
    assert.equal((await lab.skein(init('root'))).match(/already a manager/g)?.length, 3);
  },
);
