/**
 * Templates in container specs and in the payloads of secrets and configs.
 *
 * The control API expands a spec once at create, with a made-up task, to refuse bad fields; the
 * worker expands it for each task. In a spec, templates stand in the values of environment variables,
 * in mounts, and in the host name.
 */
import type { Config, Secret, Task } from '../../wire/gen/objects.ts';
import type { ContainerSpec } from '../../wire/gen/specs.ts';
import type { Driver, Mount, Platform } from '../../wire/gen/types.ts';
import { taskName } from '../names.ts';
import {
  Budget,
  growing,
  separators,
  TEMPLATE_LIMITS,
  type TemplateLimits,
} from '../../template/budget.ts';
import { TemplateError } from '../../template/error.ts';
import { Template, type TemplateOptions } from '../../template/template.ts';
import {
  type TemplateFunction,
  type TemplateRecord,
  type TemplateValue,
  textOf,
} from '../../template/values.ts';

/** What is known of the node that a template is expanded on. */
export type TemplateNode = {
  readonly hostname: string;
  readonly platform: Pick<Platform, 'architecture' | 'os'> | undefined;
};

/** The root of a task's templates: `.Service`, `.Node`, `.Task`. */
export function templateContext(task: Task, node: TemplateNode): TemplateRecord {
  const slot = task.slot === 0 ? task.nodeId : String(task.slot);
  const service = task.serviceAnnotations;
  return {
    Service: {
      ID: task.serviceId,
      Name: service.name,
      Labels: new Map(Object.entries(service.labels)),
    },
    Node: {
      ID: task.nodeId,
      Hostname: node.hostname,
      Platform: {
        Architecture: node.platform?.architecture ?? '',
        OS: node.platform?.os ?? '',
      },
    },
    Task: { ID: task.id, Name: taskName(task), Slot: slot },
  };
}

/** `join SEPARATOR TEXT...`, as SwarmKit has it in these templates. */
const join = growing(
  (separator, ...texts) =>
    texts.map((text) => textOf(text, 'join')).join(textOf(separator, 'join')),
  (separator, ...texts) => separators(texts.length, separator),
);

/** What is not there is an error, never an empty text. */
export function expandTemplate(
  text: string,
  context: TemplateRecord,
  { functions = {}, budget = new Budget() }: Omit<TemplateOptions, 'isStrict'> = {},
): string {
  if (!text.includes('{{')) return text;
  const options = { functions: { join, ...functions }, isStrict: true, budget };
  return new Template(text, options).expand(context);
}

/**
 * The spec with its templates expanded. They share one budget.
 *
 * @throws TemplateError `expanding env failed: …`, `expanding mounts failed: …` or
 *   `expanding hostname failed: …`
 */
export function expandContainerSpec(
  spec: ContainerSpec,
  context: TemplateRecord,
  limits: TemplateLimits = TEMPLATE_LIMITS.task,
): ContainerSpec {
  const budget = new Budget(limits);
  return mapTemplates(spec, (text, part, name) => {
    try {
      return expandTemplate(text, context, { budget });
    } catch (error) {
      if (!(error instanceof TemplateError)) throw error;
      const where = name === undefined ? '' : ` (variable ${name})`;
      throw new TemplateError(
        `expanding ${part} failed: ${error.message}${where}; for a literal {{, write ${LITERAL_BRACES}`,
        { cause: error },
      );
    }
  });
}

/** The template that prints `{{`. */
export const LITERAL_BRACES = '{{"{{"}}';

/** Changes each text of a spec that may be a template. The name of a variable is never one. */
export function mapTemplates(
  spec: ContainerSpec,
  change: (text: string, part: 'env' | 'mounts' | 'hostname', variable?: string) => string,
): ContainerSpec {
  return {
    ...spec,
    env: spec.env.map((entry) => {
      const end = entry.indexOf('=');
      if (end < 0) return entry;
      const name = entry.slice(0, end);
      return `${name}=${change(entry.slice(end + 1), 'env', name)}`;
    }),
    mounts: spec.mounts.map((mount) => expandMount(mount, (text) => change(text, 'mounts'))),
    hostname: change(spec.hostname, 'hostname'),
  };
}

function expandMount(mount: Mount, expand: (text: string) => string): Mount {
  const values = (map: Readonly<Record<string, string>>): Record<string, string> =>
    Object.fromEntries(Object.entries(map).map(([key, value]) => [key, expand(value)]));
  const options = mount.volumeOptions;
  const driver = options?.driverConfig;
  return {
    ...mount,
    source: expand(mount.source),
    target: expand(mount.target),
    volumeOptions: options && {
      ...options,
      labels: values(options.labels),
      driverConfig: driver && { ...driver, options: values(driver.options) },
    },
  };
}

function wrapped<T>(prefix: string, expand: () => T): T {
  try {
    return expand();
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw new TemplateError(`${prefix}: ${error.message}`, { cause: error });
  }
}

/** What a payload's template may look up among the task's own references. */
export type PayloadSources = {
  readonly context: TemplateRecord;
  /** The task's spec, with its environment expanded. */
  readonly spec: ContainerSpec;
  /** Throws when the task may not see it or it is not there. */
  readonly secret: (id: string) => Secret;
  readonly config: (id: string) => Config;
};

export type ExpandedPayload = {
  readonly data: Uint8Array;
  /** A config that drew in a secret: to be kept as a secret is. */
  readonly sensitive: boolean;
};

/** The driver name of a templated payload. */
const TEMPLATING = 'golang';

/**
 * The payload of a secret or config for one task. Without a templating driver it is the data as
 * stored.
 *
 * @param what how errors name it, e.g. `secret db`
 * @throws TemplateError `failed to expand templated <what>: …`
 */
export function expandPayload(
  what: string,
  payload: { readonly data: Uint8Array; readonly templating: Driver | undefined },
  sources: PayloadSources,
): ExpandedPayload {
  const { data, templating } = payload;
  if (templating === undefined) return { data, sensitive: false };
  return wrapped(`failed to expand templated ${what}`, () => {
    if (templating.name !== TEMPLATING) throw new TemplateError('unrecognized template type');
    let sensitive = false;
    const functions = payloadFunctions(sources, () => (sensitive = true));
    const expanded = expandTemplate(text(data), sources.context, { functions });
    return { data: Buffer.from(expanded, 'utf8'), sensitive };
  });
}

const text = (data: Uint8Array): string => Buffer.from(data).toString('utf8');

const target = (value: TemplateValue): string => textOf(value, 'a target');

function payloadFunctions(
  { spec, secret, config }: PayloadSources,
  tookSecret: () => void,
): Readonly<Record<string, TemplateFunction>> {
  return {
    secret: (name) => {
      const found = spec.secrets.find((reference) => reference.target?.value.name === name);
      if (found === undefined) throw new TemplateError(`secret target ${target(name)} not found`);
      tookSecret();
      return text(secret(found.secretId).spec.data);
    },
    config: (name) => {
      const found = spec.configs.find(
        (reference) => reference.target?.case === 'file' && reference.target.value.name === name,
      );
      if (found === undefined) throw new TemplateError(`config target ${target(name)} not found`);
      return text(config(found.configId).spec.data);
    },
    env: (name) => {
      const prefix = `${target(name)}=`;
      return spec.env.find((entry) => entry.startsWith(prefix))?.slice(prefix.length) ?? '';
    },
  };
}
