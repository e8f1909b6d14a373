/** What the loss of a host does to the managers and to alerts. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Facts } from './facts.ts';
import { ADD_NODE, type Finding, type Fix } from './finding.ts';

const ADD_ALERT = 'skein alert add NAME --url-file FILE';
const CLUSTER = { kind: 'cluster', name: '', stack: '' } as const;

function quorumFix({ hosts }: Facts): Fix {
  const { nodes, managers, reachableManagers } = hosts;
  const absent = managers.filter((node) => !reachableManagers.includes(node));
  if (absent.length > 0)
    return { advice: `Start or replace manager ${absent.map(nodeName).join(', ')}` };
  const taken = hosts.of(managers.map(({ id }) => id));
  const crowded = Math.max(
    ...taken.map((host) => managers.filter(({ id }) => hosts.isOn(id, host)).length),
  );
  const workers = nodes.filter((node) => hosts.isUp(node.id) && !isEngineNode(node));
  const promotions = [...Map.groupBy(workers, ({ id }) => hosts.of([id]).join())].flatMap(
    ([host, [node]]) => {
      if (node === undefined || taken.includes(host)) return [];
      const isUnique = nodes.every((other) => other === node || nodeName(other) !== nodeName(node));
      return skeinCommand('node', 'promote', isUnique ? nodeName(node) : node.id);
    },
  );
  const length = 2 * crowded + 1 - managers.length;
  return { commands: Array.from({ length }, (_, at) => promotions[at] ?? `${ADD_NODE} --manager`) };
}

export function* ofManagers(facts: Facts): Iterable<Finding> {
  const { hosts } = facts;
  const all = hosts.of(hosts.managers.map(({ id }) => id));
  const vital = all.filter((host) => !hosts.keepsQuorumWithout(host));
  if (vital.length === 0) return;
  const effect = 'no task is replaced, and nothing can be changed';
  const text =
    all.length === 1
      ? `no manager is left: ${effect}. The definitions of services and secrets survive only in a backup`
      : `the managers lose their quorum: ${effect}`;
  yield {
    ...CLUSTER,
    code: 'managers',
    severity: 'outage',
    hosts: vital,
    text,
    ...quorumFix(facts),
  };
}

/** Every failover needs new connections between the remaining nodes. */
export function* ofUnreachableNodes({ problems }: Facts): Iterable<Finding> {
  for (const { code, name, reason } of problems) {
    if (code !== 'node-unreachable' && code !== 'address') continue;
    const text = `node ${name}: ${reason}`;
    yield { ...CLUSTER, code: 'node-unreachable', severity: 'outage', hosts: [], text };
  }
}

export function* ofAlerts({ alerts, hosts, nowMs }: Facts): Iterable<Finding> {
  const base = { ...CLUSTER, severity: 'risk', hosts: [] } as const;
  const covering = alerts.filter(
    ({ alert: { only } }) => only.length === 0 || only.includes('node-down'),
  );
  const [first] = covering;
  if (first === undefined) {
    yield {
      ...base,
      code: 'alerts',
      text: 'no alert reports a host that is down',
      commands: [ADD_ALERT],
    };
  } else if (
    covering.every(({ alert, error }) => error !== '' || millisOf(alert.mutedUntil) > nowMs)
  ) {
    const {
      alert: { name },
      error,
    } = first;
    const commands = [skeinCommand('alert', error === '' ? 'unmute' : 'test', name)];
    const text = `alert ${name} ${error === '' ? 'is muted' : `cannot be delivered: ${error}`}`;
    yield { ...base, code: 'alerts', text, advice: error && 'Repair the webhook', commands };
  }
  const senders = hosts.of(hosts.reachableManagers.map(({ id }) => id));
  if (senders.length > 1 || alerts.some(({ alert }) => alert.heartbeat !== undefined)) return;
  yield {
    ...base,
    code: 'heartbeat',
    hosts: senders,
    text: 'no manager is left to send an alert',
    advice: 'Use a monitor that notices missing heartbeats',
    commands: [`${ADD_ALERT} --type monitor`],
  };
}
