/** The user's commands, by the client's real code. Each tells the invariants what its plan or question has said. */
import assert from 'node:assert/strict';
import { beginRestores } from '../../../../src/main/cli/backup/begin-restores.ts';
import { planNamed } from '../../../../src/main/cli/backup/plan-volumes.ts';
import { stackVolumes } from '../../../../src/main/cli/backup/stack-volumes.ts';
import { withStackLock } from '../../../../src/shared/client/deploy/apply/lock.ts';
import { ReleaseDriver } from '../../../../src/shared/client/deploy/driver.ts';
import { deployStack } from '../../../../src/shared/client/deploy/library.ts';
import { planDeploy } from '../../../../src/shared/client/deploy/plan/plan.ts';
import {
  planDataRemoval,
  removeStack,
  removeStackWithData,
} from '../../../../src/shared/client/deploy/remove.ts';
import { decodeSpec } from '../../../../src/shared/client/deploy/steps.ts';
import { backedUpMountOf } from '../../../../src/shared/model/backups/anonymous-mounts.ts';
import { restorePoints } from '../../../../src/shared/model/backups/restore-points.ts';
import { ANONYMOUS } from '../../../../src/shared/model/data/node-data.ts';
import { hostDate } from '../../../../src/shared/model/host-time.ts';
import { durationOf } from '../../../../src/shared/model/time.ts';
import { Code, RpcError } from '../../../../src/shared/rpc/errors.ts';
import { containerOf, withTask } from '../../../../src/shared/spec/edit.ts';
import { ServiceSpec } from '../../../../src/shared/wire/gen/specs.ts';
import type { NamedVolume } from '../../../../src/shared/wire/gen/volumes.ts';
import { isFile } from './host.ts';
import type { Life } from './life.ts';
import type { Statement } from './invariants.ts';
import { type Part, STACK, STACK_LABEL } from './project.ts';
import type { Write } from './writes.ts';

const OPTIONS = { author: 'user', timeoutMs: 40_000 };

type Said = Omit<Statement, 'isCarriedOut'> & { readonly name: string };

const asksWhichVolume = (text: string, { name }: Part): boolean =>
  text.includes(`volume ${name} has content on `);

export class User {
  readonly #life: Life;
  /** The volumes that the last service which mounted them has declared as external. */
  readonly #external = new Set<string>();
  /** The backups of each restore point that was complete when it was made. */
  readonly #points: (readonly string[])[] = [];

  constructor(life: Life) {
    this.#life = life;
  }

