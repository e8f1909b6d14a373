/** The real disk and environment, for reading stack files. */
import { readFileSync } from 'node:fs';
import type { Surroundings } from '../../shared/stack/outside.ts';

/** This machine and this process. */
export const machine: Surroundings = {
  readFile: (path) => readFileSync(path),
  environment: process.env,
};
