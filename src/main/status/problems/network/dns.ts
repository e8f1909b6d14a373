/** Managed hosts whose address records do not follow the entry nodes, and providers that cannot work. */
import { access, constants } from 'node:fs/promises';
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { DnsProvider } from '../../../../shared/wire/gen/dns.ts';
import { programPath } from '../../../network/dns/providers/program-path.ts';
import { dnsProviders, HELD_CAUSE, hostStatuses } from '../../../network/dns/stored.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';
import { GRACE_MS } from '../windows.ts';

type Context = Pick<ProblemsContext, 'store' | 'nowMs' | 'security'>;

const hostProblems = (view: View, nowMs: number): Found[] =>
  hostStatuses(view).flatMap(({ host, status, error, sinceMs }): Found | [] => {
    const isStuck = status === 'pending' && sinceMs !== 0 && nowMs - sinceMs > GRACE_MS;
    if (status === 'held' || (error === '' && !isStuck)) return [];
    const stacks = new Set(view.services.find('route', host).map(stackOf));
    return {
      code: 'dns-records',
      kind: 'dns',
      objectId: host,
      name: host,
      stack: stacks.size === 1 ? [...stacks][0] : undefined,
      ...(sinceMs !== 0 && { sinceMs }),
      cause: status,
      reason: `cannot update its address records: ${error || 'no entry node has reported its listeners'}`,
      command: skeinCommand(status === 'no-nodes' || isStuck ? 'node' : 'dns', 'ls'),
    };
  });

async function providerProblems(
  { store, security }: Context,
  { zone, held, program }: DnsProvider,
): Promise<Found[]> {
  const command = skeinCommand('dns', 'provider', 'ls');
  const about = { code: 'dns-provider', kind: 'dns', objectId: zone, name: zone, command } as const;
  if (held) return [{ ...about, reason: `its records are not updated: ${HELD_CAUSE}` }];
  try {
    if (program !== '') await access(programPath(program), constants.X_OK);
    return [];
  } catch (error) {
    const { nodeId } = security.identity;
    const node = store.view((view) => view.nodes.get(nodeId));
    const reason = `manager ${node === undefined ? nodeId : nodeName(node)} cannot run ${programPath(program)}: ${whyOf(error)}; install it on every manager`;
    return [{ ...about, reason }];
  }
}

export const dnsProblems = (context: Context): ProblemSource => ({
  subject: 'the DNS records',
  hasStacks: true,
  notInConditions: true,
  pollMs: 2000,
  read: async () => {
    const { store, nowMs } = context;
    const providers = store.view((view) => dnsProviders.all(view));
    const ofProviders = await Promise.all(
      providers.map(({ provider }) => providerProblems(context, provider)),
    );
    return { found: [...ofProviders.flat(), ...store.view((view) => hostProblems(view, nowMs()))] };
  },
});
