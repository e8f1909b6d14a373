/**
 * Sets the problems of previews apart (PRV21). They have their own fields in the list, so alerts, heartbeats, metrics,
 * `doctor` and exit codes ignore them without knowing about previews.
 */
import { ofStack } from '../../../shared/stack/labels.ts';
import type { Problem, ProblemList } from '../../../shared/wire/gen/problems.ts';
import type { View } from '../../cluster/store/view.ts';
import { isPreview } from '../../workloads/previews/stored.ts';
import { isVolumeOfPreview, volumeRecords } from '../../workloads/volumes/stored.ts';

export type Listed = Omit<ProblemList, 'stale' | 'warnings'>;

function belongsToPreview(view: View, { kind, objectId, stack }: Problem): boolean {
  // The problem of a volume without services names no stack.
  const volume = kind === 'volume' ? volumeRecords.get(view, objectId) : undefined;
  return volume === undefined ? isPreview(view, stack) : isVolumeOfPreview(view, volume.value);
}

export class PreviewSorter {
  /** Of the previews' problems in the last list. */
  #keys: ReadonlySet<string> = new Set();

  sort(view: View, { problems, outages }: Pick<Listed, 'problems' | 'outages'>): Listed {
    // A source that polls still reports a problem for a while after its preview has been removed.
    const isLeftOver = ({ key, stack }: Problem): boolean =>
      this.#keys.has(key) && ofStack(stack, [...view.services.all()]).length === 0;
    const previewProblems = problems.filter(
      (each) => belongsToPreview(view, each) || isLeftOver(each),
    );
    this.#keys = new Set(previewProblems.map(({ key }) => key));
    return {
      problems: problems.filter(({ key }) => !this.#keys.has(key)),
      outages: outages.filter(({ stack }) => !isPreview(view, stack)),
      previewProblems,
      previewOutages: outages.filter(({ stack }) => isPreview(view, stack)),
    };
  }
}
