/** Generates a small application from a seed. Every one works under Docker Compose. */
import { Dice } from '../dice.ts';

export type Mount =
  | {
      /** `absolute` is missing on the hosts, `empty` is an empty `./state`, and `directory` is `./conf` with files. */
      readonly kind: 'volume' | 'shared-tmpfs' | 'absolute' | 'empty' | 'directory' | 'file';
      readonly isReadOnly: boolean;
    }
  | { readonly kind: 'tmpfs'; readonly options: string };

export type Condition = 'service_started' | 'service_healthy' | 'service_completed_successfully';

export type Service = {
  readonly name: string;
  /** Set for a one-shot service. The others serve HTTP on `port`. */
  exitCode?: number;
  readonly port: number;
  replicas: number;
  restart?: string;
  user?: string;
  hostname?: string;
  containerName?: string;
  alias?: string;
  health?: 'localhost' | 'own name' | 'slow start';
  published?: number;
  volumesFrom?: string;
  networkOf?: string;
  readonly dependsOn: Record<string, Condition>;
  /** As written in the file. */
  readonly environment: Record<string, string>;
  readonly mounts: Mount[];
};

export type App = {
  readonly name: string;
  readonly services: readonly Service[];
  readonly network: string;
  /** Of the file that is mounted by itself. */
  readonly fileMode: number;
  readonly crash: { readonly service: string; readonly exitCode: number };
  /** What changes before the second deploy. */
  readonly edit:
    | { readonly kind: 'nothing' | 'directory' | 'file' }
    | { readonly kind: 'variable'; readonly service: string };
  readonly ending: 'stop' | 'down';
  /** What was drawn, for the tally. */
  readonly features: readonly string[];
};

export const isServer = ({ exitCode }: Service): boolean => exitCode === undefined;

export const isWritable = (mount: Mount): boolean => mount.kind === 'tmpfs' || !mount.isReadOnly;

/** With those that it has through `volumes_from`. */
export function mountsOf(app: Pick<App, 'services'>, service: Service): readonly Mount[] {
  const inherited = app.services.find(({ name }) => name === service.volumesFrom)?.mounts ?? [];
  return [...service.mounts, ...inherited.filter(({ kind }) => kind !== 'tmpfs')];
}

const VALUES = [
  '{{ year }}/{{ title }}',
  '{{.Name}}',
  '{"a":{"b":1}}',
  '{{unclosed',
  '$$HOME',
  'a$${b}c',
  '${GREETING} {{ name }}',
  '${UNSET:-fallback}',
];
const RESTARTS = [undefined, undefined, 'no', 'on-failure', 'always', 'unless-stopped'];
const TMPFS_OPTIONS = ['', 'exec', 'uid=1000,gid=1000,mode=700', 'size=1m,mode=1770,gid=1000'];

class Generator {
  readonly #dice: Dice;
  readonly #seed: number;
  readonly #without: string | undefined;
  readonly #features = new Set<string>();
  readonly #services: Service[] = [];

  constructor(seed: number, without: string | undefined) {
    this.#dice = new Dice(seed);
    this.#seed = seed;
    this.#without = without;
  }

