/** Which anonymous volumes may hold data to keep, unlike `/src/node_modules` beside `./src:/src` (ANON19, ANON6). */
import type { ServiceSpec, TaskSpec } from '../../wire/gen/specs.ts';
import { isWithin } from './data.ts';
import { cleanPath } from '../tasks/docker-socket.ts';
import { anonymousTargetsOf } from './node-data.ts';
import { archivesOf, isSentDirectory } from './sent-archives.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';

/** A path such as `/src/uploads` may hold real data, so only what tools can generate again counts. */
const GENERATED =
  /\/(?:node_modules|vendor|\.?venv|__pycache__|\.next|\.nuxt|\.svelte-kit|\.angular|dist)$/;

/** Tools write caches beside the dependencies, which must not keep the next image's from arriving. */
const isGenerated = (spec: TaskSpec, target: string): boolean =>
  target.endsWith('/node_modules') ||
  (GENERATED.test(target) && anonymousTargetsOf(spec).includes(target));

/** Whether what a container writes to the anonymous volume at this path is to outlast it (ANON6). */
export const keepsWrites = (
  { annotations, task }: Pick<ServiceSpec, 'annotations' | 'task'>,
  target: string,
): boolean => hasComposeDefaults(annotations) && !isGenerated(task, target);

/** Whether the anonymous volume at this path only holds an image's dependencies. With Swarm's defaults, only one in a sent directory counts. */
export function followsImage(
  { annotations, task }: Pick<ServiceSpec, 'annotations' | 'task'>,
  target: string,
): boolean {
  const { runtime } = task;
  if (runtime?.case !== 'container' || !isGenerated(task, target)) return false;
  if (hasComposeDefaults(annotations)) return true;
  const sent = [
    ...archivesOf(runtime.value).keys(),
    ...runtime.value.mounts.filter(isSentDirectory).map((mount) => cleanPath(mount.target)),
  ];
  return sent.some((path) => isWithin(target, path));
}