  get #client() {
    return this.#life.manager.client;
  }

  /** As `skein volume ls` lists them; only those with a record. */
  async volumes(): Promise<NamedVolume[]> {
    const { volumes } = await this.#client.volumes.ListNamedVolumes({});
    return volumes.filter(({ id }) => id !== '');
  }

  /** Call it whenever services may have changed. */
  readDeclarations(): void {
    const services = this.#life.cluster.stage.store.view((view) => [...view.services.all()]);
    const mounts = services.flatMap(({ spec }) => containerOf(spec).mounts);
    for (const [name, all] of Map.groupBy(mounts, ({ source }) => source)) {
      if (all.some((each) => each.volumeOptions?.labels[STACK_LABEL])) this.#external.delete(name);
      else this.#external.add(name);
    }
  }

  async deploy({ crashes = false, atomic = false } = {}): Promise<void> {
    const { project, world } = this.#life;
    await this.#chooseServers();
    const onNote = (text: string): void => {
      world.note(`deploy: ${text}`);
      this.#acceptDanger(text);
    };
    const options = { ...OPTIONS, atomic, prune: true, acceptsDangers: true, onNote };
    try {
      await deployStack(this.#client, project.nextRelease(crashes), options);
    } finally {
      for (const part of project.parts) part.constraints = [];
    }
  }

  /** Answers the question about a volume on two servers with a constraint, which only the next deploy has. */
  async #chooseServers(): Promise<void> {
    const { project, count } = this.#life;
    for (const part of project.parts) {
      if (part.rightNode === undefined) continue;
      const { dangers = [] } = await planDeploy(this.#client, project.nextRelease());
      if (dangers.some(({ text }) => asksWhichVolume(text, part))) {
        part.constraints = [`node.hostname==${part.rightNode}`];
        count('a constraint chooses one of two volumes');
      }
      part.rightNode = undefined;
    }
  }

  /** "Service NAME may start with your FILE, without what a removed service had written to it", or any of two volumes will do. */
  #acceptDanger(text: string): void {
    const { project, invariants } = this.#life;
    const part = project.parts.find(
      (each) => text.includes(`may start with your ${each.name},`) || asksWhichVolume(text, each),
    );
    if (part !== undefined) invariants.note({ part, covers: () => true, isCarriedOut: () => true });
  }

  async rollBack(): Promise<void> {
    await withStackLock(this.#client, { ...OPTIONS, stack: STACK, action: 'rollback' }, (lock) =>
      new ReleaseDriver(this.#client, lock, OPTIONS).rollBack(undefined),
    );
  }

  /** `skein service restart --detach` of the part's writer. */
  async restart({ key }: Part): Promise<boolean> {
    const service = this.#life.cluster.service(`${STACK}_writer-${key}`);
    if (service === undefined) return false;
    await this.#client.control.UpdateService({
      serviceId: service.id,
      serviceVersion: service.meta.version,
      spec: withTask(service.spec, { forceUpdate: service.spec.task.forceUpdate + 1 }),
    });
    return true;
  }

  /** `skein run` of a tool that is not deployed. */
  async run(part: Part): Promise<void> {
    const { steps } = await planDeploy(this.#client, this.#life.project.toolFor(part));
    for (const step of steps) {
      if (step.op !== 'create' || step.kind !== 'service') continue;
      await this.#client.runs.CreateRun({ spec: decodeSpec(ServiceSpec, step.spec) });
    }
  }

  /** A count of 0 is the command that deletes the standby copies. */
  async setCopies({ name }: NamedVolume, count: number): Promise<void> {
    const { invariants } = this.#life;
    if (count === 0)
      invariants.noteDeletion(
        invariants.places.filter((each) => each.name === name && each.isStandbyCopy),
      );
    const settings = { copies: { count, every: durationOf(20_000) } };
    await this.#client.volumes.SetSettings({ name, settings, parts: ['copies'] });
  }

  async move({ id }: NamedVolume, nodeId: string): Promise<void> {
    await this.#client.volumes.Move({ id, nodeId });
  }

  async backUp(): Promise<boolean> {
    const volumes = await stackVolumes(this.#client, STACK);
    const recordIds = volumes.flatMap(({ id }) => id || []);
    const { backups, errors } = await this.#client.backups.CreateBackup({ recordIds });
    if (errors.length === 0) this.#points.push(backups.map(({ backup }) => backup.id));
    return errors.length === 0;
  }

  /** "The tasks will not see any later changes." */
  async restore(reference: string, id?: string): Promise<void> {
    const { world } = this.#life;
    await this.#checkPoints();
    const note = (text: string): void => world.note(`restore: ${text}`);
    const choice = { id, target: '', separately: false, note };
    const { planned, failures } = await planNamed(this.#client, [reference], choice);
    if (failures[0] !== undefined) throw failures[0];
    // An anonymous volume that its service had left behind is restored too, but no task gets it.
    const said = planned
      .filter(({ backup }) => !ANONYMOUS.test(backup.name) || backedUpMountOf(backup) !== undefined)
      .flatMap(({ name, backup }) => this.#replacement(name, backup.id));
    await this.#announce(said, () => beginRestores(this.#client, planned, '', note));
  }

  /** A stack's restore point that loses a part from its listing is data that has disappeared. */
  async #checkPoints(): Promise<void> {
    const stored = this.#life.target.ids;
    const { backups } = await this.#client.backups.ListBackups({ stack: STACK });
    for (const point of restorePoints(backups)) {
      const made = this.#points.find((ids) => point.backups.some(({ id }) => ids.includes(id)));
      if (point.stack !== STACK || made?.every((id) => stored.includes(id)) !== true) continue;
      assert.ok(
        point.isComplete,
        `restore point ${point.id} was complete, and is listed without a part`,
      );
    }
  }

  async revert({ id, name, record }: NamedVolume, directory: string): Promise<void> {
    const { place } = record?.setAside.find((each) => each.directory === directory) ?? {};
    const { names } = await this.#client.volumes.Revert({ id, directory, dryRun: true });
    const said = [...new Set([name, ...names])].flatMap((each) =>
      this.#replacement(each, this.#dataIn(each, directory, place?.nodeId)),
    );
    await this.#announce(said, () => this.#client.volumes.Revert({ id, directory }));
  }

  /** "Everything written after ... will be lost." */
  async failOver({ id }: NamedVolume): Promise<void> {
    const { world, writes, invariants } = this.#life;
    const { names, dataAt, source } = await this.#client.volumes.FailOver({ id, dryRun: true });
    const statedMs = hostDate(dataAt).getTime();
    const ageMs = world.time.nowMs() - statedMs;
    world.note(`failover of ${names.join()} to the copy on ${source?.nodeId}, ${ageMs} ms old`);
    const copies = invariants.places.filter((place) => place.isStandbyCopy && place.host.isUp);
    const copied = writes.in(...copies.map(({ data }) => data));
    // A wrong clock makes the stated time wrong, but the command still promises the newest copy.
    const covers = (write: Write): boolean =>
      write.sinceMs >= statedMs || (this.#life.hadWrongClock && !copied.has(write));
    await this.#announce(this.#about(names, { covers }), () =>
      this.#client.volumes.FailOver({ id, dataAt }),
    );
  }

  async reset({ id, name }: NamedVolume): Promise<void> {
    const said = this.#about([name], { covers: this.#isIn([name]) });
    await this.#announce(said, () => this.#client.volumes.Reset({ id }));
  }

  /** "The data of volume NAME on node NODE will be deleted. So will its standby copies and the data that was set aside." */
  async removeVolume({ id, name }: NamedVolume): Promise<void> {
    const said = this.#about([name], { covers: this.#isIn([name]), deletes: true });
    await this.#announce(said, () => this.#client.volumes.Remove({ id, name }));
  }

  /** "The older data of volume NAME on node NODE will be deleted." */
  async removeSetAside({ id, name, record }: NamedVolume, directory: string): Promise<void> {
    const { writes, invariants } = this.#life;
    const named = invariants.places.filter(
      (each) => each.name === name && each.directory === directory,
    );
    const current = writes.in(this.#dataIn(name, '', record?.home?.nodeId));
    const older = writes.in(...named.map(({ data }) => data)).difference(current);
    invariants.noteDeletion(named);
    await this.#announce(this.#about([name], { covers: (write) => older.has(write) }), () =>
      this.#client.volumes.RemoveSetAside({ id, directory }),
    );
  }

  removeStack(): Promise<void> {
    return removeStack(this.#client, STACK, OPTIONS);
  }

  /**
   * "These volumes will be deleted, with their standby copies and set-aside data." The help adds that external volumes stay.
   * Written files stay on their nodes, but the next stack does not get them.
   * @param beforeAnswer what happens between the question and its answer
   */
  async removeStackWithData(beforeAnswer: () => Promise<void>): Promise<void> {
    const plan = await planDataRemoval(this.#client, STACK);
    this.#life.world.note(`the removal lists ${plan.volumes.join() || 'nothing'}`);
    const names = plan.volumes.filter((name) => !this.#external.has(name));
    await beforeAnswer();
    const files = this.#life.project.parts.map(({ name }) => name).filter(isFile);
    await this.#announce(
      [
        ...this.#about(names, { covers: this.#isIn(names), deletes: true }),
        ...this.#about(files, { covers: () => true }),
      ],
      async () => {
        const { notes, left } = await removeStackWithData(
          this.#client,
          STACK,
          plan.volumes,
          OPTIONS,
        );
        for (const text of [...notes, ...left]) this.#life.world.note(`removal: ${text}`);
      },
    );
  }

  #dataIn(name: string, directory: string, nodeId: string | undefined): string | undefined {
    return this.#life.invariants.places.find(
      (each) => each.name === name && each.directory === directory && each.host.id === nodeId,
    )?.data;
  }

  /** Whether a write was made to one of these volumes, or is in one now: a restore can bring it from an earlier anonymous volume. */
  #isIn(names: readonly string[]): (write: Write) => boolean {
    const { writes, invariants } = this.#life;
    const volumes = invariants.places.filter(
      ({ name, directory }) => directory === '' && names.includes(name),
    );
    const held = writes.in(...volumes.map(({ data }) => data));
    return (write) => names.includes(write.volume) || held.has(write);
  }

  #about(names: readonly string[], what: Omit<Said, 'part' | 'name'>): Said[] {
    return names.flatMap((name) => {
      const part = this.#life.partOfVolume(name);
      return part === undefined ? [] : { ...what, name, part };
    });
  }

  #replacement(name: string, chosen: string | undefined): Said[] {
    const kept = this.#life.writes.in(chosen);
    return this.#about([name], { chosen, covers: (write) => !kept.has(write) });
  }

  /** The statements hold until the command has ended and its volumes have no operation. */
  async #announce(said: readonly Said[], command: () => Promise<unknown>): Promise<void> {
    const { invariants, cluster } = this.#life;
    let hasEnded = false;
    const isIdle = (name: string): boolean =>
      cluster.records(name).every(({ operation }) => operation === undefined);
    const withdrawals = said.map(({ name, ...statement }) =>
      invariants.note({ ...statement, isCarriedOut: () => hasEnded && isIdle(name) }),
    );
    try {
      await command();
    } catch (error) {
      if (error instanceof RpcError && error.code === Code.FAILED_PRECONDITION)
        for (const withdraw of withdrawals) withdraw();
      throw error;
    } finally {
      hasEnded = true;
    }
  }
}