  #has(feature: string, probability: number): boolean {
    const isDrawn = this.#dice.chance(probability) && feature !== this.#without;
    if (isDrawn) this.#features.add(feature);
    return isDrawn;
  }

  #pick<T>(feature: string, choices: readonly T[]): T {
    const { choice } = this.#dice.pick(choices.map((each) => ({ choice: each })));
    this.#features.add(`${feature}: ${String(choice ?? '') || 'unset'}`);
    return choice;
  }

  #add(name: string): Service {
    const port = 8000 + this.#services.length;
    const service = { name, port, replicas: 1, dependsOn: {}, environment: {}, mounts: [] };
    this.#services.push(service);
    return service;
  }

  #server(name: string): Service {
    const service = this.#add(name);
    const restart = this.#pick('restart', RESTARTS);
    if (restart !== undefined) service.restart = restart;
    const user = this.#pick('user', [undefined, undefined, '1000:1000', 'app']);
    if (user !== undefined) service.user = user;
    if (this.#has('variables', 0.4))
      for (const [at, value] of this.#dice.some(VALUES).entries())
        service.environment[`VALUE_${at}`] = value;
    if (this.#has('tmpfs', 0.2))
      service.mounts.push({ kind: 'tmpfs', options: this.#pick('tmpfs', TMPFS_OPTIONS) });
    return service;
  }

  #names(service: Service): void {
    if (this.#has('alias', 0.25)) service.alias = `${service.name}.internal`;
    if (service.replicas > 1) return;
    if (this.#has('hostname', 0.15)) service.hostname = `${service.name}-host`;
    if (this.#has('container_name', 0.25)) service.containerName = `${service.name}_${this.#seed}`;
  }

  #storage(): void {
    const chances = [
      ['volume', 0.45],
      ['shared-tmpfs', 0.12],
      ['absolute', 0.25],
      ['empty', 0.25],
      ['directory', 0.4],
      ['file', 0.35],
    ] as const;
    for (const [kind, probability] of chances) {
      const isSent = kind === 'directory' || kind === 'file';
      const candidates = this.#services.filter(
        (service) =>
          service.volumesFrom === undefined &&
          // Docker creates a missing directory for root.
          (kind !== 'absolute' || service.user === undefined) &&
          (isServer(service) || kind === 'volume'),
      );
      if (candidates.length === 0 || !this.#has(`mount: ${kind}`, probability)) continue;
      const users = this.#dice.some(candidates);
      if (users.length > 1) this.#features.add(`shared by services: ${kind}`);
      for (const [at, service] of users.entries()) {
        const isReadOnly = (isSent || at > 0) && this.#has(`read-only: ${kind}`, 0.4);
        service.mounts.push({ kind, isReadOnly });
      }
    }
  }

  #oneShot(db: Service, web: Service): void {
    const seed = this.#add('seed');
    const isAwaited = this.#has('depends_on: service_completed_successfully', 0.5);
    const fails = !isAwaited && this.#has('one-shot that fails', 0.25);
    seed.exitCode = fails ? 1 : 0;
    const restarts = fails ? ['no', 'on-failure:1'] : [undefined, undefined, 'no', 'on-failure'];
    const restart = this.#pick('one-shot restart', restarts);
    if (restart !== undefined) seed.restart = restart;
    if (isAwaited) web.dependsOn['seed'] = 'service_completed_successfully';
    this.#dependency(seed, db);
  }

  #dependency(service: Service, on: Service): void {
    // Compose gives up on a dependency that is unhealthy, even if it recovers.
    const isChecked = on.health !== undefined && on.health !== 'slow start';
    if (isChecked && this.#has('depends_on: service_healthy', 0.7))
      service.dependsOn[on.name] = 'service_healthy';
    else if (this.#has('depends_on: service_started', 0.3))
      service.dependsOn[on.name] = 'service_started';
  }

  #sidecar(db: Service): void {
    const sidecar = this.#server('sidecar');
    if (this.#has('volumes_from', 0.5)) sidecar.volumesFrom = db.name;
    if (this.#has('network_mode: service', 0.4)) sidecar.networkOf = db.name;
    else this.#names(sidecar);
  }

  #edit(): App['edit'] {
    const mounted = new Set(this.#services.flatMap(({ mounts }) => mounts.map(({ kind }) => kind)));
    const sent = (['directory', 'file'] as const).filter((kind) => mounted.has(kind));
    const kind = this.#pick('edit', ['nothing', 'variable', ...sent] as const);
    if (kind !== 'variable') return { kind };
    // Compose refers to the lender of volumes by its container's ID, and so needlessly replaces the borrower with it.
    const lender = this.#services.find(
      ({ volumesFrom, networkOf }) => volumesFrom !== undefined && networkOf === undefined,
    )?.volumesFrom;
    const servers = this.#services.filter((each) => isServer(each) && each.name !== lender);
    return { kind, service: this.#dice.pick(servers).name };
  }

  generate(): App {
    const [db, web] = [this.#server('db'), this.#server('web')];
    if (this.#has('replicas', 0.3)) web.replicas = 2;
    // On one host, two replicas cannot publish the same port.
    else if (this.#has('ports', 0.55)) web.published = 20_000 + (this.#seed % 10_000);
    for (const service of [db, web]) this.#names(service);
    if (this.#has('healthcheck', 0.5))
      db.health = this.#pick('healthcheck', ['localhost', 'own name', 'slow start'] as const);
    this.#dependency(web, db);
    if (this.#has('one-shot', 0.35)) this.#oneShot(db, web);
    else if (this.#has('third server', 0.4)) this.#sidecar(db);
    this.#storage();
    const lendsNothing =
      this.#features.has('volumes_from') && db.mounts.every(({ kind }) => kind === 'tmpfs');
    if (lendsNothing && !this.#has('volumes_from without volumes', 0.25))
      db.mounts.push({ kind: 'volume', isReadOnly: false });
    const services = this.#services;
    const hasFile = this.#features.has('mount: file');
    // Under Compose, a container loses its network permanently when the network's owner restarts.
    const victims = services.filter(
      (service) => isServer(service) && services.every((each) => each.networkOf !== service.name),
    );
    return {
      name: `shop${this.#seed}`,
      services,
      network: this.#has('named network', 0.2) ? 'back' : 'default',
      fileMode: hasFile
        ? Number.parseInt(this.#pick('file mode', ['644', '600', '755']), 8)
        : 0o644,
      crash: { service: this.#dice.pick(victims).name, exitCode: this.#pick('crash', [0, 1]) },
      edit: this.#edit(),
      ending: this.#pick('ending', ['stop', 'down'] as const),
      features: [...this.#features],
    };
  }
}

/** @param without a feature to leave out */
export const generatedApp = (seed: number, without?: string): App =>
  new Generator(seed, without).generate();
