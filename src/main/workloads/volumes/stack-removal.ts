/** The leader's part of `stack rm --volumes`. A record stays until its data is gone, so the call can be repeated (VAPI74). */
import { nodeNames } from '../../../shared/client/diagnosis/diagnosis.ts';
import { hasMountAbility } from '../../../shared/model/data/mount-labels.ts';
import { ANONYMOUS } from '../../../shared/model/data/node-data.ts';
import { isDirectoryVolume } from '../../../shared/model/data/sent-archives.ts';
import { operationTitle } from '../../../shared/model/data/volume-moves.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { durationMs } from '../../../shared/model/time.ts';
import { failedPrecondition, required } from '../../../shared/rpc/refusals.ts';
import { ofStack, stackOf } from '../../../shared/stack/labels.ts';
import { SentChanges } from '../../../shared/wire/gen/consequences.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import {
  type RemoveStackDataRequest,
  RemoveStackDataResponse,
} from '../../../shared/wire/gen/volumes.ts';
import type { VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { realClock } from '../../cluster/rpc/cluster.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import { removeUnused, unusedImagesOf } from '../images/retention.ts';
import { backupStates } from './backup-state.ts';
import { deleteOn, type DeletionContext, removeRecord } from './deletion.ts';
import { isUp } from './moves/wishes.ts';
import { forgetFormerFilesOf } from './node-data/former-files.ts';
import { anonymousMounts } from './node-data/kept-volumes.ts';
import { bindRecords } from './node-data/stored.ts';
import { emptyArchiveFor, showsOnlySentFiles } from './only-sent-files.ts';
import { isBusy } from './operations.ts';
import { volumeNamesOf, whyKept } from './stack-data.ts';
import { dropPolicy, dropUnusedStackPolicy } from './stack-policies.ts';
import { placeOf, volumeDiscards, volumeRecords } from './stored.ts';

/** For tasks to stop, after their grace period, and for nodes to delete copies. */
const WAIT_MS = 60_000;
const POLL_MS = 200;

const keptNote = (name: string, cause: string): string => `volume ${name} stays: ${cause}`;

export async function removeStackData(
  context: DeletionContext,
  request: RemoveStackDataRequest,
  signal: AbortSignal,
): Promise<RemoveStackDataResponse> {
  const stack = required(request.stack, 'the stack name');
  if (!request.dryRun) return await new StackRemoval(context, stack, signal).run(request.volumes);
  return context.store.view((view) => {
    const volumes: string[] = [];
    const notes: string[] = [];
    for (const name of [...volumeNamesOf(view, context.nodes, stack)].toSorted()) {
      const cause = whyKept(view, context.nodes, stack, name);
      if (cause !== undefined) notes.push(keptNote(name, cause));
      else if (!isDirectoryVolume(stack, name)) volumes.push(name);
    }
    const mounts = anonymousMounts(view);
    const mounted = volumes.flatMap((name) => mounts.get(name) ?? []);
    return { volumes, anonymousMounts: mounted, notes, left: [] };
  });
}

class StackRemoval {
  readonly #context: DeletionContext;
  readonly #stack: string;
  readonly #signal: AbortSignal;
  readonly #notes: string[] = [];
  readonly #left: string[] = [];

  constructor(context: DeletionContext, stack: string, signal: AbortSignal) {
    this.#context = context;
    this.#stack = stack;
    this.#signal = signal;
  }

  async run(confirmed: readonly string[]): Promise<RemoveStackDataResponse> {
    const { store, nodes } = this.#context;
    const stack = this.#stack;
    if (store.head((view) => ofStack(stack, [...view.services.all()])).length > 0)
      throw failedPrecondition(`cannot remove the volumes of stack ${stack}: it has services`);
    await this.#awaitTasks();
    const names = store.head((view) => volumeNamesOf(view, nodes, stack)).union(new Set(confirmed));
    for (const name of [...names].toSorted()) {
      this.#signal.throwIfAborted();
      const isMeant =
        confirmed.includes(name) || ANONYMOUS.test(name) || isDirectoryVolume(stack, name);
      const cause = store.head((view) => whyKept(view, nodes, stack, name));
      if (cause === undefined && isMeant) await this.#removeVolume(name);
      else this.#notes.push(keptNote(name, cause ?? 'it was not in the confirmed list'));
    }
    await this.#removeImages();
    await this.#removeRecords();
    await this.#awaitCopies();
    const unreported = store
      .view((view) => [...view.nodes.all()])
      .filter((node) => !nodes.hasReported(node.id));
    const engines = unreported.filter(isEngineNode);
    if (engines.length > 0)
      this.#notes.push(
        `cannot check ${nodeNames(engines)} for volumes of which each node has its own`,
      );
    const down = unreported.filter((node) => !isEngineNode(node) && !isUp(node));
    if (this.#left.length === 0)
      for (const node of down)
        this.#left.push(`any volumes on node ${placeOf(node).hostname}: the node is down`);
    return RemoveStackDataResponse.create({ notes: this.#notes, left: this.#left });
  }

  /** Resolves with false after the timeout. */
  async #until(isDone: (view: View) => boolean, timeoutMs: number): Promise<boolean> {
    const { store, sleep = realClock.sleep } = this.#context;
    for (let waitedMs = 0; !store.view(isDone); waitedMs += POLL_MS) {
      if (waitedMs >= timeoutMs) return false;
      await sleep(POLL_MS, this.#signal);
    }
    return true;
  }

  /** A task that is stopping still uses its volumes and its image. */
  async #awaitTasks(): Promise<void> {
    const stopping = (view: View) =>
      [...view.tasks.all()]
        .filter(({ state, nodeId }) => state <= TaskState.RUNNING && isUp(view.nodes.get(nodeId)))
        .map((row) => row.shared())
        .filter(
          ({ serviceAnnotations: annotations }) =>
            stackOf({ spec: { annotations } }) === this.#stack,
        );
    const graceMs = this.#context.store
      .view(stopping)
      .map(({ spec: { runtime } }) =>
        runtime?.case === 'container' ? durationMs(runtime.value.stopGracePeriod) : 0,
      )
      .reduce((a, b) => Math.max(a, b), 0);
    if (await this.#until((view) => stopping(view).length === 0, graceMs + WAIT_MS)) return;
    throw failedPrecondition(
      `cannot remove the volumes of stack ${this.#stack}: its tasks have not stopped yet. Run the command again`,
    );
  }

  /** The record ID that each node's volume is deleted with. The homes come last, so that a record that stays is true. */
  #placesOf(name: string, records: readonly Stored<VolumeRecord>[]): ReadonlyMap<string, string> {
    const reported = [...this.#context.nodes.named(name)].flatMap(([nodeId, { stack, recordId }]) =>
      stack === this.#stack || records.some(({ id }) => id === recordId)
        ? [[nodeId, recordId] as const]
        : [],
    );
    const former = records.flatMap(({ id, value }) =>
      value.setAside.flatMap(({ pending, place }) =>
        pending && place ? [[place.nodeId, id] as const] : [],
      ),
    );
    const homes = new Map(
      records.flatMap(({ id, value }) => (value.home ? [[value.home.nodeId, id] as const] : [])),
    );
    return new Map([
      ...[...former, ...reported].filter(([nodeId]) => !homes.has(nodeId)),
      ...homes,
    ]);
  }

  /** Under Compose, a sent directory is the user's, and "down --volumes" keeps it. Undefined for any other volume. */
  async #directoryChanges(node: Node, name: string): Promise<SentChanges | string | undefined> {
    const { nodes } = this.#context;
    if (!isDirectoryVolume(this.#stack, name) || nodes.lacks(node.id, name)) return undefined;
    return hasMountAbility(node, 'previews')
      ? await nodes.preview(node.id, emptyArchiveFor(name))
      : SentChanges.create();
  }

  async #removeVolume(name: string): Promise<void> {
    const { store } = this.#context;
    const records = store.head((view) => volumeRecords.find(view, name));
    const operation = records.find(({ value }) => store.head((view) => isBusy(view, value)))?.value
      .operation;
    if (operation !== undefined)
      return void this.#left.push(`volume ${name}: it is ${operationTitle(operation)}`);
    for (const [nodeId, recordId] of this.#placesOf(name, records)) {
      const node = store.view((view) => view.nodes.get(nodeId));
      if (node === undefined) {
        this.#notes.push(
          `data of volume ${name} stays on a host that was removed from the cluster`,
        );
        continue;
      }
      const where = `volume ${name} on node ${placeOf(node).hostname}`;
      const changes = await this.#directoryChanges(node, name);
      if (typeof changes === 'object' && !showsOnlySentFiles(changes))
        return void this.#notes.push(
          `${where} stays: it is a bind-mounted directory, and may have more than the files that were sent. Delete it with "skein volume rm ${name}"`,
        );
      const cause =
        typeof changes === 'string'
          ? changes
          : (await deleteOn(this.#context, nodeId, name, recordId)).keptBecause;
      if (cause !== '') return void this.#left.push(`${where}: ${cause}`);
    }
    for (const { id } of records) await removeRecord(this.#context, id);
    await store.update((tx) => {
      dropPolicy(tx, name);
      // The others are how the backups of a removed volume are found.
      for (const { id, value } of backupStates.find(tx, name))
        if (value.targetIds.length === 0 && value.drill === undefined) backupStates.remove(tx, id);
    });
  }

  async #removeImages(): Promise<void> {
    const { store } = this.#context;
    const unused = store.view((view) => unusedImagesOf(view, this.#stack));
    await removeUnused(
      store,
      unused.filter(({ isBuilt }) => isBuilt),
    );
    for (const name of new Set(unused.flatMap((image) => (image.isBuilt ? [] : image.name))))
      this.#notes.push(
        `images named ${name} stay: they were pushed, or stored by an older version. "skein image prune --all" deletes every unused image`,
      );
  }

  async #removeRecords(): Promise<void> {
    const stack = this.#stack;
    const files = await this.#context.store.update((tx) => {
      for (const { id, value } of bindRecords.all(tx))
        if (value.stack === stack && tx.services.byName(value.service) === undefined)
          bindRecords.remove(tx, id);
      dropUnusedStackPolicy(tx, stack);
      return forgetFormerFilesOf(tx, stack);
    });
    this.#notes.push(
      ...files.map((file) => `a bind-mounted file that a container has written to stays: ${file}`),
    );
  }

  /** The orders stay stored, and a node that is down carries them out when it is back. */
  async #awaitCopies(): Promise<void> {
    const copies = (view: View) =>
      volumeDiscards.all(view).flatMap(({ value }) => {
        const node = value.stack === this.#stack ? view.nodes.get(value.nodeId) : undefined;
        return node === undefined ? [] : { name: value.name, node };
      });
    await this.#until((view) => copies(view).every(({ node }) => !isUp(node)), WAIT_MS);
    for (const { name, node } of this.#context.store.view(copies)) {
      const where = `a copy of volume ${name} on node ${placeOf(node).hostname}`;
      this.#left.push(`${where}: the node ${isUp(node) ? 'has not deleted it yet' : 'is down'}`);
    }
  }
}
