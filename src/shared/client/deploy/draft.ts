/** A plan while it is being made. */
import type { Problem } from '../../model/checks/problem.ts';
import { stackOf } from '../../stack/labels.ts';
import type { ClusterState } from './state.ts';
import type {
  Change,
  ComposeDifference,
  DesiredStack,
  ObjectKind,
  Plan,
  Refusal,
  RefusalCode,
  Step,
} from './steps.ts';
import { PlannedChange } from '../../wire/gen/consequences.ts';

type Labels = Readonly<Record<string, string>>;
type Spec = { readonly annotations: { readonly name: string; readonly labels: Labels } };
export type Stored = { readonly id: string; readonly spec: Spec };
export type Subject = { readonly kind: ObjectKind; readonly name: string };

export const nameOf = ({ spec }: Pick<Stored, 'spec'>): string => spec.annotations.name;

/** Names that differ only in case are the same name to a cluster. */
export const byLowerName = <T extends Stored>(objects: readonly T[]): Map<string, T> =>
  new Map(objects.map((object) => [nameOf(object).toLowerCase(), object]));

/** As long as a real ID, so that a spec has its final size. No real ID contains a hyphen. */
const placeholder = (number: number): string => `new-${String(number).padStart(21, '0')}`;

export const isPlaceholder = (id: string): boolean => id.startsWith('new-');

export class Draft {
  readonly desired: DesiredStack;
  readonly current: ClusterState;
  readonly prunes: boolean;
  readonly keeps: ReadonlySet<string>;
  /** The services of the files that a limited deploy leaves out. */
  readonly skips: ReadonlySet<string>;
  readonly steps: Step[] = [];
  readonly changes: Change[] = [];
  readonly refusals: Refusal[] = [];
  readonly warnings: string[] = [];
  readonly notes: string[] = [];
  readonly differences: ComposeDifference[] = [];
  /** What the plan does to services, for the check of their data. */
  change = PlannedChange.create();
  runs: Pick<Plan, 'jobs' | 'phases' | 'retired'> = {};
  showsValues = false;
  isAtomic = false;
  #created = 0;

  constructor(
    desired: DesiredStack,
    current: ClusterState,
    prunes: boolean,
    keeps: ReadonlySet<string> = new Set(),
  ) {
    this.skips = new Set(desired.selection?.others.map(({ annotations }) => annotations.name));
    this.keeps = keeps.union(this.skips);
    this.desired = desired;
    this.current = current;
    this.prunes = prunes;
  }

  newId(): string {
    this.#created += 1;
    return placeholder(this.#created);
  }

  record(action: Change['action'], { kind, name }: Subject, details?: readonly string[]): void {
    this.changes.push({ action, kind, name, ...(details && { details }) });
  }

  /** @param predicate continues a sentence that begins with the object */
  refuseThat(code: RefusalCode, { kind, name }: Subject, predicate: string): void {
    this.refusals.push({ code, kind, name, text: `${kind} ${name} ${predicate}` });
  }

  refuse(code: RefusalCode, { kind, name }: Subject, reason: string): void {
    this.refusals.push({ code, kind, name, text: `${kind} ${name}: ${reason}` });
  }

  refuseAll(code: RefusalCode, subject: Subject, problems: Iterable<Problem>): void {
    for (const { text } of problems) this.refuse(code, subject, text);
  }

  /** Refuses the name unless `holder` is this stack's object of exactly that name. Returns whether it is. */
  claim(subject: Subject, holder: Stored): boolean {
    const { label, value } = this.desired.owner;
    const other = stackOf(holder);
    if (other !== value && other?.toLowerCase() === value.toLowerCase()) {
      const why = `belongs to stack ${other}, whose name differs only in case`;
      this.refuseThat('name-taken', subject, `${why}; use that name, or remove that stack`);
      return false;
    }
    if (!this.owns(holder)) {
      const why = `already exists and does not belong to this stack (it lacks the label ${label}=${value})`;
      this.refuseThat('name-taken', subject, `${why}; remove it or use another name`);
      return false;
    }
    if (nameOf(holder) === subject.name) return true;
    const why = `differs from ${subject.kind} ${nameOf(holder)} only in case`;
    this.refuseThat('name-taken', subject, `${why}; use the same name or a different one`);
    return false;
  }

  /** Whichever kind of file created it. */
  owns(object: Stored): boolean {
    return stackOf(object) === this.desired.owner.value;
  }

  /** The stack's objects, sorted by name. */
  owned<T extends Stored>(objects: readonly T[]): readonly T[] {
    return objects
      .filter((object) => this.owns(object))
      .toSorted((a, b) => nameOf(a).localeCompare(nameOf(b)));
  }

  /** The spec with the label of the stack. */
  labelled<S extends Spec>(spec: S): S {
    const { label, value } = this.desired.owner;
    const labels = { ...spec.annotations.labels, [label]: value };
    return { ...spec, annotations: { ...spec.annotations, labels } };
  }
}
