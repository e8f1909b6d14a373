/** The files that `--env-file` names. */
import { readFileSync } from 'node:fs';
import { textOf } from '../../../shared/stack/source/encoding.ts';
import { reading } from '../command-error.ts';

export const environmentFilesOf = (paths: readonly string[] = []): readonly string[] =>
  paths.map((path) => reading(`--env-file ${path}`, () => textOf(readFileSync(path), path)));
