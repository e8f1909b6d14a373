/**
 * Secrets whose values are kept elsewhere: a plugin of Docker's secret provider protocol is asked for them when
 * a task that needs them is assigned.
 */
import { taskName } from '../../../shared/model/names.ts';
import type { Secret, Task } from '../../../shared/wire/gen/objects.ts';
import { callPlugin } from './call-plugin.ts';
import { findPlugin, type PluginAddress, PluginError } from './find-plugin.ts';

const CAPABILITY = 'secretprovider';
/** The first size that is too large for a secret, in bytes. */
const VALUE_BYTES = 512_000;

export type GivenSecret = {
  readonly value: Uint8Array;
  /** It is for this task and no other. */
  readonly isForOne: boolean;
};

export type SecretDrivers = {
  /** What keeps this name from being that of a driver, in words; undefined when nothing does. */
  readonly problem: (name: string) => Promise<string | undefined>;
  /** @throws PluginError */
  readonly get: (secret: Secret, task: Task) => Promise<GivenSecret>;
};

const textOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

export function secretDrivers(directories: readonly string[]): SecretDrivers {
  const find = async (name: string): Promise<PluginAddress> => {
    const address = await findPlugin(directories, name);
    if (address !== undefined) return address;
    throw new PluginError('not found: this manager has no secret driver of that name');
  };
  return {
    problem: async (name) => {
      try {
        const { Implements: kinds } = await callPlugin(await find(name), '/Plugin.Activate', {});
        const isOne = Array.isArray(kinds) && kinds.includes(CAPABILITY);
        return isOne ? undefined : 'is not a secret driver';
      } catch (error) {
        return error instanceof PluginError ? textOf(error) : `cannot be used: ${textOf(error)}`;
      }
    },
    get: async (secret, task) => {
      const name = secret.spec.driver?.name ?? '';
      try {
        const body = requestFor(secret, task);
        return given(await callPlugin(await find(name), '/SecretProvider.GetSecret', body));
      } catch (error) {
        const { name: secretName } = secret.spec.annotations;
        const text = `secret ${secretName}: plugin "${name}": ${textOf(error)}`;
        throw new PluginError(text, { cause: error });
      }
    },
  };
}

/** As a Docker manager asks: what is empty is left out. */
function requestFor({ spec }: Secret, task: Task): object {
  const { runtime } = task.spec;
  const container = runtime?.case === 'container' ? runtime.value : undefined;
  const endpoint = task.endpoint?.spec;
  return withoutEmpty({
    SecretName: spec.annotations.name,
    SecretLabels: spec.annotations.labels,
    ServiceHostname: container?.hostname,
    ServiceID: task.serviceId,
    ServiceName: task.serviceAnnotations.name,
    ServiceLabels: task.serviceAnnotations.labels,
    TaskID: task.id,
    TaskName: taskName(task),
    TaskImage: container?.image,
    NodeID: task.nodeId,
    ServiceEndpointSpec:
      endpoint &&
      withoutEmpty({
        Mode: endpoint.mode,
        Ports: endpoint.ports.map((port) =>
          withoutEmpty({
            Name: port.name,
            Protocol: port.protocol,
            PublishedPort: port.publishedPort,
            TargetPort: port.targetPort,
            PublishMode: port.publishMode,
          }),
        ),
      }),
  });
}

const isEmpty = (value: unknown): boolean =>
  value === undefined ||
  value === '' ||
  value === 0 ||
  (typeof value === 'object' && value !== null && Object.keys(value).length === 0);

const withoutEmpty = (fields: Readonly<Record<string, unknown>>): object =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => !isEmpty(value)));

function given({ Value: text, DoNotReuse: isForOne }: Readonly<Record<string, unknown>>) {
  const value = Buffer.from(typeof text === 'string' ? text : '', 'base64');
  if (value.length === 0 || value.length >= VALUE_BYTES) {
    throw new PluginError('secret data must be larger than 0 and less than 512000 bytes');
  }
  return { value, isForOne: isForOne === true };
}
