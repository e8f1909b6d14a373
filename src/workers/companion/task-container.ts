/** Finds the container in which a Docker Engine runs a task. */
import type Docker from 'dockerode';
import { call } from '../../shared/host/docker/calls.ts';

/** Returns the container's ID. @throws Error if it is not running */
export async function runningContainer(docker: Docker, taskId: string): Promise<string> {
  const filters = { label: [`com.docker.swarm.task.id=${taskId}`] };
  // An image that was committed from a task has its labels, but only the task has its ID in its name.
  const labelled = await call(() => docker.listContainers({ filters }));
  const found = labelled.find(({ Names }) => Names.some((name) => name.endsWith(`.${taskId}`)));
  if (found === undefined) throw new Error("the task's container is not running");
  return found.Id;
}
