/** What a stack means, as lines that can be compared. */
import { resolve } from 'node:path';
import * as v from 'valibot';
import { withComposeWords } from '../../src/shared/client/deploy/compose/written-settings.ts';
import { containerOf, withContainer } from '../../src/shared/spec/edit.ts';
import type { DesiredCluster } from '../../src/shared/stack/cluster-file.ts';

/** Lists whose order has no effect. */
const UNORDERED =
  /\.(?:hosts|aliases|capabilityAdd|capabilityDrop|groups|ports|mounts|constraints|secrets|configs)$/;

/** One line for each value that is not a default. */
function linesOf(value: unknown, path: string): readonly string[] {
  if (value instanceof Uint8Array) return linesOf(Buffer.from(value).toString(), path);
  if (Array.isArray(value)) {
    if (!UNORDERED.test(path)) return value.flatMap((item, at) => linesOf(item, `${path}.${at}`));
    return value.map((item) => `${path}[] ${linesOf(item, '').toSorted().join(' ')}`);
  }
  if (typeof value === 'object' && value !== null) {
    return Object.entries(value).flatMap(([key, inner]) => linesOf(inner, `${path}.${key}`));
  }
  if (typeof value === 'string') return [`${path}=${JSON.stringify(value)}`];
  const isScalar =
    typeof value === 'number' || typeof value === 'bigint' || typeof value === 'boolean';
  return isScalar && Boolean(value) ? [`${path}=${value}`] : [];
}

const byName = <T>(items: readonly T[], name: (item: T) => string): Record<string, T> =>
  Object.fromEntries(items.map((item) => [name(item), item]));

/** With the commands that a plan gives to new services. */
const servicesOf = (desired: DesiredCluster) =>
  desired.services.map((spec) => withComposeWords(spec, { desired }));

/** Everything that would be deployed. Unused secrets and configs are left out, as Compose leaves them out. */
export function deployed(stack: DesiredCluster): readonly string[] {
  const containers = stack.services.map(containerOf);
  const used = new Set([
    ...containers.flatMap(({ secrets }) => secrets.map(({ secretName }) => secretName)),
    ...containers.flatMap(({ configs }) => configs.map(({ configName }) => configName)),
  ]);
  const services = servicesOf(stack).map((spec) => {
    const { secrets, configs, mounts } = containerOf(spec);
    return withContainer(spec, {
      secrets: secrets.map((item) => withAbsoluteTarget(item, '/run/secrets')),
      configs: configs.map((item) => withAbsoluteTarget(item, '/')),
      mounts: mounts.map((mount) => ({
        ...mount,
        source: mount.source.startsWith('/') ? resolve(mount.source) : mount.source,
        target: resolve(mount.target),
      })),
    });
  });
  // Compose prints a file's absolute path, which only errors show.
  const payloads = [...stack.secrets, ...stack.configs].flatMap((payload) =>
    used.has(payload.name) ? { ...payload, source: undefined } : [],
  );
  return linesOf(
    {
      name: stack.name,
      service: byName(services, ({ annotations }) => annotations.name),
      network: byName(stack.networks, ({ annotations }) => annotations.name),
      payload: byName(payloads, ({ name }) => name),
    },
    '',
  );
}

type Container = ReturnType<typeof containerOf>;

function withAbsoluteTarget<T extends Container['secrets' | 'configs'][number]>(
  item: T,
  folder: string,
): T {
  const { target } = item;
  if (target?.case !== 'file') return item;
  return {
    ...item,
    target: { ...target, value: { ...target.value, name: resolve(folder, target.value.name) } },
  };
}

const text = v.pipe(
  v.string(),
  v.transform((value) => value.replaceAll('$$', '$')),
);
const words = v.nullish(v.array(text), []);
const COMPOSE_OUTPUT = v.object({
  name: v.string(),
  services: v.optional(
    v.record(
      v.string(),
      v.object({
        image: text,
        command: words,
        entrypoint: words,
        user: v.optional(text, ''),
        working_dir: v.optional(text, ''),
        environment: v.optional(v.record(v.string(), v.nullable(text)), {}),
        labels: v.optional(v.record(v.string(), text), {}),
        dns: words,
        cpu_shares: v.optional(v.number(), 0),
      }),
    ),
    {},
  ),
});

/** The main values of Compose's output, read without any of Skein's code. */
export function essentialsOfCompose(json: string): readonly string[] {
  const { name, services } = v.parse(COMPOSE_OUTPUT, JSON.parse(json));
  return Object.entries(services).flatMap(([service, { environment, image, ...rest }]) =>
    linesOf(
      { ...rest, environment, image: image.includes(':') ? image : `${image}:latest` },
      `${name}_${service}`,
    ),
  );
}

/** The same values of what Skein would deploy. */
export const essentialsOf = (stack: DesiredCluster): readonly string[] =>
  servicesOf(stack).flatMap((spec) => {
    const { image, args, command, user, dir, env, labels, dnsConfig } = containerOf(spec);
    const { 'com.docker.stack.namespace': _, 'com.skein.cpu-shares': shares = 0, ...own } = labels;
    const environment = Object.fromEntries(env.map((pair) => pair.split(/=(.*)/s)));
    const values = { image, command: args, entrypoint: command, user, working_dir: dir };
    return linesOf(
      {
        ...values,
        environment,
        labels: own,
        dns: dnsConfig?.nameservers,
        cpu_shares: Number(shares),
      },
      spec.annotations.name,
    );
  });

/** The lines that only one side has. A line that one side has more often counts too. */
export function differences(
  compose: readonly string[],
  skein: readonly string[],
): readonly string[] {
  const excess = new Map<string, number>();
  for (const line of compose) excess.set(line, (excess.get(line) ?? 0) + 1);
  for (const line of skein) excess.set(line, (excess.get(line) ?? 0) - 1);
  return [...excess]
    .filter(([, count]) => count !== 0)
    .map(([line, count]) => `${count > 0 ? 'Compose' : 'Skein  '} ${line}`);
}
