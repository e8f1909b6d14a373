/** The tasks among which a virtual IP balances, in groups that are written to the kernel separately (VIP30). Pure. */

/** A larger pool is split into `GROUPS` groups. */
export const UNGROUPED_MAX = 256;
export const GROUPS = 64;

/** Lists of addresses: one, or `GROUPS` of which some may be empty. An unchanged list stays the same object. */
export type Groups = readonly (readonly string[])[];

type Backend = { readonly address: string; readonly isLocal?: boolean };

/** It depends only on the address, because workers that share a Docker Engine write the same chains. */
function groupOf(address: string, groups: number): number {
  let hash = 0;
  for (const part of address.split('.')) hash = hash * 31 + Number(part);
  return hash % groups;
}

export const includes = (groups: Groups, address: string): boolean =>
  groups[groupOf(address, groups.length)]?.includes(address) === true;

/** Whether `after` lacks an address of `before`. */
export function hasLost(before: Groups, after: Groups): boolean {
  if (before.length !== after.length) return hasLost([before.flat()], [after.flat()]);
  return before.some(
    (group, at) => group !== after[at] && !new Set(group).isSubsetOf(new Set(after[at])),
  );
}

export class BackendPool {
  #size = 0;
  #backends = [new Set<Backend>()];
  #groups: (readonly string[] | undefined)[] = [];

  get size(): number {
    return this.#size;
  }

  set(backend: Backend, isPresent: boolean): void {
    const at = groupOf(backend.address, this.#backends.length);
    if (isPresent) this.#backends[at]?.add(backend);
    else this.#backends[at]?.delete(backend);
    this.#size += isPresent ? 1 : -1;
    this.#groups[at] = undefined;
  }

  groups(): Groups {
    const count = this.#size > UNGROUPED_MAX ? GROUPS : 1;
    if (count !== this.#backends.length) {
      const all = this.#backends.flatMap((group) => [...group]);
      this.#backends = Array.from({ length: count }, () => new Set());
      this.#groups = [];
      for (const one of all) this.#backends[groupOf(one.address, count)]?.add(one);
    }
    return this.#backends.map((group, at) => (this.#groups[at] ??= ordered(group)));
  }
}

/** The order decides where a new rule starts. With local tasks first, not all hosts start at the same task. */
function ordered(backends: ReadonlySet<Backend>): readonly string[] {
  const local: string[] = [];
  const remote: string[] = [];
  for (const { address, isLocal } of backends) (isLocal === true ? local : remote).push(address);
  return [...local.toSorted(), ...remote.toSorted()];
}
