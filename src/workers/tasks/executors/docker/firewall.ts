/**
 * Opens port 53 of a bridge's gateway to that bridge's containers where the host's firewall would drop
 * their DNS queries, as libvirt does for its bridges. The rules are removed with the bridge.
 */
import { run } from '../../../../shared/host/run.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { closeNftables, type Door, nftRuleText, openNftables } from './firewall-nftables.ts';

const PROTOCOLS = ['udp', 'tcp'];
const COMMENT = 'skein: names';

/** In the order in which `iptables -S` prints it. */
function matchOf({ subnet, gateway }: Door, protocol: string): readonly string[] {
  return ['-s', subnet, '-d', `${gateway}/32`, '-p', protocol];
}

function ruleOf(door: Door, protocol: string): readonly string[] {
  const comment = ['-m', 'comment', '--comment', COMMENT];
  return ['INPUT', ...matchOf(door, protocol), '--dport', '53', ...comment, '-j', 'ACCEPT'];
}

async function iptables(...words: readonly string[]): Promise<string | undefined> {
  try {
    return await run('iptables', ['-w', '5', ...words], { timeoutMs: 60_000 });
  } catch {
    return undefined;
  }
}

/** The output of `iptables -V`, which is read again only when the input chain has changed. */
let known: { readonly chain: string; readonly version: string | undefined } | undefined;

/** Resolves with why the firewall may still drop the queries, or with an empty string. */
export async function letIn(...doors: readonly Door[]): Promise<string> {
  const chain = await iptables('-S', 'INPUT');
  if (chain !== undefined && /^-P INPUT DROP|-j (DROP|REJECT)/m.test(chain)) {
    const ours = chain.split('\n').filter((line) => line.includes(COMMENT));
    const wanted = doors.flatMap((door) => PROTOCOLS.map((protocol) => ({ door, protocol })));
    for (const { door, protocol } of wanted) {
      if (ours.some((line) => line.includes(matchOf(door, protocol).join(' ')))) continue;
      if ((await iptables('-I', ...ruleOf(door, protocol))) !== undefined) continue;
      return `iptables refused a rule; allow TCP and UDP port 53 from ${door.subnet} to ${door.gateway}`;
    }
  }
  if (chain !== known?.chain || known?.version === undefined)
    known = chain === undefined ? undefined : { chain, version: await iptables('-V') };
  try {
    await openNftables(doors, known?.version?.includes('nf_tables') === true);
    return '';
  } catch (error) {
    return `${whyOf(error)}; add to the input chain: ${doors.map(nftRuleText).join('; ')}`;
  }
}

/** Resolves with why a rule may be left, or with an empty string. */
export async function shutOut(door: Door): Promise<string> {
  for (const protocol of PROTOCOLS) await iptables('-D', ...ruleOf(door, protocol));
  return closeNftables(door).then(() => '', whyOf);
}
