/** After a return to a snapshot, each stack has one decision, which `unknown-copy` and `unknown-backup` both show (BAK85). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { type DataOrder, orderOf } from '../../../../shared/model/data/data-order.ts';
import { tiedGroups } from '../../../../shared/model/data/volume-siblings.ts';
import type { View } from '../../../cluster/store/view.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { type Candidate, type Part, unknownCandidates } from './unknown-candidates.ts';

/** Of each kind, because a problem's text is limited. */
const SHOWN_MAX = 3;

export type Decision = {
  /** The stack, or else the first volume. */
  readonly subject: string;
  /** Of the volumes. */
  readonly names: readonly string[];
  readonly candidates: readonly Candidate[];
};

const isSameVolume = (a: Part, b: Part): boolean =>
  a.name === b.name && (!a.recordId || !b.recordId || a.recordId === b.recordId);

const namesOf = (parts: readonly Part[]): string[] =>
  [...new Set(parts.map(({ name }) => name))].toSorted();

/** How `a` compares with `b`, for each volume that both have. */
const ordersOf = (a: Candidate, b: Candidate): DataOrder[] =>
  a.parts.flatMap((own) =>
    b.parts
      .filter((other) => isSameVolume(own, other))
      .map((other) => orderOf(own.position, other.position)),
  );

/** Whether a later one of its kind has all its volumes. */
const isSuperseded = (own: Candidate, all: readonly Candidate[]): boolean =>
  all.some(
    (other) =>
      other.kind === own.kind &&
      ordersOf(other, own).filter((order) => order === 'newer').length >= own.parts.length,
  );

/** What history proves about a candidate, compared with the others that have data of its volumes. */
function rankText(own: Candidate, all: readonly Candidate[]): string {
  const orders = all.flatMap((other) => (other === own ? [] : ordersOf(own, other)));
  if (orders.length === 0) return '';
  if (orders.every((order) => order === 'newer')) return ', the newest of these';
  return orders.includes('older') ? ', not the newest' : ', not known to be the newest';
}

function candidateText(own: Candidate, latest: readonly Candidate[], { names }: Decision): string {
  const covered = namesOf(own.parts);
  const only = covered.length < names.length ? ` (only ${covered.join(', ')})` : '';
  const how = own.command === undefined ? 'deploy its services again first' : `"${own.command}"`;
  return `${own.title}${only}${rankText(own, latest)}: ${how}`;
}

/**
 * No candidate is advised over the data in use, because nothing proves it newer: the cluster cannot tell whether
 * a volume's node went back too, and tasks have written since.
 */
export function decisionSentences(view: View, decision: Decision): string[] {
  const { names, candidates } = decision;
  const latest = candidates.filter((each) => !isSuperseded(each, candidates));
  const shown = [...Map.groupBy(latest, ({ kind }) => kind).values()].flatMap((ofKind) =>
    ofKind.toSorted((a, b) => b.parts.length - a.parts.length).slice(0, SHOWN_MAX),
  );
  const records = names.flatMap((name) => volumeRecords.find(view, name)).map(({ value }) => value);
  const hosts = [...new Set(records.flatMap(({ home }) => home?.hostname ?? []))];
  const confirm = skeinCommand('volume', 'confirm', ...new Set(records.map(({ name }) => name)));
  const subject = candidates.some(({ stack }) => stack !== '')
    ? `stack ${decision.subject}`
    : names.join(', ');
  const inUse = hosts.length === 0 ? 'on its node' : `in use on ${hosts.join(', ')}`;
  const hidden = candidates.length - shown.length;
  return [
    `the cluster has no record of some data of ${subject}, as after a return to a snapshot or a cluster backup`,
    `The data ${inUse} lacks recent writes if its node went back too`,
    'Taking other data sets it aside, with all writes since then',
    `You can take ${shown.map((each) => candidateText(each, latest, decision)).join('; or ')}`,
    ...(hidden === 0
      ? []
      : [`Not shown: ${hidden} more, which may have other writes if the cluster went back twice`]),
    ...(records.length === 0 ? [] : [`To keep the data in use, run "${confirm}"`]),
  ];
}

/** Volumes outside stacks share a decision if they were copied or backed up together. */
export function unknownDecisions(view: View): Decision[] {
  const groups = tiedGroups(
    unknownCandidates(view),
    (a, b) => (a.stack !== '' && a.stack === b.stack) || ordersOf(a, b).length > 0,
  );
  return groups.map((candidates) => {
    const names = namesOf(candidates.flatMap(({ parts }) => parts));
    const stack = candidates.find((each) => each.stack !== '')?.stack;
    return { subject: stack ?? names[0] ?? '', names, candidates };
  });
}
