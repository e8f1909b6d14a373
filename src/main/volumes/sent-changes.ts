/** The leader's part in the plan of a sent directory: what is deployed, and what an archive would change (SENT9). */
import type { Finding } from '../../shared/client/consequences/facts.ts';
import { sentFileDangers, sentFileDetails } from '../../shared/client/consequences/sent-files.ts';
import { SENT_LABEL } from '../../shared/client/deploy/versions.ts';
import { EMPTY_DIRECTORY, packArchive, readOutline } from '../../shared/host/file-archive.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { hasMountAbility } from '../../shared/model/mount-labels.ts';
import { hasRuntime } from '../../shared/model/node-fit.ts';
import { ARCHIVE_LIMITS, archivesOf } from '../../shared/model/sent-archives.ts';
import { changedDirectories } from '../../shared/model/sent-directories.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { ofStack, stackOf } from '../../shared/stack/labels.ts';
import {
  type DeployedArchive,
  type PlannedArchive,
  type PlannedChange,
  type SentChanges,
  type SentPreview,
} from '../../shared/wire/gen/consequences.ts';
import type { ServiceSpec } from '../../shared/wire/gen/specs.ts';
import type { SecretReference } from '../../shared/wire/gen/types.ts';
import type { Store } from '../store/transaction.ts';
import type { View } from '../store/view.ts';
import type { VolumeInventory } from './inventory.ts';
import { volumeRecords } from './stored.ts';

type Transition = { readonly before: ServiceSpec | undefined; readonly after: ServiceSpec };

/** A deploy's archives are not stored yet, so its client asks about those. */
const rollbacksIn = (view: View, { specs, actions, deploy }: PlannedChange): Transition[] => [
  ...(deploy?.rollback === true ? specs : []).map((after) => ({
    before: view.services.byName(after.annotations.name)?.spec,
    after,
  })),
  ...actions.flatMap(({ service, verb }) => {
    const { spec, previousSpec } =
      view.services.get(service) ?? view.services.byName(service) ?? {};
    return verb === 'rollback' && previousSpec ? { before: spec, after: previousSpec } : [];
  }),
];

export class SentArchives {
  readonly #store: Pick<Store, 'view'>;
  readonly #nodes: VolumeInventory;
  /** One archive is read at a time, which bounds the memory. */
  #reading: Promise<unknown> = Promise.resolve();

  constructor(store: Pick<Store, 'view'>, nodes: VolumeInventory) {
    this.#store = store;
    this.#nodes = nodes;
  }

  /** The different archives of a stack's services. */
  async list(stack: string): Promise<DeployedArchive[]> {
    const all = this.#store
      .view((view) => ofStack(stack, [...view.services.all()]))
      .map(({ spec }) => spec.task.runtime)
      .flatMap((runtime) =>
        runtime?.case === 'container' ? [...archivesOf(runtime.value).values()] : [],
      );
    const different = new Map(
      all.map((parts) => [parts.map(({ secretId }) => secretId).join(), parts]),
    );
    const archives = await Promise.all(different.values().map((parts) => this.#read(stack, parts)));
    return archives.filter((archive) => archive !== undefined);
  }

  /** Asks the volume's node, or each node that has one if it is not tracked. */
  async preview(planned: PlannedArchive): Promise<SentPreview> {
    const nodes = this.#store.view((view) => {
      const homes = volumeRecords
        .find(view, planned.volume)
        .flatMap(({ value }) => value.home ?? []);
      const places = homes.length > 0 ? homes : this.#nodes.holders(planned.volume);
      return places
        .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
        .filter(({ description }) => !hasRuntime(description?.engine?.plugins, 'simulated'));
    });
    const [changes, failures]: [SentChanges[], string[]] = [[], []];
    await Promise.all(
      nodes.map(async (node) => {
        const asked = hasMountAbility(node, 'previews')
          ? this.#nodes.preview?.(node.id, planned)
          : undefined;
        const answer = (await asked) ?? 'the node needs this version of Skein, running as root';
        if (typeof answer !== 'string') changes.push(answer);
        else failures.push(`on ${node.description?.hostname ?? node.id}, ${answer}`);
      }),
    );
    return { changes, failures };
  }

  /** What the rollbacks in a change would do to the files in sent directories. */
  async rollbackFindings(change: PlannedChange): Promise<Finding[]> {
    const findings = new Map<string, readonly Finding[]>();
    for (const { before, after } of this.#store.view((view) => rollbacksIn(view, change))) {
      const [service, stack = ''] = [after.annotations.name, stackOf({ spec: after })];
      if (change.stack !== '' && stack !== change.stack) continue;
      for (const { source: volume, parts } of changedDirectories(before, after)) {
        if (findings.has(volume) || !volume.startsWith(`${stack}_dir-`)) continue;
        const archive =
          parts.length > 0
            ? await this.#read(stack, parts)
            : { source: `volume ${volume}`, outline: packArchive([EMPTY_DIRECTORY]) };
        if (archive === undefined) continue;
        const preview = await this.preview({ volume, outline: archive.outline, ignoredPaths: [] });
        const note = {
          code: 'bind-source',
          severity: 'note',
          service,
          data: volume,
          dangerous: false,
        } as const;
        findings.set(volume, [
          ...sentFileDangers({ service, volume, name: archive.source }, preview),
          ...sentFileDetails(preview.changes).map((text) => ({
            ...note,
            text: `in ${archive.source}, the rollback will ${text}`,
          })),
        ]);
      }
    }
    return [...findings.values()].flat();
  }

  /** Undefined unless the parts are secrets of this stack. */
  async #read(
    stack: string,
    parts: readonly SecretReference[],
  ): Promise<DeployedArchive | undefined> {
    const stored = this.#store.view((view) =>
      parts.flatMap(({ secretId }) => view.secrets.get(secretId) ?? []),
    );
    const specs = ofStack(stack, stored).map(({ spec }) => spec);
    const source = specs[0]?.annotations.labels[SENT_LABEL];
    const bytes = specs.reduce((sum, { data }) => sum + data.length, 0);
    if (
      source === undefined ||
      specs.length < parts.length ||
      bytes > ARCHIVE_LIMITS.compressedBytes
    )
      return undefined;
    const outline = this.#reading.then(() =>
      readOutline(Buffer.concat(specs.map(({ data }) => data))),
    );
    this.#reading = Promise.allSettled([outline]);
    const secretNames = specs.map(({ annotations }) => annotations.name);
    try {
      return { source, secretNames, bytes, outline: packArchive(await outline) };
    } catch (error) {
      throw new RpcError(
        Code.FAILED_PRECONDITION,
        `cannot read the stored files of ${source}: ${whyOf(error)}`,
      );
    }
  }
}
