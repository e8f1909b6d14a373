/** The way to the name server through a real firewall, in a network namespace that only this test has. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { missingCommands, run } from '../../../../../../test/support/run.ts';
import { nftRuleText } from './firewall-nftables.ts';

function whyNoFirewall(): string | false {
  if (process.getuid?.() !== 0) return 'a firewall needs root';
  const missing = missingCommands('iptables', 'unshare');
  return missing.length > 0 && `this machine lacks ${missing.join(', ')}`;
}

const door = { subnet: '10.0.1.0/24', gateway: '10.0.1.1' };

/** What stands in the chain before, with the way open, and after. */
const chains = (policy: string): string[][] => {
  const file = new URL('firewall.ts', import.meta.url).href;
  const script = `
    const { execFileSync } = await import('node:child_process');
    const { letIn, shutOut } = await import('${file}');
    const chain = () => execFileSync('iptables', ['-S', 'INPUT'], { encoding: 'utf8' }).trim().split('\\n');
    execFileSync('iptables', ['-P', 'INPUT', '${policy}']);
    const seen = [];
    for (const step of [letIn, letIn, shutOut]) {
      await step(${JSON.stringify(door)});
      seen.push(chain());
    }
    console.log(JSON.stringify(seen));
  `;
  const seen: string[][] = JSON.parse(
    run('unshare', '--net', process.execPath, '--input-type=module', '-e', script),
  );
  return seen;
};

test(
  '[DOC7] containers are let in to ask for names, once, also before a firewall closes',
  { skip: whyNoFirewall() },
  () => {
    const [open, again, shut] = chains('DROP');
    assert.equal(open?.length, 3);
    for (const protocol of ['udp', 'tcp']) {
      const rule = new RegExp(
        `-s 10.0.1.0/24 -d 10.0.1.1/32 -p ${protocol} .*--dport 53 .*-j ACCEPT`,
      );
      assert.ok(
        open.some((line) => rule.test(line)),
        open.join('\n'),
      );
    }
    assert.deepEqual(again, open);
    assert.deepEqual(shut, ['-P INPUT DROP']);
    assert.deepEqual(
      chains('ACCEPT'),
      [open, again, shut].map((lines) => lines.with(0, '-P INPUT ACCEPT')),
    );
  },
);

const RULESET = `
table inet own {
  chain input { type filter hook input priority 0; policy drop; iif lo accept; }
  chain last { type filter hook input priority 10; tcp dport 22 accept; reject; }
  chain counting { type filter hook input priority 20; counter; }
  chain output { type filter hook output priority 0; policy drop; }
}
table ip skein_ports_n1 { chain input { type filter hook input priority 0; udp dport 53 drop; }; }`;

test(
  '[DOC7] DNS is opened once in each native nftables input chain that can drop it',
  { skip: whyNoFirewall() || (missingCommands('nft').length > 0 && 'this machine lacks nft') },
  () => {
    const script = `
      const { execFileSync } = await import('node:child_process');
      const { letIn, shutOut } = await import('${new URL('firewall.ts', import.meta.url).href}');
      const native = ['inet own', 'ip skein_ports_n1'];
      const list = () => native.map((table) => execFileSync('nft', ['-s', 'list table', table])).join('');
      execFileSync('nft', [${JSON.stringify(RULESET)}]);
      const seen = [list()];
      for (const step of [letIn, letIn, shutOut]) {
        seen.push((await step(${JSON.stringify(door)})) || list());
      }
      console.log(JSON.stringify(seen));
    `;
    const [before, open = '', again, shut]: string[] = JSON.parse(
      run('unshare', '--net', process.execPath, '--input-type=module', '-e', script),
    );
    const opened = open.matchAll(/chain (\w+) \{\n.*\n\s*(.*) comment "skein/g);
    const rule = nftRuleText(door);
    assert.deepEqual(
      Array.from(opened, ([, chain, first]) => [chain, first]),
      [
        ['input', rule],
        ['last', rule],
      ],
      open,
    );
    assert.equal(again, open);
    assert.equal(shut, before);
  },
);
