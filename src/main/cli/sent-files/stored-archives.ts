/** Asks the leader about the archives that a stack has, and about those that a deploy would send (SENT9). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { ifOffered } from '../../../shared/client/consequences/check.ts';
import { type Outline, packArchive, unpackArchive } from '../../../shared/host/file-archive.ts';
import type { DeployedArchive, SentPreview } from '../../../shared/wire/gen/consequences.ts';
import type { BindSource } from './bind-sources.ts';

export type StoredArchive = Omit<DeployedArchive, 'outline'> & { readonly outline: Outline };

const UNCHECKED: SentPreview = {
  changes: [],
  failures: ['the managers need this version of Skein'],
};

export class StoredArchives {
  /** False if the leader is a Docker Engine. */
  readonly areKnown: boolean;
  readonly #leader: Cluster['consequences'];
  readonly #archives: readonly StoredArchive[];

  private constructor(
    leader: Cluster['consequences'],
    archives: readonly DeployedArchive[] | undefined,
  ) {
    this.areKnown = archives !== undefined;
    this.#leader = leader;
    this.#archives = (archives ?? []).map((each) => ({
      ...each,
      outline: unpackArchive(each.outline),
    }));
  }

  static async read({ consequences }: Cluster, stack: string): Promise<StoredArchives> {
    const listed = await ifOffered(consequences.ListSentArchives({ stack }));
    return new StoredArchives(consequences, listed?.archives);
  }

  /** Several after a deploy that has not reached all services. */
  of({ name }: Pick<BindSource, 'name'>): readonly StoredArchive[] {
    return this.#archives.filter(({ source }) => source === name);
  }

  async preview(
    volume: string,
    outline: Outline,
    ignoredPaths: readonly string[],
  ): Promise<SentPreview> {
    const asked = this.#leader.GetSentPreview({
      volume,
      outline: packArchive(outline),
      ignoredPaths,
    });
    return (await ifOffered(asked)) ?? UNCHECKED;
  }
}
