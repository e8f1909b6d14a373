/** The dangers of a deploy that only a client with the files can see. The leader finds the others (CHG1). */
import { changedDirectories } from '../../../model/data/sent-directories.ts';
import { neverRuns } from '../../../model/services/schedule.ts';
import { canonicalImage } from '../../../spec/image-names.ts';
import { emptied, type Payload, type PayloadFinder } from '../../consequences/emptied.ts';
import { type Finding, warning } from '../../consequences/facts.ts';
import { lostVariables } from '../../consequences/lost-variables.ts';
import { olderBuild } from '../../consequences/older-build.ts';
import { tagMoved } from '../../consequences/tag-moved.ts';
import { reportsIn } from '../../reported-data.ts';
import { type Draft, nameOf, type Stored } from '../draft.ts';
import type { PlannedObjects } from '../resolving.ts';
import { isDeletedIn, recordOf, variablesOf } from '../../variables-label.ts';
import { fileName, holds } from '../versions.ts';

const byName = (all: readonly Stored[]) => new Map(all.map((each) => [nameOf(each), each]));

export function payloadFinder({ current }: Draft, objects: PlannedObjects): PayloadFinder {
  const versions = {
    secret: byName([...current.secrets, ...objects.secrets.values()]),
    config: byName([...current.configs, ...objects.configs.values()]),
  };
  return (kind: 'secret' | 'config', version: string): Payload | undefined => {
    const payload = versions[kind].get(version);
    if (payload === undefined) return undefined;
    const data = kind === 'config' && 'data' in payload.spec ? payload.spec.data : undefined;
    return {
      name: fileName(payload),
      holds: (text) => holds(payload.spec.annotations.labels, Buffer.from(text)),
      get text() {
        return data instanceof Uint8Array ? Buffer.from(data).toString() : undefined;
      },
    };
  };
}

export function* fileDangers(draft: Draft, objects: PlannedObjects): Iterable<Finding> {
  const { desired, current, change } = draft;
  const { services, builtImages = [], unsetValues = [], selection } = desired;
  const stored = new Map(current.services.map((service) => [nameOf(service), service.spec]));
  const changed = new Map(change.specs.map((spec) => [spec.annotations.name, spec]));
  const builtTags = new Set(builtImages.map(canonicalImage));
  const reports = reportsIn(current.serviceData);
  const payloadOf = payloadFinder(draft, objects);
  const unsetOf = Map.groupBy(unsetValues, ({ kind, object }) =>
    kind === 'secret' || kind === 'config' ? '' : object,
  );
  const directories = change.specs.flatMap((spec) =>
    changedDirectories(stored.get(spec.annotations.name), spec),
  );
  for (const danger of desired.sentFileDangers ?? [])
    if (danger.data === '' || directories.some(({ source }) => source === danger.data))
      yield danger;
  yield* desired.imageDangers ?? [];
  const variables = variablesOf(desired);
  const ofStack = recordOf(draft.owned(current.services).map(({ spec }) => spec));
  for (const spec of services) {
    const { name } = spec.annotations;
    const [before, after] = [stored.get(name), changed.get(name)];
    const unset = [name, ''].flatMap((key) => unsetOf.get(key) ?? []);
    const isDeleted = isDeletedIn(before ? recordOf([before]) : ofStack, desired.sharedSources);
    const reported =
      before && after ? yield* emptied(before, after, unset, { payloadOf, isDeleted }) : [];
    const specs = { before, after: after ?? before ?? spec, desired: spec };
    yield* lostVariables({
      ...specs,
      variables: variables.get(name),
      ofStack,
      payloadOf,
      reported,
      isDeleted,
      usesStored: desired.usesStoredVariables === true,
    });
    if (after && neverRuns(after) && !(before && neverRuns(before))) {
      const text = `service ${name} has a schedule and 0 replicas, so it never runs. Remove "replicas": a scheduled job has tasks only during its runs`;
      yield warning('never-runs', name, '', text);
    }
    if (before === undefined) continue;
    yield* olderBuild(before, spec, desired.aheadOfCheckout?.includes(name) === true);
    if (after === undefined) continue;
    // Naming a service asks for its newest image.
    if (selection?.named.includes(name) !== true)
      yield* tagMoved(before, after, builtTags, reports);
  }
}
