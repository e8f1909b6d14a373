/**
 * Changes that give a service another value than the one that its stack stores: a deploy of files that do not use the
 * stored variables (CHG52), and a rollback to before a value was replaced (CHG53).
 *
 * Both compare the specs with the stored values, so they need no record of how a stack was deployed, and a change that
 * keeps those values passes. A caller that may not read the values learns nothing. No text contains a value.
 */
import { specReferences } from '../../../model/services/spec-references.ts';
import { LITERAL_BRACES } from '../../../model/tasks/templates.ts';
import { withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Variable } from '../../../wire/gen/variables.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';
import { environmentOf, listText, type PayloadFinder } from '../../consequences/emptied.ts';
import { type Finding, warning } from '../../consequences/facts.ts';
import { leavesOf } from '../../consequences/setting-values.ts';
import { recordOf } from '../../variables-label.ts';
import { type Draft, nameOf } from '../draft.ts';

const unescaped = (text: string): string => text.replaceAll(LITERAL_BRACES, '{{');

/** Where a service can have a value. A rollback is meant to change the image, so that is left out. */
function contentOf(specs: readonly ServiceSpec[], payloadOf: PayloadFinder) {
  const payloads = specs.flatMap(specReferences).flatMap(({ kind, name }) => {
    const payload = kind === 'network' ? undefined : payloadOf(kind, name);
    return payload ? { kind, version: name, payload } : [];
  });
  const leaves = specs.flatMap((spec) => leavesOf(withContainer(spec, { image: '' })));
  const texts = [...leaves.map(([, text]) => text), ...payloads.map(({ payload }) => payload.text)];
  const text = unescaped(texts.join('\0'));
  const secrets = payloads.filter(({ kind }) => kind === 'secret');
  return { secrets, has: (value: string) => text.includes(value) };
}

/** The stored variables whose values `after` replaces by others. A new service is compared with its whole stack. */
function replacedIn(
  {
    after,
    before,
    stack,
  }: { after: ServiceSpec; before: ServiceSpec | undefined; stack: readonly ServiceSpec[] },
  stored: readonly Variable[],
  payloadOf: PayloadFinder,
  isRollback: boolean,
): readonly string[] {
  const record = recordOf([after]);
  const [oldEnv, newEnv] = [before && environmentOf(before), environmentOf(after)];
  const [old, now] = [
    contentOf(before ? [before] : stack, payloadOf),
    contentOf([after], payloadOf),
  ];
  const rotated = old.secrets.flatMap(({ version, payload }) => {
    const next = now.secrets.find((each) => each.payload.name === payload.name);
    const isReplaced =
      next && next.version !== version && !stored.some(({ value }) => next.payload.holds(value));
    return isReplaced ? payload : [];
  });
  // A secret cannot be read, so one that is no single variable may contain any that the service uses.
  const mayContainAny = rotated.some(({ holds }) => !stored.some(({ value }) => holds(value)));
  const isReplaced = ({ name, value }: Variable): boolean => {
    if (rotated.some(({ holds }) => holds(value))) return true;
    const isUsed = record.has(`set:${name}`);
    const [was, is] = [oldEnv?.get(name), newEnv.get(name)].map((text) => text && unescaped(text));
    if (is !== undefined && is !== was && is !== value) {
      const isOfEnvFile = record.has('env_file') && !record.has(`own:${name}`);
      if (!isRollback || isUsed || isOfEnvFile || was === value) return true;
    }
    return isUsed && !now.has(value) && (old.has(value) || mayContainAny);
  };
  return stored.filter(isReplaced).map(({ name }) => name);
}

export async function storedValueDangers(
  cluster: Cluster,
  draft: Draft,
  payloadOf: PayloadFinder,
): Promise<readonly Finding[]> {
  const { desired, current, change } = draft;
  if (desired.usesStoredVariables === true || change.specs.length === 0) return [];
  const { value: stack } = desired.owner;
  const { variables = [] } = (await ifOffered(cluster.variables.GetVariables({ stack }))) ?? {};
  if (variables.length === 0) return [];
  const isRollback = change.deploy?.rollback === true;
  const deployed = new Map(draft.owned(current.services).map((each) => [nameOf(each), each.spec]));
  return change.specs.flatMap((after) => {
    const { name } = after.annotations;
    const specs = { after, before: deployed.get(name), stack: [...deployed.values()] };
    const names = listText(replacedIn(specs, variables, payloadOf, isRollback));
    if (names === '') return [];
    if (isRollback) {
      const text = `service ${name} gets back an earlier value of the stored ${names}, which may no longer work, and the next deploy uses the stored value again. If you want only the earlier code, revert the later commits and deploy that instead`;
      return warning('earlier-value', name, '', text);
    }
    const text = `service ${name} does not get the stored value of ${names}, because the files lack "x-skein: { variables: cluster }". Add that, or delete the stored variables with "skein env rm"`;
    return warning('variables-unused', name, '', text);
  });
}
