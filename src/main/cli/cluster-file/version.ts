/** Plans the upgrade to the file's version (CFL7). */
import manifest from '../../../../package.json' with { type: 'json' };
import { nodeName, nodeNames } from '../../../shared/client/diagnosis/diagnosis.ts';
import { OLDER_VERSION } from '../../../shared/model/nodes/node-version.ts';
import { isReady } from '../../../shared/model/states.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { CommandError } from '../command-error.ts';
import { isOlderNumber } from '../hosts/build.ts';
import { Locator } from '../hosts/locate.ts';
import { backUpOnManagers } from '../hosts/upgrade-backup.ts';
import { planUpgrade, refuseOldNodes } from '../hosts/upgrade-plan.ts';
import { Upgrade } from '../hosts/upgrade.ts';
import { timeoutMsOf } from '../rollout/wait.ts';
import { Builds } from '../setup/builds.ts';
import { type ClusterState, versionOf } from './cluster-state.ts';
import type { InstallFlags } from './installer.ts';
import type { Item, Session } from './section.ts';
import type { Survey } from './survey.ts';

const subject = 'version';

/** @param wanted this command's version, or undefined if the file names none @throws CommandError for a downgrade, or a node that is too old */
export function versionItems(
  wanted: string | undefined,
  { members, blank }: Survey,
  { nodes }: ClusterState,
  flags: InstallFlags,
): readonly Item[] {
  const { version } = manifest;
  const differing = nodes.filter(
    (node) =>
      isReady(node) &&
      versionOf(node) !== version &&
      members.some(({ identity }) => identity.nodeId === node.id),
  );
  if (differing.length === 0) return [];
  const versions = [...new Set(differing.map((node) => versionOf(node) ?? OLDER_VERSION))];
  const found = `${versions.join(', ')} on ${nodeNames(differing)}`;
  if (wanted === undefined) {
    const detail = `${found} stays, and this command installs ${version}; "skein: ${version}" would give all servers that version`;
    return blank.length === 0 ? [] : [{ kind: 'note', subject, detail }];
  }
  refuseOldNodes(nodes);
  if (versions.some((each) => isOlderNumber(wanted, each))) {
    throw new CommandError(
      `cannot downgrade to ${wanted}: the cluster runs ${found}; use the newer version of Skein and of the file`,
    );
  }
  const run = async ({ cluster, socket, err }: Session): Promise<void> => {
    const report = (node: Node, line: string): void => err(`${nodeName(node)}: ${line}\n`);
    const plan = await planUpgrade(cluster, {
      locator: await Locator.of(socket),
      skip: nodes.filter((node) => !differing.includes(node)).map(({ id }) => id),
      builds: new Builds(flags.package, (line) => err(`${line}\n`)),
      report,
    });
    err(await backUpOnManagers(cluster, plan));
    const timeoutMs = timeoutMsOf(flags.timeout);
    await new Upgrade(cluster, plan, { timeoutMs, allowsDowngrade: false, report }).run();
  };
  const detail = `${found} -> ${wanted}; saves the cluster state on the managers, then restarts Skein on one node at a time`;
  return [{ kind: 'change', subject, detail, run }];
}
