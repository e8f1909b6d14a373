/**
 * The Compose keys that only set a number in Docker's `HostConfig`. SwarmKit's spec has no field for them, so each is
 * stored in a container label. The reader, the managers, the deployer's guard, the plan, the executor and the manual all
 * use these rows. They are plain data, because worker threads must not load the YAML reader.
 */
import type { TaskSpec } from '../../wire/gen/specs.ts';
import { label } from './label.ts';

type Row = {
  /** Its name in files and in plans. */
  readonly name: string;
  /** The container label. Workers that apply it announce an engine label with the same key. */
  readonly key: string;
  readonly range: readonly [min: number, max: number];
  /** The values by which a file asks for Docker's default. */
  readonly unset: readonly number[];
  /** A value below the range that Docker's runtime treats as the minimum. */
  readonly raised?: number;
  readonly deployer: true | { readonly max: number };
  /** Its row in `features.ts`. */
  readonly feature: string;
  /** The field of `HostConfig`. */
  readonly field: string;
  /** The field of `docker info` without which the engine drops the setting. */
  readonly ability: string;
  /** Its section in the manual, relative to `docs/reference/`. */
  readonly page: string;
  /** Set if Docker refuses it beside a CPU limit. */
  readonly excludesCpus?: true;
  /** Set if 0.8 ignored it. A file with a value that cannot apply then still deploys, with a warning. */
  readonly wasIgnored?: true;
};

const fieldKey = <const Given extends Row>(row: Given) =>
  label(row.key, ['container'], {
    ...row,
    worker: row.key,
    value: row.range.join(' to '),
    meaning: `[\`${row.name}\`](${row.page})`,
  });

/** Both are in microseconds. They only limit a task, so a deployer may set them. */
const CPU_QUOTA = {
  deployer: true,
  feature: 'cpu-quota',
  page: 'placement-rules.md#cpu-quota',
  excludesCpus: true,
  wasIgnored: true,
} as const;

export const FIELD_LABELS = {
  cpuPeriod: fieldKey({
    ...CPU_QUOTA,
    name: 'cpu_period',
    key: 'com.skein.cpu-period',
    range: [1000, 1_000_000],
    unset: [0],
    field: 'CpuPeriod',
    ability: 'CpuCfsPeriod',
  }),
  cpuQuota: fieldKey({
    ...CPU_QUOTA,
    name: 'cpu_quota',
    key: 'com.skein.cpu-quota',
    range: [1000, 2 ** 44 - 1],
    unset: [0, -1],
    field: 'CpuQuota',
    ability: 'CpuCfsQuota',
  }),
  cpuShares: fieldKey({
    name: 'cpu_shares',
    key: 'com.skein.cpu-shares',
    range: [2, 262_144],
    unset: [0],
    raised: 1,
    // Docker's default. More would take CPU time from other stacks, and from Skein itself.
    deployer: { max: 1024 },
    feature: 'cpu-shares',
    field: 'CpuShares',
    ability: 'CPUShares',
    page: 'placement-rules.md#cpu-shares',
  }),
};

type Declared = (typeof FIELD_LABELS)[keyof typeof FIELD_LABELS];

export type FieldKey = Row & Pick<Declared, 'feature' | 'ability' | 'worker'>;

export const FIELD_KEYS: readonly FieldKey[] = Object.values(FIELD_LABELS);

export const expectedOf = ({ range: [min, max] }: FieldKey): string =>
  `a whole number from ${min} to ${max}`;

export const isValueOf = ({ range: [min, max] }: FieldKey, text: string): boolean =>
  /^(?:0|[1-9]\d*)$/.test(text) && Number(text) >= min && Number(text) <= max;

export const needsAdmin = ({ deployer }: FieldKey, text: string): boolean =>
  deployer !== true && Number(text) > deployer.max;

export const clashesIn = ({ resources }: TaskSpec, row: FieldKey): boolean =>
  row.excludesCpus === true && (resources?.limits?.nanoCpus ?? 0) > 0;

/** The keys that a task has, with their values. */
export const fieldsOf = ({ runtime }: TaskSpec): readonly (readonly [FieldKey, string])[] =>
  FIELD_KEYS.flatMap((row) => {
    const text = runtime?.case === 'container' ? runtime.value.labels[row.key] : undefined;
    return text === undefined ? [] : [[row, text] as const];
  });

export function* fieldProblems(task: TaskSpec): Iterable<string> {
  for (const [row, text] of fieldsOf(task)) {
    if (!isValueOf(row, text))
      yield `container label ${row.key}: ${JSON.stringify(text)} is not valid; use ${expectedOf(row)}`;
    else if (clashesIn(task, row))
      yield `cannot combine ${row.name} (container label ${row.key}) with a CPU limit: Docker takes only one; remove the other`;
  }
}
