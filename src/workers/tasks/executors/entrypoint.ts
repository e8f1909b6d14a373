import type { ContainerSpec } from '../../../shared/wire/gen/specs.ts';

/** As in Docker's API, one empty word means no entrypoint, not even the image's. */
export const entrypointOf = ({ command }: ContainerSpec): string[] =>
  command.length === 1 && command[0] === '' ? [] : [...command];
