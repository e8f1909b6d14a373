/**
 * Opens port 53 of a bridge's gateway to that bridge's containers where the host's firewall would drop
 * their DNS queries, as libvirt does for its bridges. The rules are removed with the bridge.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { closeNftables, type Door, nftRuleText, openNftables } from './firewall-nftables.ts';

const run = promisify(execFile);

const rules = ({ subnet, gateway }: Door): string[][] =>
  ['udp', 'tcp'].map((protocol) => {
    const who = ['-s', subnet, '-d', `${gateway}/32`, '-p', protocol, '--dport', '53'];
    return ['INPUT', ...who, '-m', 'comment', '--comment', 'skein: names', '-j', 'ACCEPT'];
  });

async function iptables(...words: readonly string[]): Promise<string | undefined> {
  try {
    return (await run('iptables', ['-w', '5', ...words])).stdout;
  } catch {
    return undefined;
  }
}

/** Resolves with why the firewall may still drop the queries, or with an empty string. */
export async function letIn(door: Door): Promise<string> {
  const chain = await iptables('-S', 'INPUT');
  if (chain !== undefined && /^-P INPUT DROP|-j (DROP|REJECT)/m.test(chain)) {
    for (const rule of rules(door)) {
      if ((await iptables('-C', ...rule)) !== undefined) continue;
      if ((await iptables('-I', ...rule)) !== undefined) continue;
      return `iptables refused a rule; allow TCP and UDP port 53 from ${door.subnet} to ${door.gateway}`;
    }
  }
  const version = chain === undefined ? undefined : await iptables('-V');
  try {
    await openNftables(door, version?.includes('nf_tables') === true);
    return '';
  } catch (error) {
    return `${messageOf(error)}; add this rule to the input chain: ${nftRuleText(door)}`;
  }
}

/** Resolves with why a rule may be left, or with an empty string. */
export async function shutOut(door: Door): Promise<string> {
  for (const rule of rules(door)) await iptables('-D', ...rule);
  return closeNftables(door).then(() => '', messageOf);
}

const messageOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);
