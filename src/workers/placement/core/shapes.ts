/**
 * Stores the *profiles* (a task spec's filters and preferences) and the *shapes* (versions of a
 * service) that the main thread has sent, in parallel arrays. Each shape has one profile.
 */
import assert from 'node:assert/strict';
import { grownFloat64, grownInt32, largest, valueAt } from '../../../shared/kit/columns.ts';
import type { Profile } from '../../../shared/model/placement/profile.ts';
import { compileProfile, type CompiledProfile } from './compiled-profile.ts';

const NONE = -1;

export class Shapes {
  /**
   * The profiles (placement requirements) that are registered, or that a service version still
   * uses. An index into this array is called a *place*.
   */
  readonly #profiles: (CompiledProfile | undefined)[] = [];
  /**
   * The reference count of each entry of `#profiles`: one per service version that uses it, plus
   * one until `forgetProfile` is called.
   */
  readonly #users: number[] = [];
  readonly #freePlaces: number[] = [];
  /** Maps the main thread's profile number to an index in `#profiles` plus one; 0 for none. */
  #placeOf = new Int32Array(64);
  #service = new Int32Array(64);
  /** Maps a service version's number to an index in `#profiles` plus one; 0 if it is unknown. */
  #profile = new Int32Array(64);
  #exhaustedAt = new Float64Array(64);

  setProfile(profile: number, facts: Profile): void {
    assert.ok(profile >= 0, `profile number ${profile} is out of range`);
    this.#placeOf = grownInt32(this.#placeOf, profile);
    assert.equal(this.#placeOf[profile], 0, `profile ${profile} is known already`);
    const place = this.#freePlaces.pop() ?? this.#profiles.length;
    const compiled = compileProfile(facts);
    if (place === this.#profiles.length) this.#profiles.push(compiled);
    else this.#profiles[place] = compiled;
    this.#users[place] = 1;
    this.#placeOf[profile] = place + 1;
  }

  forgetProfile(profile: number): void {
    const place = (this.#placeOf[profile] ?? 0) - 1;
    if (place === NONE) return;
    this.#placeOf[profile] = 0;
    this.#leave(place);
  }

  /** Registers service versions, given as three parallel arrays. */
  add(shapes: Int32Array, services: Int32Array, profiles: Int32Array): void {
    this.#reserve(largest(shapes));
    const placeOf = this.#placeOf;
    const users = this.#users;
    for (let i = 0; i < shapes.length; i++) {
      const place = (placeOf[profiles[i]!] ?? 0) - 1;
      if (place === NONE) assert.fail(`profile ${profiles[i]} is not known`);
      users[place]!++;
      this.#add(shapes[i] ?? NONE, services[i] ?? NONE, place);
    }
  }

  has(shape: number): boolean {
    return (this.#profile[shape] ?? 0) !== 0;
  }

  /** Throws if any of these service versions is not registered. */
  check(shapes: Int32Array): void {
    const profiles = this.#profile;
    for (let i = 0; i < shapes.length; i++) {
      if ((profiles[shapes[i]!] ?? 0) === 0) assert.fail(`shape ${shapes[i]} is not known`);
    }
  }

  service(shape: number): number {
    return valueAt(this.#service, shape);
  }

  profile(shape: number): CompiledProfile {
    const profile = this.#profiles[(this.#profile[shape] ?? 0) - 1];
    if (profile === undefined) assert.fail(`shape ${shape} is not known`);
    return profile;
  }

  /** The number of the queue that holds this service version's waiting tasks. */
  queue(shape: number): number {
    return shape + 1;
  }

  /**
   * The position in the log of node changes at which this service version's tasks last fitted no
   * node; -1 if they may fit.
   */
  exhaustedAt(shape: number): number {
    return valueAt(this.#exhaustedAt, shape);
  }

  setExhaustedAt(shape: number, position: number): void {
    this.#exhaustedAt[shape] = position;
  }

  forget(shape: number): void {
    const place = (this.#profile[shape] ?? 0) - 1;
    if (place === NONE) assert.fail(`shape ${shape} is not known`);
    this.#profile[shape] = 0;
    this.#leave(place);
  }

  /** Releases one reference to an entry of `#profiles`, and frees the entry after the last. */
  #leave(place: number): void {
    const users = (this.#users[place] ?? 0) - 1;
    this.#users[place] = users;
    if (users > 0) return;
    this.#profiles[place] = undefined;
    this.#freePlaces.push(place);
  }

  #add(shape: number, service: number, place: number): void {
    if (shape < 0) assert.fail(`shape number ${shape} is out of range`);
    if (this.#profile[shape] !== 0) assert.fail(`shape ${shape} is known already`);
    this.#service[shape] = service;
    this.#profile[shape] = place + 1;
    this.#exhaustedAt[shape] = NONE;
  }

  /** Grows the arrays so that `shape` is a valid index. */
  #reserve(shape: number): void {
    this.#service = grownInt32(this.#service, shape);
    this.#profile = grownInt32(this.#profile, shape);
    this.#exhaustedAt = grownFloat64(this.#exhaustedAt, shape);
  }
}
