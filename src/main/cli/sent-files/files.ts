/** Decides what becomes of a stack's relative bind mounts, whose sources the nodes do not have (REM4 to REM8, REM12 to REM14). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { pathsIn, sentFileDetails } from '../../../shared/client/consequences/sent-files.ts';
import {
  limitsOfCaller,
  notComparedWarning,
} from '../../../shared/client/deploy/plan/hidden-values.ts';
import type { Change, DesiredStack } from '../../../shared/client/deploy/steps.ts';
import { ARCHIVES_CONSTRAINT, isPart } from '../../../shared/model/data/sent-archives.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';
import { containerOf, withContainer, withPlacement } from '../../../shared/spec/edit.ts';
import type { DesiredPayload } from '../../../shared/stack/cluster-file.ts';
import type { MountOptions } from '../../../shared/stack/compose/mount-options.ts';
import { looksLikeFile } from '../../../shared/model/data/host-paths.ts';
import type { LocalProject, RelativeBinds } from '../../../shared/stack/outside.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { type Mount, MountType } from '../../../shared/wire/gen/types.ts';
import { CommandError } from '../command-error.ts';
import type { Predecessor } from '../move-in/mover.ts';
import { namesText } from '../present/plan.ts';
import { unfetchedFiles } from '../unfetched-files.ts';
import { groupWarnings, privacyNotes } from './access-notes.ts';
import { type BindSource, bindSources, isWithin, isWriter, placeOf } from './bind-sources.ts';
import { withDirectoryCopies } from './directory-copies.ts';
import { directoryVolume } from './directory-volumes.ts';
import { GitIgnores } from './git-ignores.ts';
import { hiddenFileDangers, newCoverDangers } from './hidden-files.ts';
import { incompleteCheckout } from './incomplete-checkout.ts';
import {
  archiveReplacement,
  LocalArchives,
  LocalData,
  type SentArchive,
  sendText,
} from './local-archives.ts';
import {
  isPlaceholder,
  kindOf,
  type LocalEntry,
  LocalFiles,
  MissingSource,
  type SourceKind,
  NeedsArchive,
  Unsendable,
} from './local-files.ts';
import { withNestedMounts } from './nested-sources.ts';
import { compareReadOnly } from './read-only-originals.ts';
import {
  isCovered,
  isLeftOut,
  payloadsOf,
  privateFileOptions,
  type Replacement,
  replacementOf,
} from './sent-files.ts';
import { holdsState, SingleFile, waysForDatabase } from './single-files.ts';
import { SmallDirectory } from './small-directories.ts';
import { StoredBinds } from './stored-binds.ts';
import { rotationWarnings, withheldDetails, withheldIn } from './withheld-keys.ts';
import { OWNER_LABEL } from '../../../shared/model/data/mount-labels.ts';

export type PlannedBinds<T> = {
  /** With volumes and secrets in the place of the bind mounts. */
  readonly stack: T;
  readonly warnings: readonly string[];
  /** Adds a change for each source to those of the plan, in the place of its secrets. */
  readonly describe: (changes: readonly Change[]) => readonly Change[];
};

type Written = DesiredStack & {
  readonly relativeBinds: RelativeBinds;
  readonly project: LocalProject;
};

/**
 * On a manager's own host a relative path is a path of that host, unless it has become a volume before.
 *
 * @throws CommandError with every source that can be neither sent nor replaced by a volume
 */
