/** What nodes have reported about the data of services, as a client learns it. */
import type { Reports } from '../model/services/databases.ts';
import type { ServiceData } from '../wire/gen/mounts.ts';

export function reportsIn(listed: readonly ServiceData[] = []): Reports {
  const byName = new Map(listed.map((each) => [each.service, each]));
  return ({ annotations }) => {
    const { anonymousVolumes = [], changedFiles = [] } = byName.get(annotations.name) ?? {};
    const written = anonymousVolumes.filter(({ isKept, isUnwritten }) => isKept && !isUnwritten);
    return { imageVolumes: written.map(({ target }) => target), portablePaths: [], changedFiles };
  };
}
