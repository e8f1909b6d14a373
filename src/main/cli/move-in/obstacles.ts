/** What would make a move fail after Compose's containers have stopped (MOVE10). */
import type { MoveIn } from '../../../shared/client/deploy/move-in/plan.ts';
import { collides, neededPorts, portText } from '../../../shared/client/deploy/move-in/ports.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { TRAFFIC_ARGUMENT } from '../../network/traffic/locate.ts';
import type { Listener, Survey } from './survey.ts';

/** The data may grow until the containers stop, and the services need room to start. */
const SPACE_FACTOR = 1.1;

function holderText({ program, port }: Listener): string {
  if (program.startsWith('docker'))
    return `the container that "docker ps --filter publish=${port}" lists`;
  return program === '' ? 'another program' : `the program ${program}`;
}

export function* obstaclesOf(
  { hostname, replaced, copies }: MoveIn,
  { listeners, attached, sizes, freeBytes, root }: Survey,
  created: readonly ServiceSpec[],
): Iterable<string> {
  const freed = replaced.flatMap(({ ports }) => ports);
  const staying = listeners.filter(
    (each) =>
      !freed.some((port) => collides(port, each)) &&
      !replaced.some(({ id }) => each.process.includes(id)) &&
      !each.process.includes(` ${TRAFFIC_ARGUMENT} `),
  );
  // A stopped project loses nothing if a port is taken, and the node's proxy may have other ports than the usual ones.
  for (const spec of replaced.some(({ isRunning }) => isRunning) ? created : []) {
    const needed = neededPorts(spec);
    const holder = staying.find((each) => needed.some((port) => collides(port, each)));
    if (holder !== undefined)
      yield `cannot start service ${spec.annotations.name}: ${holderText(holder)} holds ${portText(holder)} on node ${hostname}; stop it, or use another port`;
  }
  for (const name of new Set(attached).difference(new Set(replaced.map((each) => each.name))))
    yield `cannot free the subnet of Docker Compose's network: container ${name} on node ${hostname} uses it; stop that container, or choose another subnet`;
  for (const [at, { volume, directory, target }] of copies.entries()) {
    if (sizes[at] === undefined)
      yield `cannot copy ${directory || target} into volume ${volume}: it is no directory on node ${hostname}`;
  }
  const bytes = Math.ceil(SPACE_FACTOR * sizes.reduce((sum: number, size = 0) => sum + size, 0));
  if (bytes > freeBytes)
    yield `cannot copy Docker Compose's data: that needs ${sizeText(bytes)} in ${root} on node ${hostname}, which has ${sizeText(freeBytes)} free; make room, or mount the directories by their absolute paths`;
}
