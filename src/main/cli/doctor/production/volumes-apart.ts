/** Finds the stacks whose `copies` block covers volumes that would not fail over to one instant (VMOV14). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { nodesForAll, stackCopiedVolumes } from '../../../../shared/model/data/stack-copies.ts';
import { policyOfStack } from '../../../../shared/model/data/stack-policy.ts';
import { newestCopyOf } from '../../../../shared/model/data/volume-moves.ts';
import { referenceOf } from '../../../../shared/model/data/volume-reference.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { StartCheckState } from '../../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import type { Facts } from './facts.ts';
import type { Finding, Verdict } from './finding.ts';
import { hostDate } from '../../../../shared/model/host-time.ts';

const copiedMs = ({ record }: NamedVolume): number =>
  hostDate(record && newestCopyOf(record)?.capturedAt).getTime();

/** A volume that could not fail over at all has a finding of its own. */
const hasStandby = (volume: NamedVolume): boolean =>
  copiedMs(volume) > 0 &&
  volume.record?.startChecks.some(({ state }) => state === StartCheckState.PASSED) === true;

function suitableNodes(
  { services, hosts, runningOf }: Facts,
  volumes: readonly NamedVolume[],
): readonly Node[] {
  const names = new Set(volumes.flatMap(({ usedBy }) => usedBy));
  const users = services.filter(({ spec }) => names.has(spec.annotations.name));
  const others = services.filter((each) => !users.includes(each)).flatMap(runningOf);
  return nodesForAll(
    users.map(({ spec }) => spec),
    hosts.nodes.filter(isAvailable),
    ({ id }) => others.flatMap(({ nodeId, spec }) => (nodeId === id ? spec : [])),
  );
}

/** The least data moves. */
function fixOf(facts: Facts, volumes: readonly NamedVolume[]): Omit<Verdict, 'code' | 'text'> {
  const awayFrom = ({ id }: Node) => volumes.filter(({ nodeIds }) => !nodeIds.includes(id));
  const bytesTo = (node: Node): number =>
    awayFrom(node).reduce(
      (sum, { record }) => sum + ((record && newestCopyOf(record)?.bytes) ?? 0),
      0,
    );
  const [target, standby] = suitableNodes(facts, volumes).toSorted(
    (a, b) => bytesTo(a) - bytesTo(b) || awayFrom(a).length - awayFrom(b).length,
  );
  if (target === undefined || standby === undefined)
    return {
      severity: 'note',
      advice: 'No two hosts suit the constraints and reservations of all their services',
    };
  if (awayFrom(target).length === 0)
    return {
      severity: 'risk',
      advice:
        "Wait for their next copy, and give their services' other volumes mode follow and the stack's failover setting",
    };
  const { hostname = target.id } = target.description ?? {};
  const isUnique = facts.hosts.nodes.every(
    (node) => node === target || node.description?.hostname !== hostname,
  );
  return {
    severity: 'risk',
    advice: 'Bring them to one host. A move restarts the services of its volume',
    commands: awayFrom(target).map((volume) =>
      skeinCommand(
        'volume',
        'move',
        referenceOf(volume, facts.volumes),
        isUnique ? hostname : target.id,
      ),
    ),
  };
}

export function* ofVolumesApart(facts: Facts): Iterable<Finding> {
  const modeOf = (name: string) => facts.volumes.find((each) => each.name === name)?.mode;
  for (const [stack = '', services] of Map.groupBy(facts.services, stackOf)) {
    const policy = policyOfStack(facts.stackPolicies, stack);
    const names = new Set(services.flatMap(({ spec }) => stackCopiedVolumes(spec, policy, modeOf)));
    const volumes = facts.volumes.filter(
      (each) => names.has(each.name) && (each.record?.stack || stack) === stack && hasStandby(each),
    );
    const hosts = facts.hosts.of(volumes.flatMap(({ nodeIds }) => nodeIds));
    if (hosts.length < 2 && new Set(volumes.map(copiedMs)).size < 2) continue;
    const list = volumes.map(({ name, hostname }) => `${name} on ${hostname}`).join(', ');
    const text = `volumes ${list} are copied separately. After a failover, one may refer to data that another has lost`;
    const name = volumes[0]?.name ?? '';
    yield {
      code: 'volumes-apart',
      kind: 'volume',
      name,
      stack,
      hosts,
      text,
      ...fixOf(facts, volumes),
    };
  }
}
