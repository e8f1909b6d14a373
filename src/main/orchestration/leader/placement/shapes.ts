/**
 * Mirrors task shapes to the placement thread. There is one shape per service and spec version,
 * with the profile that its tasks share. A shape is kept while tasks use it or while it is the
 * service's current version, whose failures the thread remembers.
 */
import { Int32List } from '../../../../shared/kit/columns.ts';
import { WeakCache } from '../../../../shared/kit/weak-cache.ts';
import type { ToPlacement } from '../../../../shared/lanes/placement.ts';
import type { Profile } from '../../../../shared/model/placement/profile.ts';
import type { TaskShared, View } from '../../../cluster/store/view.ts';
import { hostPortsOf, profileOf } from '../../../../shared/model/placement/facts.ts';
import { NO_PIN, type Pin } from '../volumes/pin.ts';
import type { TaskModel } from '../mirror/drafts.ts';
import { Numbers } from '../mirror/numbers.ts';
import { limited, type NetworkRules, NO_RULES } from './task-networks.ts';

type Send = (message: ToPlacement) => void;

/** A numbered value, with a count of the shapes that use it. */
type Shared = { readonly number: number; users: number };

type KnownProfile = Shared & {
  readonly key: string;
  readonly facts: Profile;
  isSent: boolean;
  isKept: boolean;
};

type KnownShape = {
  /** '' for a single task's shape, which is never looked up. */
  readonly key: string;
  readonly number: number;
  readonly serviceId: string;
  readonly version: number;
  /** The service's number. A task without a service gets its own. */
  readonly service: number;
  readonly profile: KnownProfile;
  tasks: number;
  isSent: boolean;
};

export class PlacementShapes {
  readonly #shapeNumbers = new Numbers();
  readonly #serviceNumbers = new Numbers();
  readonly #profileNumbers = new Numbers();
  readonly #byKey = new Map<string, KnownShape>();
  readonly #byNumber: (KnownShape | undefined)[] = [];
  readonly #services = new Map<string, Shared>();
  readonly #profiles = new Map<string, KnownProfile>();
  /**
   * Cached placement requirements (*profiles*), keyed by the fields that all tasks of a spec
   * version share. Tasks with networks or ports of their own are not cached.
   */
  readonly #profileOfShared = new WeakCache<TaskShared, KnownProfile>();
  #last = { serviceId: '', version: -1, ports: '', key: '' };
  #count = 0;
  #serviceCount = 0;
  readonly #ofService = new Map<string, Set<KnownShape>>();
  /** Shapes without tasks, to be checked by `retire`. */
  readonly #idle = new Set<KnownShape>();
  /** Shapes and profiles that must be sent before the next tasks. */
  readonly #unsent = [new Int32List(), new Int32List(), new Int32List()] as const;
  #unsentProfiles: KnownProfile[] = [];

  /** How many shapes, services and profiles have a number. */
  get size(): { readonly shapes: number; readonly services: number; readonly profiles: number } {
    return {
      shapes: this.#count,
      services: this.#serviceCount,
      profiles: this.#profiles.size,
    };
  }

  /** Returns the task's shape and takes a reference to it for each of `tasks`, until `release`. */
  take(row: TaskModel, pin: Pin = NO_PIN, rules: NetworkRules = NO_RULES, tasks = 1): number {
    const version = row.specVersion;
    // A task has the ports that its service had when it was allocated, which may be those of a later version.
    const ports = row.allocated ? hostPortsOf(row.endpoint()).join() : '';
    const own =
      pin === NO_PIN
        ? ports
        : `${ports} ${pin.homes?.join()} ${pin.preferred} ${pin.lastNode} ${pin.outlastsDrain} ${pin.ignoresReplicaLimit}`;
    const key = version < 0 ? '' : this.#keyOf(row.serviceId, version, own + rules.key);
    const shape =
      (version < 0 ? undefined : this.#byKey.get(key)) ?? this.#add(key, row, pin, rules);
    shape.tasks += tasks;
    this.#idle.delete(shape);
    return shape.number;
  }

  /** Caches the last key: tasks of a shape arrive together, and building a key is the main cost. */
  #keyOf(serviceId: string, version: number, ports: string): string {
    const last = this.#last;
    if (last.serviceId === serviceId && last.version === version && last.ports === ports)
      return last.key;
    this.#last = { serviceId, version, ports, key: `${serviceId} ${version} ${ports}` };
    return this.#last.key;
  }

