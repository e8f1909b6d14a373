/** The Compose project of the stack `writers`: a service for each place in which a container can keep data. */
export const STACK = 'writers';
/** `local/base` with `VOLUME /data`. */
export const IMAGE_WITH_VOLUME = 'local/with-volume';
/** The nodes with this label may run the service `roaming`. */
export const ROAMING_LABEL = 'roaming';

export const PATHS = {
  /** The service's data. */
  saved: '/data/marks',
  /** The state of a service that saves only at its stop. Like memory, it ends with the process. */
  unsaved: '/dev/shm/marks',
  /** In the container itself, whatever the service mounts. */
  own: '/marks',
  ready: '/dev/shm/ready',
} as const;

export type Writer = {
  readonly name: string;
  readonly place: 'volume' | 'directory' | 'file' | 'image' | 'container';
  /** Of its mount. */
  readonly source?: string;
  readonly savesAtStop?: boolean;
  readonly replicas?: number;
  readonly hasRoute?: boolean;
  /** It may start on another node. */
  readonly roams?: boolean;
};

export const WRITERS: readonly Writer[] = [
  { name: 'volume', place: 'volume', source: 'data' },
  { name: 'volume-at-stop', place: 'volume', source: 'state', savesAtStop: true, hasRoute: true },
  { name: 'directory', place: 'directory', source: './uploads' },
  { name: 'directory-at-stop', place: 'directory', source: './site', savesAtStop: true },
  { name: 'file', place: 'file', source: './notes' },
  { name: 'file-shared', place: 'file', source: './users.json', replicas: 2 },
  { name: 'file-at-stop', place: 'file', source: './app.ini', savesAtStop: true },
  { name: 'image', place: 'image' },
  { name: 'image-at-stop', place: 'image', savesAtStop: true, hasRoute: true },
  { name: 'container-at-stop', place: 'container', savesAtStop: true },
  { name: 'roaming', place: 'container', roams: true },
];

/** The project's other files. Neither a name nor a content says that a file will be written. */
export const FILES: Readonly<Record<string, string>> = {
  '.gitignore': 'uploads/\nnotes\n',
  'uploads/logo.svg': '<svg/>\n',
  'site/index.html': '<html></html>\n',
  notes: 'Nothing yet.\n',
  'users.json': '{ "users": [] }\n',
  'app.ini': '[server]\nport = 80\n',
};

export type Release = {
  readonly version: number;
  /** The host of the writer into its container. The first release starts all single replicas there. */
  readonly home: string;
  readonly hasBackups: boolean;
};

function scriptOf({ savesAtStop }: Writer): string {
  const { saved, unsaved, ready } = PATHS;
  const save = `cat ${unsaved} >${saved}; sync ${saved} /data`;
  return [
    'mkdir -p /data',
    savesAtStop ? `cat ${saved} >${unsaved}; trap '${save}; exit' TERM` : 'trap exit TERM',
    'httpd -h /etc',
    `touch ${ready}`,
    'sleep 99999 & wait',
  ].join('\n');
}

function constraintsOf({ place, replicas, roams }: Writer, { version, home }: Release): string[] {
  if (roams) return [`node.labels.${ROAMING_LABEL}==yes`];
  const isAtHome = place === 'container' || (version === 1 && replicas === undefined);
  return isAtHome ? [`node.hostname==${home}`] : [];
}

function serviceOf(writer: Writer, release: Release): object {
  const { name, place, source, replicas = 1, hasRoute } = writer;
  const mount = source && `${source}:${place === 'file' ? PATHS.saved : '/data'}`;
  const routes = [{ host: `${name}.test`, port: 80, tls: 'off' }];
  return {
    image: place === 'image' ? IMAGE_WITH_VOLUME : 'local/base',
    pull_policy: 'never',
    restart: 'always',
    command: ['sh', '-c', scriptOf(writer)],
    environment: { VERSION: String(release.version) },
    volumes: ['${RUNTIME}/usr:/usr:ro', ...(mount ? [mount] : [])],
    deploy: { replicas, placement: { constraints: constraintsOf(writer, release) } },
    ...(hasRoute && { 'x-skein': { routes } }),
  };
}

export const composeFileOf = (release: Release): string =>
  JSON.stringify({
    ...(release.hasBackups && { 'x-skein': { backup: { to: 'vault', schedule: '0 */12 * * *' } } }),
    services: Object.fromEntries(
      WRITERS.map((writer) => [writer.name, serviceOf(writer, release)]),
    ),
    volumes: { data: {}, state: {} },
  });
