/** The leader's part of `stack rm --volumes`. A record stays until its data is gone, so the call can be repeated (VAPI74). */
import { nodeNames } from '../../../shared/client/diagnosis/diagnosis.ts';
import { hasMountAbility } from '../../../shared/model/data/mount-labels.ts';
import { ANONYMOUS } from '../../../shared/model/data/node-data.ts';
import { operationTitle } from '../../../shared/model/data/volume-moves.ts';
import { directoryVolumeName, FORMER_SUFFIX } from '../../../shared/model/data/volumes.ts';
import { isEngineNode, reportsVolumes } from '../../../shared/model/nodes/engines.ts';
import { isAlive } from '../../../shared/model/states.ts';
import { durationMs } from '../../../shared/model/time.ts';
import { previewOfCall } from '../../../shared/rpc/preview-header.ts';
import { failedPrecondition, required } from '../../../shared/rpc/refusals.ts';
import { ofStack, stackOf } from '../../../shared/stack/labels.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import {
  FilePart,
  type RemoveStackDataRequest,
  RemoveStackDataResponse,
} from '../../../shared/wire/gen/volumes.ts';
import { realClock } from '../../cluster/rpc/cluster.ts';
import type { CallContext } from '../../cluster/rpc/live-calls.ts';
import type { View } from '../../cluster/store/view.ts';
import { removeUnused, unusedImagesOf } from '../images/retention.ts';
import { finishRemoval } from './preview-removal.ts';
import { isPreview } from '../previews/stored.ts';
import { backupStates } from './backup-state.ts';
import { dropDeclarationsOf } from './declarations.ts';
import { deleteOn, type DeletionContext, removeRecord } from './deletion.ts';
import { copyText } from './node-data/file-copies.ts';
import { forgetFormerFilesOf, formerFilesOf } from './node-data/former-files.ts';
import { bindRecords } from './node-data/stored.ts';
import { isBusy } from './operations.ts';
import { volumeNamesOf } from './stack-data.ts';
import { dropPolicy, dropUnusedStackPolicy } from './settings/stack-policies.ts';
import { obstacleTo, placesOf, planStackRemoval } from './stack-removal-plan.ts';
import { placeOf, volumeDiscards, volumeRecords } from './stored.ts';

/** For tasks to stop, after their grace period, and for nodes to delete copies. */
const WAIT_MS = 60_000;
const POLL_MS = 200;

export async function removeStackData(
  context: DeletionContext,
  request: RemoveStackDataRequest,
  call: CallContext,
): Promise<RemoveStackDataResponse> {
  const stack = required(request.stack, 'the stack name');
  // Whatever nodes have under the name of a preview without a record is not that preview's.
  if (previewOfCall(call) === stack && !context.store.head((view) => isPreview(view, stack)))
    return RemoveStackDataResponse.create();
  return request.dryRun
    ? await planStackRemoval(context, stack)
    : await new StackRemoval(context, stack, call.signal).run(request.volumes);
}

class StackRemoval {
  readonly #context: DeletionContext;
  readonly #stack: string;
  readonly #isPreview: boolean;
  readonly #signal: AbortSignal;
  readonly #notes: string[] = [];
  readonly #left: string[] = [];

  constructor(context: DeletionContext, stack: string, signal: AbortSignal) {
    this.#context = context;
    this.#stack = stack;
    this.#isPreview = context.store.head((view) => isPreview(view, stack));
    this.#signal = signal;
  }

