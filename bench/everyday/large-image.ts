/** A deploy of one changed line in a large image, until the image is sent. Each side has its own engine and manager. */
import assert from 'node:assert/strict';
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BuildMachine, type ENGINES } from '../../test/support/build-machine.ts';
import { Lab } from '../../test/support/lab.ts';

export const LARGE_ROWS = { large: 'classic', 'large-containerd': 'containerd' } as const;

/** The first two deploys on a host are slower than later ones, and are reported separately. */
export const EARLY_DEPLOYS = ['first deploy', 'second deploy'] as const;

type Plan = { readonly store: keyof typeof ENGINES; readonly mib: number; readonly rounds: number };

/** Fills a file with copies of the Node binary, so that it compresses like a real program. */
function fill(path: string, bytes: number): void {
  const program = readFileSync(process.execPath);
  for (let left = bytes; left > 0; left -= program.length)
    appendFileSync(path, program.subarray(0, left));
}

/**
 * Returns each side's deploy times in seconds: those of `EARLY_DEPLOYS`, and then one per round.
 */
export async function measureLargeImage(
  commands: ReadonlyMap<string, readonly string[]>,
  { store, mib, rounds }: Plan,
): Promise<Map<string, number[]>> {
  using labs = new DisposableStack();
  const sides = [];
  for (const [name, skein] of commands) {
    const machine = await BuildMachine.start(labs.use(new Lab()), store);
    machine.write('compose.yaml', 'name: shop\nservices: { web: { build: app } }');
    await machine.run('mkdir', 'app', 'base');
    machine.write('base/Dockerfile', 'FROM scratch\nCOPY ballast /\n');
    fill(join(machine.project, 'base/ballast'), mib * 2 ** 20);
    await machine.run('docker', 'build', '--tag=base', 'base');
    machine.write('app/Dockerfile', 'FROM base\nCOPY web.js /\n');
    sides.push({ name, skein, machine });
  }
  const seconds = new Map<string, number[]>();
  for (let round = 0; round < EARLY_DEPLOYS.length + rounds; round += 1) {
    for (const { name, skein, machine } of round % 2 === 0 ? sides : sides.toReversed()) {
      machine.write('app/web.js', `const version = ${round};\n`);
      const startMs = performance.now();
      const output = await machine.run(...skein, 'stack', 'deploy', '--detach');
      seconds.getOrInsert(name, []).push((performance.now() - startMs) / 1000);
      assert.match(output, round === 0 ? /Sent 2 layers/ : /Sent 1 layer /);
    }
  }
  return seconds;
}
