import { codeUnit } from '../../../../shared/kit/code-unit.ts';

/** FNV-1a over the characters, folded so that the low bits depend on all of them. */
export function hashOf(id: string): number {
  const { length } = id;
  let hash = 0x811c_9dc5 | 0;
  for (let i = 0; i < length; i += 1) hash = Math.imul(hash ^ codeUnit(id, i), 0x0100_0193);
  return hash ^ (hash >>> 15);
}
