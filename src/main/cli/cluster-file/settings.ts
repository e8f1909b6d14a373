/** `settings`: what `cluster update` stores. A setting that the file lacks is left alone. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { setExternalAccount } from '../../../shared/client/routes/certificates.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { clusterProblems } from '../../../shared/model/checks/cluster-checks.ts';
import { NEW_CLUSTER_POOL } from '../../../shared/model/networks/address-pools.ts';
import { retryingConflicts } from '../../../shared/rpc/errors.ts';
import type { Json } from '../../../shared/spec/message-json.ts';
import {
  either,
  keys,
  list,
  matching,
  names,
  type Shape,
  something,
  text,
} from '../../../shared/stack/source/shapes.ts';
import type { ClusterSpec } from '../../../shared/wire/gen/specs.ts';
import { ExternalCA } from '../../../shared/wire/gen/types.ts';
import { newClusterSpec } from '../../../shared/model/cluster-defaults.ts';
import { addressPoolsOf } from '../flags/address-pool-flag.ts';
import { EDITS, type Setting, withLogOptions } from './setting-edits.ts';
import { ACME_CA, externalAccountOf } from '../https/settings.ts';
import { trimLines } from '../keys/secret-file.ts';
import { allChecked, checkedAt, keyOfFlag, refuseIf } from './checks.ts';
import { words } from './named-objects.ts';
import {
  needed,
  notCompared,
  placeholder,
  readSecret,
  type Reference,
  reference,
} from './secrets.ts';
import { type Change, converted, type Item, type Section } from './section.ts';

/** Plans one setting. @param isNew the cluster does not exist yet, and the spec is the initial one */
type Planner = (spec: ClusterSpec, isNew: boolean) => Promise<readonly Item[]>;

export type Settings = {
  /** Empty for the default. */
  readonly addressPools: readonly string[];
  /** The keys that the file has. */
  readonly given: readonly string[];
  readonly planners: readonly Planner[];
};

type Comparison = {
  readonly subject: string;
  readonly spec: ClusterSpec;
  readonly isNew: boolean;
  /** If the reference is not available, this notes that and returns the cluster's value, which must exist. */
  readonly textOf: (source: Reference, stored: string | undefined) => Promise<string>;
};

/** @param compare returns undefined if there is no difference */
const setting = <T>(
  shape: Shape<T>,
  compare: (value: T, comparison: Comparison) => Promise<Item | undefined> | Item | undefined,
): Shape<Planner> =>
  converted(shape, (value, { name, place }): Planner => async (spec, isNew) => {
    const subject = `setting ${name}`;
    const notes: Item[] = [];
    const textOf: Comparison['textOf'] = async (source, stored) => {
      const secret = await readSecret(source);
      if (secret.text !== undefined || !stored) return needed(secret);
      notes.push(notCompared(subject, secret));
      return stored;
    };
    const item = await checkedAt(place, subject, () =>
      compare(value, { subject, spec, isNew, textOf }),
    );
    return item === undefined ? notes : [item, ...notes];
  });

function update(subject: string, detail: string, edit: (spec: ClusterSpec) => ClusterSpec): Change {
  const [problem] = clusterProblems(edit(newClusterSpec()));
  refuseIf(problem?.text);
  const run: Change['run'] = ({ cluster: { control } }) =>
    retryingConflicts(async () => {
      const { id, spec, meta } = await theCluster(control);
      await control.UpdateCluster({
        clusterId: id,
        clusterVersion: meta.version,
        spec: edit(spec),
      });
    });
  return { kind: 'change', subject, detail, run };
}

const LISTS = new Set(['mesh-allow', 'trusted-proxies', 'entry-nodes']);
const commaList = converted(something(words, 'a value or a list'), (items) => items.join(','));

function plainSetting(flag: string, { edit, read }: Setting): Shape<Planner> {
  const normal = converted(LISTS.has(flag) ? commaList : text('a value'), (value) => ({
    value,
    wanted: read(edit(newClusterSpec(), value)),
  }));
  return setting(normal, ({ value, wanted }, { subject, spec, isNew }) => {
    if (wanted === read(spec)) return undefined;
    const detail = `${read(spec) || '(default)'} -> ${wanted || '(default)'}`;
    if (flag === 'autolock') {
      const commands = [skeinCommand('cluster', 'update', '--autolock', wanted)];
      return { kind: 'leftover', subject, detail, commands };
    }
    const change = update(subject, detail, (current) => edit(current, value));
    if (flag !== 'entry-nodes' || isNew) return change;
    return {
      ...change,
      danger: "other nodes stop serving routes, and the selected ones get the certificates' keys",
    };
  });
}

const acmeCa = setting(reference, async (source, { subject, spec, textOf }) => {
  const stored = trimLines(ACME_CA.read(spec));
  const pem = await textOf(source, stored);
  if (pem === stored) return undefined;
  return update(subject, `from ${source.source}`, (current) => ACME_CA.edit(current, `${pem}\n`));
});

/** No call tells whether the cluster has an external account. */
const acmeEab = setting(reference, async (source, { subject, isNew }) => {
  const secret = await readSecret(source);
  if (secret.text === undefined && !isNew) return notCompared(subject, secret);
  const account = externalAccountOf(needed(secret));
  const run: Change['run'] = ({ cluster }) => setExternalAccount(cluster, account);
  return { kind: isNew ? 'add' : 'resend', subject, detail: 'key ID and HMAC key', run };
});

