/** Whether a host has a pool, without loading the pool's code. */
import { access } from 'node:fs/promises';
import { configFileOf } from '../../model/data/pool.ts';

/** False also if this process cannot look into Docker's directory. */
export const hasPool = (dockerRoot: string): Promise<boolean> =>
  access(configFileOf(dockerRoot)).then(
    () => true,
    () => false,
  );