  release(number: number): void {
    const shape = this.#byNumber[number];
    if (shape === undefined) return;
    shape.tasks--;
    if (shape.tasks === 0) this.#idle.add(shape);
  }

  /** Whether tasks of the shape hold generic resources. */
  hasGeneric(number: number): boolean {
    return (this.#byNumber[number]?.profile.facts.generic.length ?? 0) > 0;
  }

  serviceIdOf(number: number): string {
    return this.#byNumber[number]?.serviceId ?? '';
  }

  /** The node on which tasks of the shape would leave data behind, if any. */
  dataNodeOf(number: number): string | undefined {
    return this.#byNumber[number]?.profile.facts.dataNode;
  }

  /** Called when a service changes or is removed, which may leave its shapes unused. */
  serviceChanged(serviceId: string): void {
    for (const shape of this.#ofService.get(serviceId) ?? []) {
      if (shape.tasks === 0) this.#idle.add(shape);
    }
  }

  /** Whether `retire` has shapes to check. */
  get hasIdle(): boolean {
    return this.#idle.size > 0;
  }

  /** Queues the shape for sending, unless the thread already has it. */
  need(number: number): void {
    const shape = this.#byNumber[number];
    if (shape === undefined || shape.isSent) return;
    shape.isSent = true;
    const { service, profile } = shape;
    const [shapes, services, profiles] = this.#unsent;
    shapes.push(number);
    services.push(service);
    profiles.push(profile.number);
    if (profile.isSent) return;
    profile.isSent = true;
    this.#unsentProfiles.push(profile);
  }

  /** Sends the queued shapes and profiles. Call it before sending the tasks. */
  sync(send: Send): void {
    const [shapes, services, profiles] = this.#unsent;
    if (shapes.length === 0) return;
    for (const { number, facts } of this.#unsentProfiles) {
      send({ t: 'profile', profile: number, facts });
    }
    const columns = { shapes: shapes.copy(), services: services.copy(), profiles: profiles.copy() };
    send({ t: 'shapes', ...columns });
    this.#forgetUnsent();
  }

  /** Removes unused shapes. Call it after sending the tasks. `turn` is the next scheduling pass. */
  retire(view: View, turn: number, send: Send): void {
    const gone: number[] = [];
    for (const shape of this.#idle) {
      if (isCurrent(shape, view)) continue;
      if (shape.isSent) gone.push(shape.number);
      this.#remove(shape, turn);
    }
    this.#idle.clear();
    if (gone.length > 0) send({ t: 'shapesGone', shapes: Int32Array.from(gone) });
    for (const profile of this.#unusedProfiles) {
      if (profile.users > 0) continue;
      this.#profiles.delete(profile.key);
      profile.isKept = false;
      this.#profileNumbers.release(profile.number, turn);
      if (profile.isSent) send({ t: 'profileGone', profile: profile.number });
    }
    this.#unusedProfiles.clear();
  }

  readonly #unusedProfiles = new Set<KnownProfile>();

  passed(turn: number): void {
    this.#shapeNumbers.passed(turn);
    this.#serviceNumbers.passed(turn);
    this.#profileNumbers.passed(turn);
  }

  /** Marks everything as unsent, for a new thread. */
  forgetSent(): void {
    this.#forgetUnsent();
    for (const shape of this.#byNumber) if (shape !== undefined) shape.isSent = false;
    for (const profile of this.#profiles.values()) profile.isSent = false;
  }

  #forgetUnsent(): void {
    for (const column of this.#unsent) column.clear();
    this.#unsentProfiles = [];
  }

  #add(key: string, row: TaskModel, pin: Pin, rules: NetworkRules): KnownShape {
    const service = this.#takeService(row.serviceId);
    const profile =
      pin === NO_PIN && rules === NO_RULES
        ? this.#profileFor(row)
        : this.#profileOfTask(row, pin, rules);
    profile.users++;
    const shape: KnownShape = {
      key,
      number: this.#shapeNumbers.take(),
      serviceId: row.serviceId,
      version: row.specVersion,
      service,
      profile,
      tasks: 0,
      isSent: false,
    };
    this.#count++;
    while (this.#byNumber.length <= shape.number) this.#byNumber.push(undefined);
    this.#byNumber[shape.number] = shape;
    if (key === '') return shape;
    this.#byKey.set(key, shape);
    const siblings = this.#ofService.get(row.serviceId) ?? new Set();
    this.#ofService.set(row.serviceId, siblings.add(shape));
    return shape;
  }

  /** Takes a reference to a service and returns its number. */
  #takeService(serviceId: string): number {
    const known = serviceId === '' ? undefined : this.#services.get(serviceId);
    if (known !== undefined) {
      known.users++;
      return known.number;
    }
    const number = this.#serviceNumbers.take();
    if (serviceId !== '') this.#services.set(serviceId, { number, users: 1 });
    this.#serviceCount++;
    return number;
  }

  #releaseService({ serviceId, service }: KnownShape, turn: number): void {
    const known = this.#services.get(serviceId);
    if (known !== undefined && --known.users > 0) return;
    this.#services.delete(serviceId);
    this.#serviceCount--;
    this.#serviceNumbers.release(service, turn);
  }

  #profileFor(row: TaskModel): KnownProfile {
    // Tasks without their own networks or ports share the profile of their spec version.
    const shared = row.allocated ? undefined : row.shared();
    const found = shared === undefined ? undefined : this.#profileOfShared.get(shared);
    if (found?.isKept === true) return found;
    const profile = this.#profileOfTask(row, NO_PIN, NO_RULES);
    if (shared !== undefined) this.#profileOfShared.set(shared, profile);
    return profile;
  }