  async run(confirmed: readonly string[]): Promise<RemoveStackDataResponse> {
    const { store, nodes } = this.#context;
    const stack = this.#stack;
    if (store.head((view) => ofStack(stack, [...view.services.all()])).length > 0)
      throw failedPrecondition(`cannot remove the volumes of stack ${stack}: it has services`);
    await this.#awaitTasks();
    // A node that reports after this point may have volumes that the loop does not see.
    const unreported = store
      .view((view) => [...view.nodes.all()])
      .filter((node) => !nodes.hasReported(node.id));
    const own = store.head((view) => volumeNamesOf(view, nodes, stack));
    // The token of a pattern must not reach another stack's volume by confirming its name.
    const names = this.#isPreview ? own : own.union(new Set(confirmed));
    for (const name of [...names].toSorted()) {
      this.#signal.throwIfAborted();
      const obstacle = await obstacleTo(this.#context, stack, name);
      if (obstacle !== undefined)
        (obstacle.isTemporary ? this.#left : this.#notes).push(obstacle.text);
      else if (confirmed.includes(name) || (this.#isPreview && ANONYMOUS.test(name)))
        await this.#removeVolume(name);
      else this.#noteUnconfirmed(name);
    }
    this.#noteUnreported(unreported);
    await (this.#isPreview ? this.#removeFiles() : this.#removeImages());
    await this.#removeRecords();
    await this.#awaitCopies();
    if (this.#isPreview && this.#left.length === 0) await this.#removePreview();
    return RemoveStackDataResponse.create({ notes: this.#notes, left: this.#left });
  }

  async #removePreview(): Promise<void> {
    const { store, nodes } = this.#context;
    const { notes, left } = await store.update((tx) => finishRemoval(tx, nodes, this.#stack));
    this.#notes.push(...notes);
    this.#left.push(...left);
  }

  /** A container may first write to an anonymous volume as it stops, which must not fail the command. */
  #noteUnconfirmed(name: string): void {
    const cause = 'it was not in the confirmed list';
    if (!ANONYMOUS.test(name)) this.#left.push(`volume ${name}: ${cause}`);
    else this.#notes.push(`volume ${name} stays: ${cause}. To delete it, run the command again`);
  }

  #noteUnreported(nodes: readonly Node[]): void {
    const engines = nodes.filter(isEngineNode);
    if (engines.length > 0)
      this.#notes.push(
        `cannot check ${nodeNames(engines)} for volumes of which each node has its own`,
      );
    for (const node of nodes.filter(reportsVolumes)) {
      const cause = isAlive(node) ? 'has not reported its volumes yet' : 'is down';
      this.#left.push(`any volumes on node ${placeOf(node).hostname}: the node ${cause}`);
    }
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
        .filter(
          ({ state, nodeId }) => state <= TaskState.RUNNING && isAlive(view.nodes.get(nodeId)),
        )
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

  /** A manager that has returned to a snapshot knows nothing of later moves. The plan did not list their data, so it stays. */
  #unrecordedData(view: View, name: string): string[] {
    const known = [
      ...volumeRecords.find(view, name).flatMap(({ value }) => value.setAside),
      ...volumeDiscards.find(view, name).map(({ value }) => value),
    ];
    return [...view.nodes.all()].flatMap((node) =>
      (this.#context.reports.copiesOf(node.id) ?? [])
        .filter((held) => held.name === name && held.directory.endsWith(FORMER_SUFFIX))
        .filter((held) => known.every(({ directory }) => directory !== held.directory))
        .map(
          ({ directory }) =>
            `volume ${name}: node ${placeOf(node).hostname} has set-aside data that the cluster has no record of. Run "docker volume rm ${directoryVolumeName(name, directory)}" there`,
        ),
    );
  }

  async #removeVolume(name: string): Promise<void> {
    const { store, nodes } = this.#context;
    const records = store.head((view) => volumeRecords.find(view, name));
    const operation = records.find(({ value }) => store.head((view) => isBusy(view, value)))?.value
      .operation;
    if (operation !== undefined)
      return void this.#left.push(`volume ${name}: it is ${operationTitle(operation)}`);
    const unrecorded = store.head((view) => this.#unrecordedData(view, name));
    if (unrecorded.length > 0) return void this.#left.push(...unrecorded);
    for (const [nodeId, recordId] of placesOf(nodes, this.#stack, name, records)) {
      const node = store.view((view) => view.nodes.get(nodeId));
      if (node === undefined) {
        this.#notes.push(
          `data of volume ${name} stays on a host that was removed from the cluster`,
        );
        continue;
      }
      const { keptBecause } = await deleteOn(this.#context, nodeId, name, recordId);
      if (keptBecause !== '')
        return void this.#left.push(
          `volume ${name} on node ${placeOf(node).hostname}: ${keptBecause}`,
        );
    }
    for (const { id } of records) await removeRecord(this.#context, id);
    await store.update((tx) => {
      dropPolicy(tx, name);
      // The others are how the backups of a removed volume are found.
      for (const { id, value } of backupStates.find(tx, name))
        if (value.targetIds.length === 0 && value.drill === undefined) backupStates.remove(tx, id);
    });
  }

  /** The next preview of this name must not start with them. */
  async #removeFiles(): Promise<void> {
    const { store, nodes } = this.#context;
    const before = this.#left.length;
    for (const copy of store.head((view) => formerFilesOf(view, this.#stack))) {
      const node = store.view((view) => view.nodes.get(copy.nodeId));
      if (node === undefined) continue;
      const file = `written file ${store.view((view) => copyText(view, copy))}`;
      if (!hasMountAbility(node, 'file-copies')) {
        this.#notes.push(`${file} stays: the node cannot delete it`);
        continue;
      }
      const deleteFile = FilePart.create({ path: copy.path });
      const cause = await nodes.askForFile(node.id, { deleteFile });
      if (typeof cause === 'string') this.#left.push(`${file}: ${cause}`);
    }
    if (this.#left.length === before)
      await store.update((tx) => forgetFormerFilesOf(tx, this.#stack));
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
    const { store, nodes } = this.#context;
    const files = await store.update((tx) => {
      // While something is left, a node may still report a volume that a declaration protects.
      if (this.#left.length === 0) dropDeclarationsOf(tx, stack, volumeNamesOf(tx, nodes, stack));
      for (const { id, value } of bindRecords.all(tx))
        if (value.stack === stack && tx.services.byName(value.service) === undefined)
          bindRecords.remove(tx, id);
      dropUnusedStackPolicy(tx, stack);
      return this.#isPreview ? [] : forgetFormerFilesOf(tx, stack);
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
    await this.#until((view) => copies(view).every(({ node }) => !isAlive(node)), WAIT_MS);
    for (const { name, node } of this.#context.store.view(copies)) {
      const where = `a copy of volume ${name} on node ${placeOf(node).hostname}`;
      this.#left.push(`${where}: the node ${isAlive(node) ? 'has not deleted it yet' : 'is down'}`);
    }
  }
}
