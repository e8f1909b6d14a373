/**
 * The two invariants, judged from the disks and from what the user has agreed to:
 * no task starts on empty or older data while newer data exists, and no data disappears.
 */
import assert from 'node:assert/strict';
import type { Found } from '../../../../src/main/status/problems/source.ts';
import { isExcused } from '../../../support/excused-harms.ts';
import type { World } from '../../world.ts';
import { type Container, mountsOf } from '../engine.ts';
import type { Host, Place } from './host.ts';
import type { Part, Project } from './project.ts';
import type { Write, Writes } from './writes.ts';

const UNREPORTED_WRITE =
  'a task starts elsewhere without a first write that its node had not reported when it failed';

/** How long a problem may take to say that a task has started without its data. */
const PROBLEM_MS = 60_000;

/** What a question that the user has answered says about a volume's writes. It also holds for those that are made while it is carried out. */
export type Statement = {
  readonly part: Part;
  /** Whether the tasks will not see the write. */
  readonly covers: (write: Write) => boolean;
  /** Whether those writes will also be deleted. */
  readonly deletes?: boolean;
  /** The data that the tasks will get instead. */
  readonly chosen?: string | undefined;
  readonly isCarriedOut: () => boolean;
};

type Around = {
  readonly world: World;
  readonly project: Project;
  readonly writes: Writes;
  readonly hosts: readonly Host[];
  /** The data in the backup target. */
  readonly backups: () => readonly string[];
  readonly count: (what: string) => void;
};

/** A start without the newest data, which a problem has yet to announce. */
type Suspicion = { readonly part: Part; readonly text: string; readonly untilMs: number };

const titleOf = ({ host, name, directory }: Place): string =>
  `${name.slice(0, 20)}${directory && `.skein-${directory}`} on ${host.id}`;

const rangeOf = (writes: readonly Write[]): string =>
  writes.length === 1
    ? `write ${writes[0]?.mark}`
    : `${writes.length} writes (${writes[0]?.mark} to ${writes.at(-1)?.mark})`;

export class Invariants {
  readonly #around: Around;
  /** With the hosts that were down when it was made. */
  readonly #statements = new Map<Statement, readonly Host[]>();
  /** The containers that still write to data that was given up, such as on a node that is cut off. */
  readonly #stale = new WeakMap<Container, { readonly deletes: boolean }>();
  /** The containers that have started without an unreported first write. */
  readonly #forks = new Map<Container, Part>();
  /** The containers that were replaced on a failed node before anything was written there, and their later writes. */
  readonly #late = new WeakSet<Container | Write>();
  /** The directories that a command has named for deletion. */
  readonly #named = new Set<string>();
  #suspicions: Suspicion[] = [];
  /** At the last check. */
  #places: readonly Place[] = [];

  constructor(around: Around) {
    this.#around = around;
  }

  get places(): Place[] {
    return this.#around.hosts.flatMap(({ places }) => places);
  }

  get awaitsProblem(): boolean {
    return this.#suspicions.length > 0;
  }

