/** Services that no node of the cluster could ever run are refused before anything tries. */
import { RUNTIME_NONE } from '../model/nodes/plugins.ts';
import type { Node } from '../wire/gen/objects.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../wire/gen/specs.ts';
import type { Control } from './cluster.ts';
import { containerOf } from '../spec/edit.ts';
import { type Diagnosis, serviceObject, skeinCommand } from './diagnosis/diagnosis.ts';
import { ClientError } from './errors.ts';
import { factOf, FACTS } from '../model/nodes/facts.ts';

/** What a node runs tasks as; a stock engine says nothing of it. */
const runtimeOf = (node: Node): string => factOf(node, FACTS.runtime) ?? 'docker';

export function hasCommand(spec: ServiceSpec): boolean {
  const { command, args } = containerOf(spec);
  return command.length + args.length > 0;
}

/** Whether every node that takes tasks runs them as plain processes. */
export function onlyProcesses(nodes: readonly Node[]): boolean {
  const runtimes = nodes
    .filter(({ spec }) => spec.availability !== NodeSpecAvailability.DRAIN)
    .map(runtimeOf)
    .filter((name) => name !== RUNTIME_NONE);
  return runtimes.length > 0 && runtimes.every((name) => name === 'process');
}

export const hasDockerRuntime = (node: Node): boolean => runtimeOf(node) === 'docker';

export const hasDockerNode = async (control: Pick<Control, 'ListNodes'>): Promise<boolean> =>
  (await control.ListNodes({})).nodes.some(hasDockerRuntime);

export const hasOnlyProcesses = async (control: Pick<Control, 'ListNodes'>): Promise<boolean> =>
  onlyProcesses((await control.ListNodes({})).nodes);

/** For a service without a command, where all nodes run plain processes. */
export function commandMissing(spec: ServiceSpec): Diagnosis {
  const object = serviceObject({ id: '', spec });
  const { image } = containerOf(spec);
  const message =
    `service ${object.name} has no command, and every node runs tasks as processes, without ` +
    `images; add a command after ${image}, or start a worker on a host with Docker Engine`;
  const command = skeinCommand('service', 'create', '--name', object.name, image, 'COMMAND');
  return { code: 'command-missing', object, message, command };
}

/** One diagnosis for each of these services that no node could run. */
export async function diagnoseRunnable(
  control: Control,
  specs: readonly ServiceSpec[],
): Promise<readonly Diagnosis[]> {
  const bare = specs.filter((spec) => !hasCommand(spec));
  return bare.length > 0 && (await hasOnlyProcesses(control)) ? bare.map(commandMissing) : [];
}

/** @throws ClientError for a service without a command where all nodes run plain processes */
export async function refuseCommandless(
  control: Control,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const [first] = await diagnoseRunnable(control, specs);
  if (first !== undefined) throw new ClientError('refused', first.message);
}
