/** The idiom `./src:/src` with the anonymous volume `/src/node_modules`, which holds no data to keep (ANON4). */
import type { TaskSpec } from '../wire/gen/specs.ts';
import { isWithin } from './data.ts';
import { cleanPath } from './docker-socket.ts';
import { anonymousTargetsOf } from './node-data.ts';
import { archivesOf, originOf } from './sent-archives.ts';

/** A path such as `/src/uploads` may hold real data, so only what tools can generate again counts. */
const GENERATED =
  /\/(?:node_modules|vendor|\.?venv|__pycache__|\.next|\.nuxt|\.svelte-kit|\.angular|dist)$/;

/** Whether the spec declares an anonymous volume at this path only to hide that part of a sent directory. */
export function masksSentPath(spec: TaskSpec, target: string): boolean {
  const { runtime } = spec;
  if (runtime?.case !== 'container' || !GENERATED.test(target)) return false;
  const sent = [
    ...archivesOf(runtime.value).keys(),
    ...runtime.value.mounts
      .filter((mount) => originOf(mount))
      .map((mount) => cleanPath(mount.target)),
  ];
  return anonymousTargetsOf(spec).includes(target) && sent.some((path) => isWithin(target, path));
}