export async function planBinds<T extends Written>(
  cluster: Cluster,
  written: T,
  isRemote: boolean,
  old?: Predecessor,
): Promise<PlannedBinds<T>> {
  const named = bindSources(written.services, written.relativeBinds);
  if (named.length === 0) return { stack: written, warnings: [], describe: (changes) => changes };
  const stored = await StoredBinds.read(cluster, written.owner.value, named, old);
  const isReplaced = (source: BindSource): boolean => isRemote || stored.hasVolume(source);
  const { services, relativeBinds } = withNestedMounts(written, named.filter(isReplaced), stored);
  // The services that a limited deploy leaves for later share these sources, and must stay with them.
  const { selection } = written;
  const pending = selection?.pending ?? [];
  const sources = bindSources([...services, ...pending], relativeBinds).filter(({ uses }) =>
    uses.some(({ spec }) => !pending.includes(spec)),
  );
  const binds = new Binds(stored, written.project);
  for (const source of sources.filter(isReplaced)) await binds.decide(source, sources, isRemote);
  if (binds.refusals.length > 0) throw new CommandError(binds.refusals);
  if (
    binds.payloads.size > 0 &&
    !stored.archives.areKnown &&
    (await limitsOfCaller(cluster)).onlyReads
  ) {
    const names = sources.filter(isReplaced).map(({ name }) => name);
    const text = notComparedWarning('the contents of these sent files', names);
    binds.warnings.push(`${text}. The plan may list them as changed or unchanged`);
  }
  binds.checkNesting(sources);
  await binds.checkCovers(sources);
  const replaced = { ...written, services: services.map((spec) => binds.replaceIn(spec)) };
  const { settings, coverage } = written.stackPolicy ?? {};
  const inheritsCopies = settings?.copies !== undefined || coverage?.expendable === true;
  return {
    stack: {
      ...replaced,
      ...(selection && {
        selection: { ...selection, pending: pending.map((spec) => binds.replaceIn(spec)) },
      }),
      volumeProtections: withDirectoryCopies(replaced, inheritsCopies ? [] : binds.volumeNames),
      // A mode in the files wins.
      volumes: [
        ...written.volumes,
        ...binds.shared.filter(({ name }) => written.volumes.every((each) => each.name !== name)),
      ],
      secrets: [...written.secrets, ...binds.payloads.values()],
      mountOptions: [...(written.mountOptions ?? []), ...binds.mountOptions],
      sentFileDangers: binds.dangers,
    },
    warnings: binds.warnings,
    describe: (changes) => binds.describe(changes),
  };
}

/** Compose would create a directory, but a read-only source with an extension was meant to be a file. */
const EXTENSION = /\.(?!d$)[a-z]+$/i;

function waysOut(source: BindSource, error: Unsendable): readonly string[] {
  if (error instanceof LocalData) return waysForDatabase(source);
  return [
    error instanceof MissingSource
      ? '  Create it. For data, use a named volume; for a file on the nodes, use its absolute path'
      : '  Mount only the files that the service needs, copy them into the image with "build", or use a named volume',
  ];
}

type Decision = { readonly change: Change; readonly secrets: readonly string[] };

class Binds {
  readonly refusals: string[] = [];
  readonly warnings: string[] = [];
  readonly dangers: Finding[] = [];
  /** By name. A file can be mounted by itself and with its directory. */
  readonly payloads = new Map<string, DesiredPayload>();
  /** New volumes whose replicas must stay on one node, to share them as they would share the directory. */
  readonly shared: DesiredStack['volumes'][number][] = [];
  readonly mountOptions: MountOptions[] = [];
  readonly #stack: string;
  readonly #stored: StoredBinds;
  readonly #project: LocalProject;
  readonly #archives: LocalArchives;
  readonly #files = new LocalFiles();
  readonly #replacements = new Map<Mount, Replacement>();
  readonly #decisions: Decision[] = [];
  readonly #asVolume = new Set<BindSource>();
  readonly #singles = new Set<BindSource>();

  constructor(stored: StoredBinds, project: LocalProject) {
    this.#project = project;
    this.#stack = stored.stack;
    this.#stored = stored;
    this.#archives = new LocalArchives(stored);
  }

