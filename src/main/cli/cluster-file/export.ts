/** The file of a running cluster (CFL9). */
import { Document, isMap, visit } from 'yaml';
import manifest from '../../../../package.json' with { type: 'json' };
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import {
  hasDetectedAddress,
  PUBLIC_ADDRESS_LABEL,
} from '../../../shared/model/networks/public-addresses.ts';
import { advertisedAddress, isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { isReady } from '../../../shared/model/states.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { VolumePool } from '../../../shared/wire/gen/volume_jobs.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import type { Locator } from '../hosts/locate.ts';
import { inspectHost } from '../setup/facts.ts';
import { inspectNetwork } from '../setup/host-network.ts';
import { readUnit } from '../setup/node-addresses.ts';
import { alerts } from './alerts.ts';
import { backupTargets } from './backup-targets.ts';
import { certificates } from './certificates.ts';
import { readState, roleOf, userLabels, versionOf } from './cluster-state.ts';
import { dnsProviders } from './dns-providers.ts';
import { exportedPool } from './pools.ts';
import { registries } from './registries.ts';
import type { Session } from './section.ts';
import { settings } from './settings.ts';
import { tokens } from './tokens.ts';

export type Exported = {
  readonly text: string;
  /** What the file lacks, and why. */
  readonly gaps: readonly string[];
};

async function serverOf(
  node: Node,
  address: SshAddress,
  pool: VolumePool | undefined,
): Promise<object> {
  const unit = await readUnit(await inspectNetwork(address), await inspectHost(address));
  const labels = userLabels(node);
  const stored = node.spec.annotations.labels;
  return {
    role: roleOf(node),
    advertise_addr: unit?.isGiven === true ? advertisedAddress(node) : undefined,
    public_addr: hasDetectedAddress(stored) ? undefined : stored[PUBLIC_ADDRESS_LABEL],
    labels: labels.length === 0 ? undefined : new Map(labels),
    pool: pool?.fault === '' ? exportedPool(pool) : undefined,
  };
}

/** A server and a reference to a secret each take one line. */
function yamlOf(file: object): string {
  const document = new Document(file, { aliasDuplicateObjects: false });
  visit(document, {
    Collection: (_, node, path) => {
      const parents = path.filter((each) => isMap(each));
      node.flow =
        !isMap(node) ||
        parents.length > 2 ||
        (parents.length > 1 && parents[1] === document.get('servers'));
    },
  });
  return document.toString({ lineWidth: 0 });
}

export async function exportCluster(
  { cluster, err }: Session,
  name: string,
  locator: Locator,
): Promise<Exported> {
  const state = await readState(cluster, err);
  const servers = new Map<string, object>();
  const gaps: string[] = [];
  for (const node of state.nodes.filter(isEngineNode))
    err(`Note: ${nodeName(node)} is a Docker Engine, which the file does not manage\n`);
  const nodes = state.nodes.filter((node) => !isEngineNode(node));
  for (const node of nodes) {
    const found = await locator.find(node);
    if (found.address === undefined || found.hasLeft) {
      gaps.push(
        `node ${nodeName(node)}: ${'why' in found ? found.why : 'it has left the cluster'}`,
      );
      continue;
    }
    const pool = state.pools.get(node.id);
    if (!isReady(node)) gaps.push(`any pool of node ${nodeName(node)}: the node is down`);
    else if (pool?.fault) gaps.push(`the pool of node ${nodeName(node)}: ${pool.fault}`);
    servers.set(found.address.text, await serverOf(node, found.address, pool));
  }
  const { version } = manifest;
  const text = yamlOf({
    name,
    skein: nodes.every((node) => versionOf(node) === version) ? version : undefined,
    install_docker: true,
    servers,
    settings: await settings.export(cluster),
    backup_targets: await backupTargets.export(cluster),
    dns_providers: await dnsProviders.export(cluster),
    registries: await registries.export(cluster),
    certificates: await certificates.export(cluster),
    alerts: await alerts.export(cluster),
    tokens: await tokens.export(cluster),
  });
  return { text, gaps };
}