  /** Returns a function that withdraws the statement, for a command that was refused. */
  note(statement: Statement): () => void {
    this.#statements.set(
      statement,
      this.#around.hosts.filter((host) => !host.isUp),
    );
    return () => void this.#statements.delete(statement);
  }

  noteDeletion(places: readonly Place[]): void {
    for (const place of places) this.#named.add(titleOf(place));
  }

  write(host: Host, container: Container, isStopping = false): Write | undefined {
    const { world, project, writes } = this.#around;
    const part = project.partOf(container.task.serviceAnnotations.name);
    const [mount] = mountsOf(container.task);
    if (part === undefined || mount === undefined || mount.readonly || part.isQuiet)
      return undefined;
    if (part.savesAtStop !== isStopping) return undefined;
    const { volumes } = host.engine;
    const write = writes.add(part, mount.source, volumes.get(mount.source), world.time.nowMs());
    const stale = this.#stale.get(container);
    if (this.#late.has(container)) this.#late.add(write);
    write.isGivenUp = stale !== undefined;
    write.isDoomed = stale?.deletes === true;
    volumes.set(mount.source, write.mark);
    return write;
  }

  /** The first invariant. */
  checkStart(host: Host, container: Container): void {
    const { task } = container;
    const { world, project, writes, backups, count } = this.#around;
    const service = task.serviceAnnotations.name;
    const part = project.partOf(service);
    const [mount] = mountsOf(task);
    if (part === undefined || mount === undefined) return;
    this.checkDisks();
    const data = host.engine.volumes.get(mount.source);
    const found = writes.in(data);
    world.note(`${service} starts on ${host.id} with ${data}`);
    const existing = writes.in(...this.#places.map((place) => place.data), ...backups());
    const lacking = writes.of(part).filter((write) => existing.has(write) && !found.has(write));
    const missed = lacking.filter((write) => !this.#isGivenUp(write));
    if (lacking.length > 0) count('a start without writes that were given up');
    if (missed.length > 0) {
      const newest = missed.at(-1) ?? assert.fail();
      const holders = this.#places.filter((place) => writes.in(place.data).has(newest));
      const text =
        `${service} starts on ${host.id} with ${found.size === 0 ? 'empty' : 'older'} data (${part.kind}): it lacks ` +
        `${rangeOf(missed)}, which ${holders.map(titleOf).join(', ') || 'a backup'} has`;
      const isUnknown =
        (part.isPrivate || part.kind === 'a sent directory') &&
        holders.every((place) => !place.host.isUp) &&
        !writes
          .in(...missed.map(({ mark }) => mark))
          .values()
          .some(({ isReported }) => isReported);
      assert.ok(
        (isUnknown || missed.every((write) => this.#late.has(write))) &&
          isExcused(UNREPORTED_WRITE),
        `${text}, and the user has not agreed to that`,
      );
      world.note(`suspicious: ${text}`);
      count(`a start without an unreported write (${part.kind})`);
      // Only a directory that is filled again is listed before its node is back.
      if (!part.isPrivate) this.#suspicions.push({ part, text, untilMs: world.nowMs + PROBLEM_MS });
      for (const write of missed) write.isGivenUp = true;
      this.#markStale(part, false, (other) => other !== host);
    }
    // A replaced container on a failed node may make its first write even later, as when it is stopped at the node's return.
    if (part.isPrivate && found.size === 0 && isExcused(UNREPORTED_WRITE)) {
      const left = this.#markStale(part, false, (other) => !other.isUp);
      if (left.length + missed.length > 0) this.#forks.set(container, part);
    }
    if (part.isPrivate || part.kind === 'a sent directory') this.#markLate(part);
    // Only one of the two can continue. Tasks that return to that first write give up what its replacement has yet to save.
    for (const [fork, ofPart] of this.#forks) {
      const isLeft = ofPart === part && found.size > 0 && !host.engine.running.includes(fork);
      if (isLeft && part.savesAtStop) this.#stale.getOrInsert(fork, { deletes: false });
    }
    this.#returnTo(found);
  }

  /** Fails unless a problem soon names each start without the newest data. */
  checkProblems(problems: readonly Found[]): void {
    const { world, project, count } = this.#around;
    this.#suspicions = this.#suspicions.filter(({ part, text, untilMs }) => {
      const problem = problems.find(
        ({ code, name }) =>
          code === 'volume-diverged' && (name === part.name || project.partOf(name) === part),
      );
      if (problem !== undefined) count(`a start that ${problem.code} explains (${part.kind})`);
      else assert.ok(world.nowMs < untilMs, `${text}, and no problem has said so`);
      return problem === undefined;
    });
  }

  /** The second invariant. */
  checkDisks(): void {
    const { writes, backups, count } = this.#around;
    this.#closeStatements();
    const [before, now] = [this.#places, this.places];
    this.#places = now;
    const isKept = ({ data, isDownload }: Place): boolean => {
      if (isDownload && backups().includes(data)) return true;
      const last = writes.lastIn(data);
      return (
        !last || now.some((each) => each.data === data || writes.lastIn(each.data)?.parent === last)
      );
    };
    const changed = before.filter((place) => !isKept(place) && !this.#named.has(titleOf(place)));
    if (changed.length === 0) return;
    const left = writes.in(...now.map(({ data }) => data));
    for (const place of changed) {
      const gone = [...writes.in(place.data).difference(left)].toReversed();
      // The next copy replaces a standby's, also if a failover or restore has given up what that has.
      const unsaid = gone.filter(
        (write) => !this.#isDoomed(write) && !(place.isStandbyCopy && this.#isGivenUp(write)),
      );
      if (gone.length > 0) count('data is deleted as announced');
      assert.ok(
        unsaid.length === 0,
        `${rangeOf(unsaid)} disappeared with ${titleOf(place)} (${unsaid[0]?.part.kind}), and no command has said so`,
      );
    }
  }

  /** For a fault that destroys data by itself. */
  excuse(destroy: () => void): void {
    this.checkDisks();
    destroy();
    this.#places = this.places;
  }

  #markLate(part: Part): void {
    const { hosts, project, writes } = this.#around;
    for (const { engine } of hosts.filter((host) => !host.isUp))
      for (const container of engine.running) {
        const data = engine.volumes.get(mountsOf(container.task)[0]?.source ?? '');
        const isOfPart = project.partOf(container.task.serviceAnnotations.name) === part;
        if (isOfPart && writes.in(data).size === 0) this.#late.add(container);
      }
  }

  #isGivenUp(write: Write): boolean {
    return write.isGivenUp || this.#statementsOn(write).length > 0;
  }

  #isDoomed(write: Write): boolean {
    return write.isDoomed || this.#statementsOn(write).some(({ deletes }) => deletes);
  }

  #statementsOn(write: Write): Statement[] {
    return [...this.#statements.keys()].filter(
      ({ part, covers }) => part === write.part && covers(write),
    );
  }

  /** Tasks have this data again, so later ones must find it. */
  #returnTo(found: ReadonlySet<Write>): void {
    for (const write of found) {
      if (write.isGivenUp) write.sinceMs = this.#around.world.time.nowMs();
      write.isGivenUp = false;
    }
  }

  #markStale(part: Part, deletes: boolean, isMeant: (host: Host) => boolean): Container[] {
    const { project, hosts } = this.#around;
    const containers = hosts
      .filter(isMeant)
      .flatMap(({ engine }) => engine.running)
      .filter(({ task }) => project.partOf(task.serviceAnnotations.name) === part);
    for (const container of containers)
      this.#stale.set(container, {
        deletes: deletes || this.#stale.get(container)?.deletes === true,
      });
    return containers;
  }

  #closeStatements(): void {
    const { world, writes, hosts } = this.#around;
    for (const [statement, away] of this.#statements) {
      if (!statement.isCarriedOut()) continue;
      const { part, covers, deletes = false, chosen } = statement;
      this.#statements.delete(statement);
      for (const write of writes.of(part).filter(covers)) {
        write.isGivenUp = true;
        write.isDoomed ||= deletes;
      }
      this.#markStale(part, deletes, (host) => deletes || !host.isUp || away.includes(host));
      if (!hosts.some(({ engine }) => engine.volumes.values().some((data) => data === chosen)))
        continue;
      this.#returnTo(writes.in(chosen));
      for (const write of writes.in(chosen)) write.sinceMs = world.time.nowMs();
    }
  }
}
