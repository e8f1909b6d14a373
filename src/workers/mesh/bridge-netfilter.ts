/** Passes one bridge's packets through conntrack, which then undoes a virtual IP's NAT in the replies (VIP16). */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { delegateRun } from '../../shared/host/delegated-run.ts';

const SETTINGS = '/proc/sys/net/bridge';
const LIMITS = { timeoutMs: 60_000 };

/** The module starts by filtering every bridge, so Docker's FORWARD policy would cut off the host's virtual machines. */
async function loadModule(): Promise<void> {
  await delegateRun('modprobe', ['br_netfilter'], LIMITS);
  for (const tables of ['iptables', 'ip6tables', 'arptables'])
    await writeFile(`${SETTINGS}/bridge-nf-call-${tables}`, '0');
}

/** Rejects if the kernel cannot do it. */
export async function filterBridge(device: string): Promise<void> {
  // Without the module, the kernel accepts the bridge's setting and ignores it.
  if (!existsSync(SETTINGS)) await loadModule();
  const setting = ['type', 'bridge', 'nf_call_iptables', '1'];
  await delegateRun('ip', ['link', 'set', 'dev', device, ...setting], LIMITS);
}
