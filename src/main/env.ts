/** The real time, luck and ids: the one place of the main thread that touches them. */
import { randomFillSync } from 'node:crypto';
import { idFrom } from '../shared/kit/base36.ts';
import type { Env } from '../shared/kit/env.ts';

const ID_BYTES = 17;
/** Luck for some ids: asking for it costs as much as making an id of it. */
const pool = new Uint8Array(ID_BYTES * 256);
let left = 0;

function newId(): string {
  if (left === 0) left = randomFillSync(pool).length;
  left -= ID_BYTES;
  return idFrom(pool, left);
}

export const realEnv: Env = {
  nowMs: () => Date.now(),
  randBelow: (limit) => Math.floor(Math.random() * limit),
  newId,
};
