/** Surveyed servers for tests of the plan. */
import assert from 'node:assert/strict';
import { factsIn } from '../../setup/facts.ts';
import { networkIn } from '../../setup/host-network.ts';
import type { Shell } from '../../setup/ports.ts';
import type { Server } from '../file.ts';
import type { Reachable } from '../survey.ts';

const NO_SHELL: Shell = () => assert.fail('no script should run');

/** @param found the lines that the inspection prints, separated by "; " */
export function surveyed(
  server: Server,
  found: string,
  dialled?: string,
  shell = NO_SHELL,
): Reachable {
  const output = found.replaceAll('; ', '\n');
  const host = {
    ...networkIn(output, dialled),
    name: server.address.host,
    ssh: server.address,
    shell,
  };
  return { ...server, facts: factsIn(output), host };
}
