/**
 * Opens port 53 of a bridge's gateway to that bridge's containers, as libvirt does for its bridges. iptables gets the rules
 * even while it drops nothing, so that they are in place when ufw is enabled. The rules are removed with the bridge.
 */
import { run } from '../../../../../shared/host/run.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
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

function copiesIn(chain: string, door: Door, protocol: string): number {
  const match = matchOf(door, protocol).join(' ');
  return chain.split('\n').filter((line) => line.includes(COMMENT) && line.includes(match)).length;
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

async function openIptables(chain: string, doors: readonly Door[]): Promise<string> {
  const mayDrop = /^-P INPUT DROP|-j (DROP|REJECT)/m.test(chain);
  const wanted = doors.flatMap((door) => PROTOCOLS.map((protocol) => ({ door, protocol })));
  for (const { door, protocol } of wanted) {
    if (copiesIn(chain, door, protocol) > 0) continue;
    const rule = ruleOf(door, protocol);
    // Another thread may have added the rule since the listing.
    const result = (await iptables('-C', ...rule)) ?? (await iptables('-I', ...rule));
    if (result !== undefined || !mayDrop) continue;
    return `iptables refused a rule; allow TCP and UDP port 53 from ${door.subnet} to ${door.gateway}`;
  }
  return '';
}

/** Resolves with why the firewall may still drop the queries, or with an empty string. */
export async function letIn(...doors: readonly Door[]): Promise<string> {
  const chain = await iptables('-S', 'INPUT');
  if (chain !== known?.chain || known?.version === undefined)
    known = chain === undefined ? undefined : { chain, version: await iptables('-V') };
  // These come first: after a reload of nftables, they are the chains that drop queries.
  const nftProblem = await openNftables(doors, known?.version?.includes('nf_tables') === true).then(
    () => '',
    (error: unknown) =>
      `${whyOf(error)}; add to the input chain: ${doors.map(nftRuleText).join('; ')}`,
  );
  return (chain === undefined ? '' : await openIptables(chain, doors)) || nftProblem;
}

/** Resolves with why a rule may be left, or with an empty string. */
export async function shutOut(door: Door): Promise<string> {
  const chain = (await iptables('-S', 'INPUT')) ?? '';
  for (const protocol of PROTOCOLS) {
    // Threads that check at the same moment each add the rule.
    const copies = Math.max(1, copiesIn(chain, door, protocol));
    for (let copy = 0; copy < copies; copy += 1) await iptables('-D', ...ruleOf(door, protocol));
  }
  return closeNftables(door).then(() => '', whyOf);
}
