/** Takes a stack out of the cluster, whoever brought it: `skein stack deploy`, `skein up` or Docker. */
import { CommandError } from '../../cli/command-error.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { ofStack } from '../../../shared/stack/labels.ts';
import { tasksHaveToEnd } from '../ending.ts';

/** @throws CommandError when nothing belongs to the stack */
export async function removeStack(control: Control, name: string): Promise<void> {
  const services = ofStack(name, (await control.ListServices({})).services);
  const secrets = ofStack(name, (await control.ListSecrets({})).secrets);
  const configs = ofStack(name, (await control.ListConfigs({})).configs);
  const networks = ofStack(name, (await control.ListNetworks({})).networks);
  if (services.length + secrets.length + configs.length + networks.length === 0) {
    throw new CommandError(`nothing in the cluster belongs to a stack ${name}`);
  }
  for (const { id } of services) await control.RemoveService({ serviceId: id });
  await tasksHaveToEnd(
    control,
    services.map(({ id }) => id),
  );
  for (const { id } of secrets) await control.RemoveSecret({ secretId: id });
  for (const { id } of configs) await control.RemoveConfig({ configId: id });
  for (const { id } of networks) await control.RemoveNetwork({ networkId: id });
}