  #profileOfTask(row: TaskModel, pin: Pin, rules: NetworkRules): KnownProfile {
    const facts = pinned(limited(profileOf(row.toTask()), rules), pin);
    const key = JSON.stringify(facts);
    const profile = this.#profiles.get(key) ?? {
      key,
      number: this.#profileNumbers.take(),
      users: 0,
      facts,
      isSent: false,
      isKept: true,
    };
    this.#profiles.set(key, profile);
    return profile;
  }

  #remove(shape: KnownShape, turn: number): void {
    this.#byNumber[shape.number] = undefined;
    this.#shapeNumbers.release(shape.number, turn);
    this.#count--;
    if (shape.key !== '') {
      this.#byKey.delete(shape.key);
      const siblings = this.#ofService.get(shape.serviceId);
      siblings?.delete(shape);
      if (siblings?.size === 0) this.#ofService.delete(shape.serviceId);
    }
    this.#releaseService(shape, turn);
    shape.profile.users--;
    if (shape.profile.users === 0) this.#unusedProfiles.add(shape.profile);
  }
}

/**
 * Adds what the task's volumes require to its profile. A node that has data which the task could
 * leave behind, or the files of its last run, is preferred, before the service's own preferences.
 */
export function pinned(profile: Profile, pin: Pin): Profile {
  const { homes, preferred, lastNode, outlastsDrain, ignoresReplicaLimit } = pin;
  const replicasMax = ignoresReplicaLimit ? 0 : profile.replicasMax;
  const nodeId = preferred ?? lastNode;
  const first = nodeId === undefined ? [] : [`affinity=node.id==${nodeId}`];
  const preferences = [...first, ...profile.preferences];
  if (homes !== undefined)
    return { ...profile, homes, replicasMax, preferences, ...(outlastsDrain && { outlastsDrain }) };
  if (nodeId === undefined) return profile;
  return { ...profile, preferences, ...(preferred !== undefined && { dataNode: preferred }) };
}

/** Whether this is the service's current version, which may get new tasks at any time. */
function isCurrent(shape: KnownShape, view: View): boolean {
  if (shape.version < 0) return false;
  return view.services.get(shape.serviceId)?.specVersion?.index === shape.version;
}
