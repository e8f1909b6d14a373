/** The plan of `cluster patch`, as the user sees it. */
import assert from 'node:assert/strict';
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import type { Warning } from '../../../../shared/client/consequences/check.ts';
import { sizeText } from '../../../../shared/kit/size-text.ts';
import { volumeTitle } from '../../../../shared/model/data/volume-titles.ts';
import { DEFAULT_STOP_GRACE_PERIOD } from '../../../../shared/model/services/service-defaults.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import { durationText } from '../../../../shared/model/time.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { warningsOf } from '../../present/plan.ts';
import { tableOf } from '../../present/table.ts';
import { roleOf } from '../readiness.ts';
import type { PackageDetails } from './host.ts';
import { packageNotes, packagesText } from './package-text.ts';
import { isOut, type Move, type Plan, type Step } from './plan.ts';
import type { Planned } from './prepare.ts';
import type { State } from './state.ts';

export const serversText = (count: number): string =>
  count === 1 ? '1 server' : `${count} servers`;

function moveText({ volumes, target }: Move): string {
  const bytes = volumes.reduce((sum, { size }) => sum + (size?.bytes ?? 0), 0);
  const size = bytes > 0 ? ` (${sizeText(bytes)})` : '';
  const verb = volumes.length === 1 ? 'moves to its' : 'move to their';
  return `${volumes.map(volumeTitle).join(', ')}${size} ${verb} standby on ${nodeName(target)}`;
}

const moveNote = ({ volumes, stopGracePeriod, slowestService }: Move): string =>
  `the services of ${volumes.map(volumeTitle).join(', ')} are down until all have stopped, which may take ` +
  `${durationText(stopGracePeriod ?? DEFAULT_STOP_GRACE_PERIOD)} (the stop grace period of ${slowestService}), and the last changes are copied. ` +
  'If that takes longer than a reboot, add --leave-volumes';

function effectsText(step: Step): string {
  const { node, moves, waiting, progress, reboots, drains } = step;
  const verb = waiting.length === 1 ? 'waits' : 'wait';
  return [
    progress !== undefined &&
      `an earlier run has ${isOut(step) ? 'left it drained' : 'not finished'}`,
    reboots &&
      !drains &&
      (isDrained(node) ? 'stays drained' : 'not drained, because no other node takes tasks'),
    ...moves.map(moveText),
    waiting.length > 0 && `${waiting.join(', ')} ${verb} until it returns`,
  ]
    .filter(Boolean)
    .join('; ');
}

function notesOf({ steps }: Plan, state: State): readonly Warning[] {
  const rebooted = steps.filter(({ reboots }) => reboots);
  const isPublic = rebooted.some(({ node }) =>
    state.ports.some(({ nodeId }) => nodeId === node.id),
  );
  const moving = [...new Set(rebooted.flatMap((step) => step.moving))].toSorted();
  const notes = [
    state.managers.members.length < 3 &&
      rebooted.some(({ node }) => node.managerStatus !== undefined) &&
      'with fewer than three managers, deploys, scheduled jobs, backups, alerts and the replacement of failed tasks pause while one reboots',
    isPublic &&
      state.nodes.length > 1 &&
      state.dnsHosts.length === 0 &&
      'Skein manages no DNS records here, so visitors reach a server while it reboots, unless a load balancer checks it',
    moving.length > 0 && `the tasks of ${moving.join(', ')} are replaced on other servers`,
    ...rebooted.flatMap(({ moves }) => moves).map(moveNote),
  ];
  return [
    ...new Set(steps.flatMap(({ warnings }) => warnings)),
    ...notes.flatMap((note) => (note === false ? [] : { note })),
  ];
}

export function planText(
  { plan, state, details }: Planned,
  skipped: readonly Node[],
  width: number | undefined,
): string {
  const detailsOf = ({ id }: Node): PackageDetails => details.get(id) ?? assert.fail('no details');
  const rowOf = (node: Node, packages: string, effects = ''): readonly string[] => [
    nodeName(node),
    roleOf(state, node),
    packages,
    effects,
  ];
  const rows = [
    ...plan.steps.map((step) =>
      rowOf(step.node, packagesText(detailsOf(step.node), step.reboots), effectsText(step)),
    ),
    ...plan.current.map((node) => rowOf(node, packagesText(detailsOf(node), false))),
    ...skipped.map((node) => rowOf(node, 'skip')),
  ];
  const columns = ['node', 'role', 'packages', 'effects'].map((title, at) => ({
    title,
    cell: (row: readonly string[]) => row[at] ?? '',
  }));
  const ofPackages = [...plan.steps.map(({ node }) => node), ...plan.current].flatMap((node) =>
    packageNotes(node, detailsOf(node)),
  );
  return tableOf(rows, columns, width) + warningsOf([...notesOf(plan, state), ...ofPackages]);
}
