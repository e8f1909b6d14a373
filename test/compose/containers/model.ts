/** A project as Docker Compose reads it. */
import { resolve } from 'node:path';
import { isWithin } from '../../../src/shared/model/data/data.ts';

/** Projects are copied to directories below this one. */
export const HOME = '/root';

type Table<T> = Readonly<Record<string, T>>;
type Mount = { readonly type?: string; readonly source?: string; readonly target?: string };

export type Service = {
  readonly container_name?: string;
  readonly ports?: readonly { readonly published?: string }[];
  readonly deploy?: { readonly placement?: { readonly constraints?: readonly string[] } };
  readonly image?: string;
  readonly user?: string;
  readonly group_add?: readonly string[];
  readonly depends_on?: Table<{ readonly condition: string }>;
  readonly volumes?: readonly Mount[];
  readonly volumes_from?: readonly string[];
  readonly devices?: readonly Mount[];
  readonly secrets?: readonly Mount[];
  readonly configs?: readonly Mount[];
};

type Resource = {
  readonly name: string;
  readonly external?: boolean;
  readonly ipam?: { readonly config?: unknown };
  readonly file?: string;
  readonly driver_opts?: Table<string>;
};

/** The output of `docker-compose config`. */
export type Model = { readonly name: string; readonly services: Table<Service> } & Partial<
  Readonly<Record<'networks' | 'volumes' | 'secrets' | 'configs', Table<Resource>>>
>;

export const namesOf = (table: Table<Resource> = {}): readonly string[] =>
  Object.values(table).map(({ name }) => name);

export const externalNames = (table: Table<Resource> = {}): readonly string[] =>
  Object.values(table).flatMap(({ name, external }) => (external === true ? name : []));

/** Compose copies a secret or config that has no file into the container. */
export const copiedPathsOf = (service: Service, model: Model): readonly string[] =>
  (['secrets', 'configs'] as const).flatMap((kind) =>
    (service[kind] ?? [])
      .filter(({ source = '' }) => model[kind]?.[source]?.file === undefined)
      .map(({ source = '', target = source }) =>
        resolve(kind === 'secrets' ? '/run/secrets' : '/', target),
      ),
  );

function writesThroughMount(service: Service, model: Model): boolean {
  return copiedPathsOf(service, model).some(
    (path) =>
      service.volumes_from !== undefined ||
      service.volumes?.some(({ target = '' }) => isWithin(path, resolve('/', target))),
  );
}

/** What Compose or the engine would do themselves, where the stand-in runtime cannot prevent it. */
export function whyUnsafe(model: Model): string | undefined {
  for (const [name, service] of Object.entries(model.services)) {
    if ('provider' in service || 'models' in service) return `service ${name} runs a plugin`;
    if (writesThroughMount(service, model)) return `service ${name} copies a file into a mount`;
  }
  const mounted = Object.values(model.volumes ?? {}).find(
    ({ driver_opts }) => !['none', 'bind', 'tmpfs'].includes(driver_opts?.['type'] ?? 'none'),
  );
  return mounted && `volume ${mounted.name} mounts a file system`;
}

/** An image keeps its name, by which Skein knows some programs. No stand-in can have its digest. */
export const imageOf = ({ image }: Service, { name }: Model): string =>
  image?.replace(/(?::latest)?(?:@.*)?$/, '') ?? `stand-in.invalid/${name}`;

function claimsOf(model: Model): ReadonlySet<string> {
  const ofServices = Object.values(model.services).flatMap((service) => [
    imageOf(service, model).split('/').at(-1),
    service.container_name,
    ...(service.ports ?? []).map(({ published }) => published),
  ]);
  return new Set([
    ...ofServices.filter((claim) => claim !== undefined),
    ...namesOf(model.networks),
    ...namesOf(model.volumes),
  ]);
}

const hasSubnet = ({ networks = {} }: Model): boolean =>
  Object.values(networks).some(({ ipam }) => ipam?.config !== undefined);

/** Whether two projects cannot be on one host at the same time. */
export const conflict = (a: Model, b: Model): boolean =>
  (hasSubnet(a) && hasSubnet(b)) || !claimsOf(a).isDisjointFrom(claimsOf(b));