const logOption = either({ text: text(), entries: reference }, 'a value or a reference');

/** The plan shows no values, because some drivers take credentials. */
const logOpt = setting(names(logOption), async (wanted, { subject, spec, textOf }) => {
  const stored = spec.taskDefaults.logDriver?.options ?? {};
  const options = { ...stored };
  for (const [name, value = ''] of wanted)
    options[name] = typeof value === 'string' ? value : await textOf(value, stored[name]);
  const changed = Object.keys(options).filter((name) => options[name] !== stored[name]);
  if (changed.length === 0) return undefined;
  return update(subject, changed.join(', '), (current) => withLogOptions(current, options));
});

const authority = keys({ url: matching(/^https:\/\/\S+$/, 'an https:// URL'), cacert: reference }, [
  'url',
]);

const externalCa = setting(
  something(list(authority), 'a list'),
  async (wanted, { subject, spec, textOf }) => {
    const stored = spec.caConfig.externalCas;
    const externalCas: ExternalCA[] = [];
    for (const { url, cacert } of wanted.filter((each) => each !== undefined)) {
      const old = stored.find((each) => each.url === url) ?? ExternalCA.create({ url });
      const oldPem = trimLines(new TextDecoder().decode(old.caCert));
      const pem = cacert === undefined ? oldPem : await textOf(cacert, oldPem);
      externalCas.push(pem === oldPem ? old : { ...old, caCert: Buffer.from(`${pem}\n`) });
    }
    if (deepEqual(externalCas, stored)) return undefined;
    const lacking = stored.find(({ url }) => externalCas.every((each) => each.url !== url));
    if (lacking !== undefined) {
      const detail = `${lacking.url} is not in the file; replace the list with "skein cluster update --external-ca"`;
      return { kind: 'leftover', subject, detail, commands: [] };
    }
    const detail = externalCas.map(({ url }) => url).join(', ');
    const change = update(subject, detail, (current) => ({
      ...current,
      caConfig: { ...current.caConfig, externalCas },
    }));
    return {
      ...change,
      danger: 'nodes cannot join or renew their certificates unless a CA signs them',
    };
  },
);

const KEYS = keys({
  ...Object.fromEntries(
    Object.entries(EDITS).map(([flag, each]) => [keyOfFlag(flag), plainSetting(flag, each)]),
  ),
  log_opt: logOpt,
  acme_ca: acmeCa,
  acme_eab: acmeEab,
  external_ca: externalCa,
  default_addr_pool: converted(words, addressPoolsOf),
});

function exported(spec: ClusterSpec, pools: readonly string[]): Record<string, Json> {
  const values: Record<string, Json> = {};
  for (const [flag, { read }] of Object.entries(EDITS))
    if (read(spec) !== read(newClusterSpec())) values[keyOfFlag(flag)] = read(spec);
  // Docker takes a negative limit, which `cluster update` refuses.
  if (spec.orchestration.taskHistoryRetentionLimit < 0) delete values['task_history_limit'];
  // Any option of a driver may be a credential.
  const options = Object.entries(spec.taskDefaults.logDriver?.options ?? {}).map(
    ([name, value]): [string, Json] => [name, value && placeholder('log', name)],
  );
  if (options.length > 0) values['log_opt'] = Object.fromEntries(options);
  if (ACME_CA.read(spec) !== '') values['acme_ca'] = { file: 'acme-ca.pem' };
  const authorities = spec.caConfig.externalCas.map(({ url, caCert }, index) => ({
    url,
    ...(caCert.length > 0 && { cacert: { file: `external-ca-${index + 1}.pem` } }),
  }));
  if (authorities.length > 0) values['external_ca'] = authorities;
  if (pools.join() !== NEW_CLUSTER_POOL) values['default_addr_pool'] = pools;
  return values;
}

export const settings: Section<Settings> = {
  shape: converted(KEYS, ({ default_addr_pool: addressPools = [], ...others }) => ({
    addressPools,
    given: [...Object.keys(others), ...(addressPools.length > 0 ? ['default_addr_pool'] : [])],
    planners: Object.values(others).filter((each) => each !== undefined),
  })),
  plan: async ({ addressPools, planners }, cluster) => {
    const stored = cluster && (await theCluster(cluster.control));
    const spec = stored?.spec ?? newClusterSpec();
    const items = (
      await allChecked(planners.map((plan) => plan(spec, stored === undefined)))
    ).flat();
    const pools = stored?.defaultAddressPool ?? addressPools;
    if (addressPools.length === 0 || deepEqual(pools, addressPools)) return items;
    const detail = `the cluster was created with ${pools.join(', ')}, which cannot be changed; write that in the file`;
    return [
      ...items,
      { kind: 'leftover', subject: 'setting default_addr_pool', detail, commands: [] },
    ];
  },
  export: async ({ control }) => {
    const { spec, defaultAddressPool } = await theCluster(control);
    const values = exported(spec, defaultAddressPool);
    return Object.keys(values).length === 0 ? undefined : values;
  },
};