  get volumeNames(): readonly string[] {
    return Array.from(this.#asVolume, (source) => this.#stored.volumeOf(source));
  }

  async decide(source: BindSource, all: readonly BindSource[], isRemote: boolean): Promise<void> {
    let single: SingleFile | undefined;
    try {
      const kind = kindOf(source.path, source.name);
      if (kind !== 'content') single = await SingleFile.of(source, kind === 'file', this.#stored);
      if (single !== undefined) this.#singles.add(source);
      if (single === undefined) await this.#decideDirectory(source, kind);
      else if (isRemote && this.#keepsData(source)) {
        this.#send(source, 'file', single);
        await this.#compareReadOnly(source);
        this.dangers.push(
          ...single.dangers,
          ...(await hiddenFileDangers(source, all, this.#stored)),
        );
      }
      const { uses } = source;
      const isUnused = (path: string): boolean => isPlaceholder(path) || isLeftOut(source, path);
      this.dangers.push(...(await unfetchedFiles(source, uses[0]?.service ?? '', isUnused)));
    } catch (error) {
      if (!(error instanceof Unsendable)) throw error;
      this.refusals.push(
        `cannot send ${source.name} to the cluster: ${error.message}`,
        ...waysOut(source, error),
      );
    }
  }

  async #decideDirectory(source: BindSource, kind: SourceKind): Promise<void> {
    const { name, uses } = source;
    const exists = this.#stored.hasVolume(source);
    const isWritten = uses.some(isWriter);
    const isExpected =
      uses.some((use) => this.#stored.sentCount(use) > 0) ||
      looksLikeFile(name) ||
      (!isWritten && EXTENSION.test(name));
    if (kind === 'missing' && !exists && isExpected) throw new MissingSource();
    const { paths, refusal } = await withheldIn(source, this.#project, this.#stored);
    this.refusals.push(...refusal);
    const sent = { ...source, withheld: paths };
    await this.#compareReadOnly(sent);
    if (!exists && !isWritten) {
      await this.#sendDirectory(sent, kind);
      this.warnings.push(...rotationWarnings(sent, this.#stored));
    } else if (this.#keepsData(source)) {
      await this.#useVolume(sent, kind);
      this.#asVolume.add(source);
    }
  }

  async #compareReadOnly(source: BindSource): Promise<void> {
    const { refusals, dangers } = await compareReadOnly(source, this.#stored.readersOf(source));
    this.refusals.push(...refusals);
    this.dangers.push(...dangers);
  }

  /** Refuses the source if a service has been writing to other storage at its target. Returns whether none has. */
  #keepsData(source: BindSource): boolean {
    const { name, uses } = source;
    const own = this.#stored.volumeOf(source);
    const refusals = uses.filter(isWriter).flatMap((use) => {
      const old = this.#stored.mountAt(use);
      if (old === undefined || old.readonly || old.source === '' || old.source === own) return [];
      const isBind = old.type === MountType.BIND;
      return [
        `cannot mount ${name} at ${placeOf(use)}: the service keeps that data in ` +
          `${isBind ? `${old.source} on its node` : `volume ${old.source}`}, which would be left behind`,
        `  To keep the data, mount ${isBind ? 'that absolute path' : 'that volume by its name'}. To start empty, ` +
          'use a new named volume. To send files from this machine, add ":ro"',
      ];
    });
    this.refusals.push(...refusals);
    return refusals.length === 0;
  }

  async #useVolume(source: BindSource, kind: SourceKind): Promise<void> {
    const volume = await directoryVolume(source, kind, this.#stored, this.#archives);
    if (volume.archive !== undefined) this.#requireNodes(source);
    const payloads = volume.archive?.payloads ?? [];
    for (const payload of payloads) this.payloads.set(payload.name, payload);
    for (const [mount, replacement] of volume.replacements)
      this.#replacements.set(mount, replacement);
    this.warnings.push(...volume.warnings);
    this.dangers.push(...volume.dangers);
    this.shared.push(...volume.modes);
    this.#decisions.push({ change: volume.change, secrets: payloads.map(({ name }) => name) });
  }

  /** For a source that is sent as an archive. */
  #requireNodes({ name, uses }: BindSource): void {
    const needs =
      'a node with this version of Skein, which runs as root on the host of its Docker Engine';
    for (const spec of new Set(uses.map((use) => use.spec))) {
      const service = spec.annotations.name;
      const skipped = this.#stored.skippedNodes(spec);
      if (!this.#stored.canUnpack(spec)) {
        this.refusals.push(
          `cannot send ${name} to service ${service}: a large or writable source, or one with links, needs ${needs}`,
          '  Upgrade a node that the service can run on, or mount a few small files with ":ro"',
        );
      } else if (skipped.length > 0) {
        this.warnings.push(
          `service ${service} does not run on ${skipped.join(', ')}, because ${name} needs ${needs}`,
        );
      }
    }
  }

  /** A source that fits is sent as a secret for each file, which every kind of node can mount. */
  #read(
    source: BindSource,
    kind: SourceKind,
  ): { readonly entries: readonly LocalEntry[]; readonly archive?: SentArchive } {
    if (kind === 'missing') return { entries: [{ path: '' }] };
    try {
      return { entries: this.#files.read(source, (below) => isLeftOut(source, below)) };
    } catch (error) {
      if (!(error instanceof NeedsArchive)) throw error;
    }
    const archive = this.#archives.pack(source, source.uses.some(isWriter));
    this.#requireNodes(source);
    const files = archive.entries.filter((entry) => entry.kind !== 'directory');
    return { entries: files.map((file) => ({ path: file.path, file })), archive };
  }

  async #sendDirectory(source: BindSource, kind: SourceKind): Promise<void> {
    const deleted = this.#send(source, kind).filter((path) => source.withheld?.has(path) !== true);
    if (deleted.length === 0) return;
    const git = await GitIgnores.of(source);
    if (git !== undefined) this.dangers.push(...(await incompleteCheckout(source, git, deleted)));
  }

  /** Returns the files that the services lose. */
  #send(source: BindSource, kind: SourceKind, single?: SingleFile): readonly string[] {
    const { name, uses } = source;
    const { entries, archive } = single?.held ?? this.#read(source, kind);
    const files = entries.flatMap(({ file }) => file ?? []);
    const small = archive === undefined ? files[0]?.data : undefined;
    const directory =
      (single ?? archive) ? undefined : new SmallDirectory(source, this.#stored.files);
    const payloads = (
      (single?.held ?? archive)?.payloads ?? payloadsOf(this.#stack, source, entries)
    ).map((payload) =>
      small && this.#stored.acceptsFileLabels
        ? ((single ?? directory)?.labelled(payload, small) ?? payload)
        : payload,
    );
    const changes = directory?.changes(payloads) ?? archive?.changes ?? [];
    // A file that is also sent with its directory has one secret, and its own mount decides about that.
    for (const payload of payloads)
      if (single !== undefined || !this.payloads.has(payload.name))
        this.payloads.set(payload.name, payload);
    const counts = uses.map((use) => {
      const replacement = archive
        ? archiveReplacement(this.#stack, source, use, archive)
        : replacementOf(this.#stack, source, use, entries);
      this.#replacements.set(use.mount, replacement);
      const before = this.#stored.sentCount(use);
      const isNew = before === 0 && this.#stored.mountAt(use)?.type !== MountType.TMPFS;
      return {
        isNew,
        differs: sentFileDetails(changes).length > 0 || before !== replacement.secrets.length,
      };
    });
    if (single && small) this.mountOptions.push(...single.options(small));
    else if (archive === undefined) this.mountOptions.push(...privateFileOptions(source, entries));
    // These get the files as plain secrets.
    const plain = uses.filter((use) => !(single && small) || !this.#stored.hasComposeDefaults(use));
    if (single && small && plain.length === 0) this.warnings.push(...single.warnings(small));
    const details = [
      single?.held?.text ??
        (kind === 'missing'
          ? 'use an empty directory: it is missing on this machine'
          : sendText(archive ?? { entries: files, skipped: [] })),
      ...withheldDetails(source),
      ...sentFileDetails(changes),
      ...(single && plain.length === 0 ? single.details : []),
      ...uses.map((use) =>
        isWriter(use) && !plain.includes(use)
          ? `writable at ${placeOf(use)}`
          : `read-only at ${placeOf(use)}${isWriter(use) ? ', although it has no ":ro"' : ''}`,
      ),
    ];
    if (archive !== undefined || !uses.every(this.#stored.hasComposeDefaults))
      details.push(...privacyNotes(name, entries, archive !== undefined && kind !== 'file'));
    if (plain.length > 0 || !payloads.some(({ labels }) => OWNER_LABEL in labels))
      this.warnings.push(...groupWarnings(name, entries));
    if (!single?.held && plain.some(isWriter) && files.some(({ data }) => holdsState(name, data))) {
      this.warnings.push(
        `${name} is sent as a read-only file. If a service must write to it, mount a named volume at its directory`,
      );
    }
    const action = counts.some(({ isNew }) => isNew)
      ? 'created'
      : counts.some(({ differs }) => differs)
        ? 'updated'
        : single?.held
          ? 'kept'
          : 'unchanged';
    const secrets = payloads.map((payload) => payload.name);
    this.#decisions.push({ change: { action, kind: 'mount', name, details }, secrets });
    return pathsIn(changes, 'deleted');
  }

  /** On one host, a mount of a directory also shows what is written to the directories inside it. */
  checkNesting(sources: readonly BindSource[]): void {
    const isNew = (source: BindSource): boolean =>
      !this.#stored.hasVolume(source) &&
      source.uses.every((use) => this.#stored.sentCount(use) === 0 && !this.#stored.mountAt(use));
    const isSeparate = (inner: BindSource, outer: BindSource): boolean =>
      inner !== outer &&
      isWithin(inner.path, outer.path) &&
      [inner, outer].some((each) => this.#asVolume.has(each)) &&
      !outer.uses.every((use) => isCovered(use, inner.path.slice(outer.path.length)));
    for (const outer of sources) {
      const inner = sources.filter((each) => isSeparate(each, outer));
      if (inner.length === 0) continue;
      const text =
        `${namesText(inner.map(({ name }) => name))} and ${outer.name} are separate in the cluster, so a service that mounts one does ` +
        'not see what is written to the other. To share data, mount the same path in both services';
      const isIntroduced = inner.some(
        (each) => !this.#singles.has(each) && (isNew(each) || isNew(outer)),
      );
      if (isIntroduced)
        this.dangers.push(warning('replaced', outer.uses[0]?.service ?? '', '', text));
      else this.warnings.push(text);
    }
  }

  async checkCovers(sources: readonly BindSource[]): Promise<void> {
    const singles = [...this.#singles];
    for (const outer of this.#asVolume)
      this.dangers.push(...(await newCoverDangers(outer, sources, singles, this.#stored)));
  }

  replaceIn(spec: ServiceSpec): ServiceSpec {
    const { mounts, secrets } = containerOf(spec);
    const parts = mounts.map(
      (mount): Replacement => this.#replacements.get(mount) ?? { mounts: [mount], secrets: [] },
    );
    const sent = parts.flatMap((part) => part.secrets);
    const withheld = parts
      .flatMap((part) => part.withheld ?? [])
      .toSorted()
      .join('\n');
    const labels = {
      ...spec.annotations.labels,
      ...(withheld !== '' && { [LABELS.withheld.key]: withheld }),
    };
    const replaced = withContainer(
      { ...spec, annotations: { ...spec.annotations, labels } },
      {
        mounts: parts.flatMap((part) => part.mounts),
        secrets: [...secrets, ...sent],
      },
    );
    if (!sent.some(isPart)) return replaced;
    const constraints = new Set(spec.task.placement?.constraints).add(ARCHIVES_CONSTRAINT);
    return withPlacement(replaced, { constraints: [...constraints] });
  }

  describe(changes: readonly Change[]): readonly Change[] {
    const isSent = ({ kind, name, action }: Change): boolean =>
      kind === 'secret' && action !== 'removed' && this.payloads.has(name);
    const changed = new Set(
      changes.filter((each) => isSent(each) && each.action !== 'unchanged').map(({ name }) => name),
    );
    return [
      ...this.#decisions.map(({ change, secrets }): Change =>
        change.action === 'unchanged' && secrets.some((name) => changed.has(name))
          ? { ...change, action: 'updated' }
          : change,
      ),
      ...changes.filter((each) => !isSent(each)),
    ];
  }
}
